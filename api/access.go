package api

import (
	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// What routes take. Where a need has Repos, the handler answers with what is of the
// caller's repositories alone; builds and jobs that a path names are looked at before it.
var (
	free      = access.Need{Free: true}
	feed      = access.Need{Repos: true, Password: true} // open, for what shows images and feeds
	open      = access.Need{Repos: true}                 // what --public-read opens to anybody, else a reader's
	watched   = access.Need{Repos: true, Ticket: true}   // the same, and a page that another node has served
	reader    = access.Need{Role: fsm.RoleReader, Repos: true}
	explained = access.Need{Role: fsm.RoleReader, Repos: true, Ticket: true} // the same, for a page that another node has served: it asks the leader
	developer = access.Need{Role: fsm.RoleDeveloper, Repos: true}
	admin     = access.Need{Role: fsm.RoleAdmin, Repos: true}

	// Of the cluster as a whole: not for a token that is for some repositories.
	clusterReader = access.Need{Role: fsm.RoleReader}
	clusterAdmin  = access.Need{Role: fsm.RoleAdmin}
)

// needs says who may ask for what: every route that people and programs reach, by its
// method and path. One that is not here is answered to nobody, and a test fails for it.
var needs = map[string]access.Need{
	// Signs of life, the way in, and what is signed instead.
	"GET /healthz":              free,
	"GET /readyz":               free,
	"GET " + prefix + "/health": free,
	"GET /login":                free,
	"POST /login":               free,
	"POST /ticket":              free, // a page shows its pass
	"GET " + AssetPrefix:        free, // they say nothing that is not in the source
	"GET " + SchemaPath:         free,
	"POST /hooks/github":        free,
	"POST /hooks/gitlab":        free,
	"POST /hooks/gitea":         free,
	"POST /commit":              free,

	// Builds, and what they print and leave.
	"GET " + prefix + "/builds":                      open,
	"GET " + prefix + "/builds/events":               watched,
	"GET " + prefix + "/builds/{id}":                 open,
	"GET " + prefix + "/builds/{id}/events":          watched,
	"GET " + prefix + "/builds/{id}/inputs":          open,
	"GET " + prefix + "/builds/{id}/tests":           open,
	"GET " + prefix + "/builds/{id}/timeline":        open,
	"GET " + prefix + "/jobs":                        open,
	"GET " + prefix + "/jobs/{id}":                   open,
	"GET " + prefix + "/jobs/{id}/logs":              open,
	"GET " + prefix + "/jobs/{id}/logs/search":       watched,
	"GET " + prefix + "/jobs/{id}/logs/stream":       watched,
	"GET " + prefix + "/jobs/{id}/artifacts":         open, // their names
	"GET " + prefix + "/jobs/{id}/artifacts/archive": reader,
	"GET " + prefix + "/jobs/{id}/artifacts/file":    reader,
	"GET " + prefix + "/jobs/{id}/why":               reader,
	"GET " + prefix + "/repos":                       open,
	"GET " + prefix + "/repos/{repo...}":             open,
	"GET " + prefix + "/jobs/why":                    explained,
	"GET " + prefix + "/schedules":                   reader,
	"GET /badges/{repo...}":                          feed,
	"GET /cc.xml":                                    feed,

	"POST " + prefix + "/builds":             developer,
	"POST " + prefix + "/builds/{id}/cancel": developer,
	"POST " + prefix + "/builds/{id}/retry":  developer,
	"POST " + prefix + "/jobs/{id}/approve":  developer,
	"POST " + prefix + "/jobs/{id}/reject":   developer,
	"POST " + prefix + "/jobs/{id}/shell":    developer,
	"POST " + prefix + "/push":               developer,
	"DELETE " + prefix + "/schedules":        developer,

	// What a repository's people set up.
	"GET " + prefix + "/hooks":                developer,
	"GET " + prefix + "/hooks/{id}":           developer,
	"POST " + prefix + "/hooks/{id}/replay":   developer,
	"GET " + prefix + "/secrets":              developer, // their names
	"PUT " + prefix + "/secrets/{name}":       admin,
	"DELETE " + prefix + "/secrets/{name}":    admin,
	"PUT " + prefix + "/registries/{host}":    admin,
	"DELETE " + prefix + "/registries/{host}": admin,

	// The cluster.
	"GET " + prefix + "/leader":                reader,
	"GET " + prefix + "/status":                clusterReader,
	"GET " + prefix + "/nodes":                 clusterReader,
	"GET " + prefix + "/nodes/{id}":            clusterReader,
	"GET /metrics":                             clusterReader,
	"GET /debug/status":                        clusterAdmin,
	"GET /debug/pprof/":                        clusterAdmin, // a heap has secrets in it
	"GET " + prefix + "/audit":                 clusterAdmin,
	"GET " + prefix + "/snapshot":              clusterAdmin,
	"POST " + prefix + "/nodes/{id}/drain":     clusterAdmin,
	"POST " + prefix + "/nodes/{id}/resume":    clusterAdmin,
	"POST " + prefix + "/nodes/{id}/crash":     clusterAdmin,
	"POST " + prefix + "/leave":                clusterAdmin,
	"GET " + prefix + "/forges":                clusterAdmin,
	"PUT " + prefix + "/forges/{address}":      clusterAdmin,
	"DELETE " + prefix + "/forges/{address}":   clusterAdmin,
	"GET " + prefix + "/webhooks":              clusterAdmin, // their addresses may open doors elsewhere
	"PUT " + prefix + "/webhooks/{name}":       clusterAdmin,
	"DELETE " + prefix + "/webhooks/{name}":    clusterAdmin,
	"POST " + prefix + "/webhooks/{name}/test": clusterAdmin,
	"GET " + prefix + "/tokens":                clusterAdmin,
	"POST " + prefix + "/tokens":               clusterAdmin,
	"DELETE " + prefix + "/tokens/{name}":      clusterAdmin,

	// What this API is.
	"GET " + prefix + "/openapi.json": reader,
	"GET " + prefix + "/openapi.yaml": reader,
	"/":                               reader, // what is not there: strangers are not told so

	// The web pages, and their buttons. What they show and do goes through the routes above.
	"GET /{$}":                     watched,
	"GET /builds/{id}":             watched,
	"GET /jobs/{id}/log":           open,
	"GET /jobs/{id}/log/heads":     watched,
	"GET /jobs/{id}/log/lines":     watched,
	"GET /jobs/{id}/artifacts":     open,
	"GET /repos":                   watched,
	"GET /repos/{repo...}":         watched,
	"GET /nodes":                   clusterReader,
	"GET /events":                  clusterAdmin,
	"GET /api":                     reader,
	"POST /builds/{id}/cancel":     developer,
	"POST /builds/{id}/retry":      developer,
	"POST /jobs/{id}/approve":      developer,
	"POST /jobs/{id}/reject":       developer,
	"POST /nodes/{id}/drain":       clusterAdmin,
	"POST /nodes/{id}/resume":      clusterAdmin,
	"POST /deliveries/{id}/replay": developer,
	"POST /logout":                 reader,
}
