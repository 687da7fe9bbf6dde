package api

import (
	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/identity"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

// Access requirements of routes. If Repos is set, the handler returns only data from the caller's repositories, and
// the router checks the scope of any build or job in the path before the handler runs.
var (
	noAuth           = access.Requirement{Free: true}
	publicFeed       = access.Requirement{Repos: true, Password: true} // publicRead, also with Basic auth
	publicRead       = access.Requirement{Repos: true}                 // reader, or anyone under --public-read
	publicWithTicket = access.Requirement{Repos: true, Ticket: true}   // publicRead, also with a page ticket
	reader           = access.Requirement{Role: fsm.RoleReader, Repos: true}
	readerWithTicket = access.Requirement{Role: fsm.RoleReader, Repos: true, Ticket: true} // reader, also with a page ticket
	developer        = access.Requirement{Role: fsm.RoleDeveloper, Repos: true}
	admin            = access.Requirement{Role: fsm.RoleAdmin, Repos: true}

	// Cluster-wide routes. Tokens that are scoped to repositories cannot use them.
	clusterReader    = access.Requirement{Role: fsm.RoleReader}
	clusterDeveloper = access.Requirement{Role: fsm.RoleDeveloper}
	clusterAdmin     = access.Requirement{Role: fsm.RoleAdmin}
)

// routeAccess gives the access requirement of every public route, by method and path. A route that is missing here
// rejects every caller, and a test fails.
var routeAccess = map[string]access.Requirement{
	// Health checks, sign-in, static files, and webhooks, which are authenticated by signature.
	"GET /healthz":              noAuth,
	"GET /readyz":               noAuth,
	"GET " + prefix + "/health": noAuth,
	"GET " + prefix + "/ca":     noAuth,
	"GET /login":                noAuth,
	"POST /login":               noAuth,
	"POST /ticket":              noAuth, // authenticated by the page's renewal credential (PageFailover.Pass)
	"GET " + AssetPrefix:        noAuth, // static files from the public source
	"GET " + SchemaPath:         noAuth,
	"POST /hooks/github":        noAuth,
	"POST /hooks/gitlab":        noAuth,
	"POST /hooks/gitea":         noAuth,
	"POST " + appWebhookPath:    noAuth,
	"POST /commit":              noAuth,

	"GET " + tunnel.ConnectPath: noAuth, // authenticated by mutual TLS after the upgrade

	// The keys of the jobs' ID tokens.
	"GET " + identity.DiscoveryPath:   noAuth,
	"GET " + identity.KeySetPath:      noAuth,
	"GET " + prefix + "/oidc":         clusterReader,
	"POST " + prefix + "/oidc/rotate": clusterAdmin,

	// Builds, jobs, logs and artifacts.
	"GET " + prefix + "/builds":                      publicRead,
	"GET " + prefix + "/builds/events":               publicWithTicket,
	"GET " + prefix + "/builds/{id}":                 publicRead,
	"GET " + prefix + "/builds/{id}/critical-path":   publicWithTicket,
	"GET " + prefix + "/builds/{id}/events":          publicWithTicket,
	"GET " + prefix + "/builds/{id}/inputs":          publicRead,
	"GET " + prefix + "/builds/{id}/pipeline":        reader, // source code, which public read does not cover
	"GET " + prefix + "/builds/{id}/coverage":        publicWithTicket,
	"GET " + prefix + "/builds/{id}/tests":           publicRead,
	"GET " + prefix + "/builds/{id}/timeline":        publicRead,
	"GET " + prefix + "/jobs":                        publicRead,
	"GET " + prefix + "/jobs/{id}":                   publicRead,
	"GET " + prefix + "/jobs/{id}/cause":             publicWithTicket, // parts of the log
	"GET " + prefix + "/jobs/{id}/logs":              publicRead,
	"GET " + prefix + "/jobs/{id}/logs/search":       publicWithTicket,
	"GET " + prefix + "/jobs/{id}/logs/stream":       publicWithTicket,
	"GET " + prefix + "/jobs/{id}/artifacts":         publicRead, // file names only
	"GET " + prefix + "/jobs/{id}/artifacts/archive": reader,
	"GET " + prefix + "/jobs/{id}/artifacts/file":    reader,
	"GET " + prefix + "/jobs/{id}/why":               reader,
	"GET " + prefix + "/repos":                       publicRead,
	"GET " + prefix + "/insights":                    publicWithTicket,
	"GET " + prefix + "/refs":                        publicWithTicket,
	"GET " + prefix + "/tests":                       publicWithTicket,
	"GET " + prefix + "/tests/history":               publicWithTicket,
	"GET " + prefix + "/repos/{repo...}":             publicRead,
	"GET " + prefix + "/jobs/why":                    readerWithTicket,
	"GET " + prefix + "/schedules":                   reader,
	"GET /badges/{repo...}":                          publicFeed,
	"GET /cc.xml":                                    publicFeed,

	"POST " + prefix + "/builds":             developer,
	"GET " + prefix + "/resolve":             developer, // it makes the node fetch from the remote
	"POST " + prefix + "/builds/{id}/cancel": developer,
	"POST " + prefix + "/builds/{id}/retry":  developer,
	"GET " + prefix + "/approvals":           developer,
	"POST " + prefix + "/jobs/{id}/approve":  developer,
	"POST " + prefix + "/jobs/{id}/reject":   developer,
	"POST " + prefix + "/jobs/{id}/cancel":   developer,
	"POST " + prefix + "/jobs/{id}/retry":    developer,
	"POST " + prefix + "/schedules/{id}/run": developer,
	"POST " + prefix + "/jobs/{id}/shell":    developer,
	"POST " + prefix + "/push":               developer,
	"GET " + prefix + "/push/bases":          developer,
	"POST " + prefix + "/push/bases":         developer,
	"DELETE " + prefix + "/schedules":        developer,

	// Repositories.
	"GET " + prefix + "/checklist":            admin, // it shows which secrets exist
	"POST " + prefix + "/repos":               admin,
	"PATCH " + prefix + "/repos/{repo...}":    admin,
	"DELETE " + prefix + "/repos/{repo...}":   admin,
	"POST " + prefix + "/repos/{repo}/clear":  admin,
	"POST " + prefix + "/repos/{repo}/rename": clusterAdmin, // the new name decides which secrets and tokens apply

	// Connected forges, and the pages that list their repositories.
	"POST " + prefix + "/forges":                clusterAdmin,
	"GET " + prefix + "/forges/{address}/repos": clusterAdmin,
	"GET /settings/forges/{address...}":         clusterAdmin,
	"POST /settings/forges/{address...}":        clusterAdmin,

	// Repository settings and incoming webhooks.
	"GET " + prefix + "/hooks":                developer,
	"GET " + prefix + "/hooks/{id}":           developer,
	"POST " + prefix + "/hooks/{id}/replay":   developer,
	"GET " + prefix + "/secrets":              developer, // names only
	"PUT " + prefix + "/secrets/{name}":       admin,
	"DELETE " + prefix + "/secrets/{name}":    admin,
	"PUT " + prefix + "/registries/{host}":    admin,
	"DELETE " + prefix + "/registries/{host}": admin,

	// Restricted secrets, environments and deployments.
	"PATCH " + prefix + "/secrets/{name}":                             admin,
	"GET " + prefix + "/deployments":                                  reader,
	"GET " + prefix + "/environments":                                 reader,
	"PUT " + prefix + "/environments/{name}":                          admin,
	"DELETE " + prefix + "/environments/{name}":                       admin,
	"PUT " + prefix + "/environments/{environment}/secrets/{name}":    admin,
	"PATCH " + prefix + "/environments/{environment}/secrets/{name}":  admin,
	"DELETE " + prefix + "/environments/{environment}/secrets/{name}": admin,

	// Settings of the cluster, groups and repositories. The handlers check the scope in ?repo=.
	"GET " + prefix + "/settings":           developer,
	"GET " + prefix + "/settings/{name}":    developer,
	"PATCH " + prefix + "/settings":         admin,
	"PUT " + prefix + "/settings/{name}":    admin,
	"DELETE " + prefix + "/settings/{name}": admin,

	// Cluster administration.
	"GET " + prefix + "/whoami":                reader,
	"GET " + prefix + "/leader":                reader,
	"GET " + prefix + "/status":                clusterReader,
	"GET " + prefix + "/pools":                 clusterReader,
	"GET " + prefix + "/nodes":                 clusterReader,
	"GET " + prefix + "/nodes/{id}":            clusterReader,
	"GET /metrics":                             clusterReader,
	"GET " + prefix + "/doctor":                clusterAdmin,
	"GET /debug/status":                        clusterAdmin,
	"GET /debug/pprof/":                        clusterAdmin, // heap profiles contain secrets
	"GET " + prefix + "/audit":                 clusterAdmin,
	"POST " + prefix + "/history/forget-lost":  clusterAdmin,
	"POST " + prefix + "/snapshot/confirm":     clusterAdmin,
	"GET " + prefix + "/snapshot":              clusterAdmin,
	"POST " + prefix + "/nodes/{id}/drain":     clusterAdmin,
	"POST " + prefix + "/nodes/{id}/resume":    clusterAdmin,
	"POST " + prefix + "/nodes/{id}/crash":     clusterAdmin,
	"GET " + prefix + "/nodes/{id}/removal":    clusterAdmin,
	"DELETE " + prefix + "/nodes/{id}":         clusterAdmin,
	"GET " + prefix + "/leave":                 clusterAdmin,
	"POST " + prefix + "/leave":                clusterAdmin,
	"GET " + prefix + "/keys":                  clusterAdmin,
	"POST " + prefix + "/keys/rotate":          clusterAdmin,
	"GET " + prefix + "/forges":                clusterAdmin,
	"PUT " + prefix + "/forges/{address}":      clusterAdmin,
	"PATCH " + prefix + "/forges/{address}":    clusterAdmin,
	"DELETE " + prefix + "/forges/{address}":   clusterAdmin,
	"GET " + prefix + "/webhooks":              clusterAdmin, // webhook URLs can contain credentials
	"PUT " + prefix + "/webhooks/{name}":       clusterAdmin,
	"DELETE " + prefix + "/webhooks/{name}":    clusterAdmin,
	"POST " + prefix + "/webhooks/{name}/test": clusterAdmin,
	"GET " + prefix + "/tokens":                clusterAdmin,
	"POST " + prefix + "/tokens":               clusterAdmin,
	"DELETE " + prefix + "/tokens/{name}":      clusterAdmin,

	// Workers.
	"GET " + prefix + "/workers":                 clusterReader,
	"GET " + prefix + "/worker-tokens":           clusterAdmin,
	"POST " + prefix + "/worker-tokens":          clusterAdmin,
	"DELETE " + prefix + "/worker-tokens/{name}": clusterAdmin,

	// Sign-in through providers, and people's sessions. The handlers limit a person to their own sessions.
	"GET /login/{provider}":                     noAuth,
	"GET /login/{provider}/callback":            noAuth, // authenticated by the flow's cookie and the provider's code
	"GET " + signInOptionsPath:                  noAuth,
	"GET " + providersPath:                      clusterAdmin,
	"PUT " + providersPath + "/{name}":          clusterAdmin,
	"DELETE " + providersPath + "/{name}":       clusterAdmin,
	"POST " + providersPath + "/{name}/rules":   clusterAdmin,
	"DELETE " + providersPath + "/{name}/rules": clusterAdmin,
	"GET " + prefix + "/sessions":               reader,
	"POST " + prefix + "/sessions":              reader,
	"DELETE " + prefix + "/sessions/{id}":       reader,
	"GET /account":                              reader,
	"POST /account":                             reader,
	"GET " + CLILoginPath + "{key}":             reader,
	"POST " + CLILoginPath + "{key}":            reader,
	"GET /settings/sign-in":                     clusterAdmin,
	"POST /settings/sign-in":                    clusterAdmin,
	"GET /settings/sign-in-rules":               clusterAdmin,
	"POST /settings/sign-in-rules":              clusterAdmin,
	"GET /settings/sessions":                    clusterAdmin,
	"POST /settings/sessions":                   clusterAdmin,

	// The Settings area of the web UI. Each form makes an API call, which is checked again.
	"GET /settings":                    developer,
	"GET /settings/cluster":            clusterDeveloper,
	"POST /settings/cluster":           clusterAdmin,
	"GET /settings/variables":          clusterDeveloper,
	"POST /settings/variables":         clusterAdmin,
	"GET /settings/repos":              admin,
	"POST /settings/repos":             admin,
	"GET /settings/repos/{repo...}":    developer,
	"POST /settings/repos/{repo...}":   admin,
	"GET /settings/secrets":            developer,
	"POST /settings/secrets":           admin,
	"GET /settings/registries":         developer,
	"POST /settings/registries":        admin,
	"GET /settings/tokens":             clusterAdmin,
	"POST /settings/tokens":            clusterAdmin,
	"GET /settings/worker-tokens":      clusterAdmin,
	"POST /settings/worker-tokens":     clusterAdmin,
	"GET /settings/forges":             clusterAdmin,
	"POST /settings/forges":            clusterAdmin,
	"GET /settings/groups":             developer,
	"POST /settings/groups":            developer, // only opens a group's page
	"GET /settings/groups/{group...}":  developer,
	"POST /settings/groups/{group...}": admin,
	"GET /settings/backup":             clusterAdmin,
	"POST /settings/backup":            clusterAdmin, // also needs the join token
	"GET /settings/keys":               clusterAdmin,
	"POST /settings/keys":              clusterAdmin,
	"GET /settings/webhooks":           clusterAdmin,
	"POST /settings/webhooks":          clusterAdmin,

	// The OpenAPI document, and unknown paths.
	"GET " + prefix + "/openapi.json": reader,
	"GET " + prefix + "/openapi.yaml": reader,
	"/":                               reader, // anonymous callers get 401, not 404

	// Web pages and their forms. They read and write through the routes above.
	"GET /{$}":                     publicWithTicket,
	"GET /builds/{id}":             publicWithTicket,
	"GET /builds/{id}/pipeline":    reader,
	"GET /jobs/{id}/log":           publicRead,
	"GET /jobs/{id}/log/heads":     publicWithTicket,
	"GET /jobs/{id}/log/lines":     publicWithTicket,
	"GET /jobs/{id}/artifacts":     publicRead,
	"GET /repos":                   publicWithTicket,
	"GET /repos/{repo...}":         publicWithTicket,
	"GET /nodes":                   clusterReader,
	"GET /doctor":                  clusterAdmin,
	"GET /events":                  clusterAdmin,
	"GET /api":                     reader,
	"GET /approvals":               developer,
	"GET /run":                     developer,
	"POST /run":                    developer,
	"POST /builds/{id}/cancel":     developer,
	"POST /builds/{id}/retry":      developer,
	"POST /jobs/{id}/cancel":       developer,
	"POST /jobs/{id}/retry":        developer,
	"POST /schedules/{id}/run":     developer,
	"POST /jobs/{id}/approve":      developer,
	"POST /jobs/{id}/reject":       developer,
	"POST /nodes/{id}/drain":       clusterAdmin,
	"POST /nodes/{id}/resume":      clusterAdmin,
	"GET /nodes/{id}/leave":        clusterAdmin,
	"POST /nodes/{id}/leave":       clusterAdmin,
	"GET /nodes/{id}/remove":       clusterAdmin,
	"POST /nodes/{id}/remove":      clusterAdmin,
	"POST /deliveries/{id}/replay": developer,
	"POST /logout":                 reader,
}
