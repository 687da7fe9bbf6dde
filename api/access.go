package api

import (
	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// What routes take. Where a need has Repos, the handler answers with what is of the
// caller's repositories alone; builds and jobs that a path names are looked at before it.
var (
	noAuth           = access.Need{Free: true}
	publicFeed       = access.Need{Repos: true, Password: true} // publicRead, for what shows images and feeds
	publicRead       = access.Need{Repos: true}                 // what --public-read opens to anybody, else a reader's
	publicWithTicket = access.Need{Repos: true, Ticket: true}   // the same, and a page that another node has served
	reader           = access.Need{Role: fsm.RoleReader, Repos: true}
	readerWithTicket = access.Need{Role: fsm.RoleReader, Repos: true, Ticket: true} // the same, for a page that another node has served: it asks the leader
	developer        = access.Need{Role: fsm.RoleDeveloper, Repos: true}
	admin            = access.Need{Role: fsm.RoleAdmin, Repos: true}

	// Of the cluster as a whole: not for a token that is for some repositories.
	clusterReader = access.Need{Role: fsm.RoleReader}
	clusterAdmin  = access.Need{Role: fsm.RoleAdmin}
)

// routeAccess says who may ask for what: every route that people and programs reach, by its
// method and path. One that is not here is answered to nobody, and a test fails for it.
var routeAccess = map[string]access.Need{
	// Signs of life, the way in, and what is signed instead.
	"GET /healthz":              noAuth,
	"GET /readyz":               noAuth,
	"GET " + prefix + "/health": noAuth,
	"GET /login":                noAuth,
	"POST /login":               noAuth,
	"POST /ticket":              noAuth, // a page shows its pass
	"GET " + AssetPrefix:        noAuth, // they say nothing that is not in the source
	"GET " + SchemaPath:         noAuth,
	"POST /hooks/github":        noAuth,
	"POST /hooks/gitlab":        noAuth,
	"POST /hooks/gitea":         noAuth,
	"POST /commit":              noAuth,

	// Builds, and what they print and leave.
	"GET " + prefix + "/builds":                      publicRead,
	"GET " + prefix + "/builds/events":               publicWithTicket,
	"GET " + prefix + "/builds/{id}":                 publicRead,
	"GET " + prefix + "/builds/{id}/events":          publicWithTicket,
	"GET " + prefix + "/builds/{id}/inputs":          publicRead,
	"GET " + prefix + "/builds/{id}/tests":           publicRead,
	"GET " + prefix + "/builds/{id}/timeline":        publicRead,
	"GET " + prefix + "/jobs":                        publicRead,
	"GET " + prefix + "/jobs/{id}":                   publicRead,
	"GET " + prefix + "/jobs/{id}/logs":              publicRead,
	"GET " + prefix + "/jobs/{id}/logs/search":       publicWithTicket,
	"GET " + prefix + "/jobs/{id}/logs/stream":       publicWithTicket,
	"GET " + prefix + "/jobs/{id}/artifacts":         publicRead, // their names
	"GET " + prefix + "/jobs/{id}/artifacts/archive": reader,
	"GET " + prefix + "/jobs/{id}/artifacts/file":    reader,
	"GET " + prefix + "/jobs/{id}/why":               reader,
	"GET " + prefix + "/repos":                       publicRead,
	"GET " + prefix + "/repos/{repo...}":             publicRead,
	"GET " + prefix + "/jobs/why":                    readerWithTicket,
	"GET " + prefix + "/schedules":                   reader,
	"GET /badges/{repo...}":                          publicFeed,
	"GET /cc.xml":                                    publicFeed,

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
	"GET /{$}":                     publicWithTicket,
	"GET /builds/{id}":             publicWithTicket,
	"GET /jobs/{id}/log":           publicRead,
	"GET /jobs/{id}/log/heads":     publicWithTicket,
	"GET /jobs/{id}/log/lines":     publicWithTicket,
	"GET /jobs/{id}/artifacts":     publicRead,
	"GET /repos":                   publicWithTicket,
	"GET /repos/{repo...}":         publicWithTicket,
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
