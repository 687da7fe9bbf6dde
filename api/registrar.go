package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
	"github.com/danielgtaylor/huma/v2/adapters/humago"
)

// registrar adds routes to the two muxes and to the OpenAPI document. It wraps each public
// handler in the routing that selects the node and the state to respond from.
type registrar struct {
	*responder
	api     huma.API // registers on public
	openAPI *huma.OpenAPI
	public  *recordingMux  // for clients, behind the authenticator
	peer    *http.ServeMux // for other nodes only
	router  *router
	version string
	cache   responseCache

	publicRead []string // the patterns of --public-read, which responses depend on
}

func newRegistrar(rs *responder, rt *router, version string) *registrar {
	reg := &registrar{responder: rs, public: newRecordingMux(), peer: http.NewServeMux(), router: rt, version: version}
	reg.api = humago.New(reg.public, openAPIConfig(version))
	reg.openAPI = reg.api.OpenAPI()
	return reg
}

// routed returns huma middleware that routes requests according to policy.
func (reg *registrar) routed(policy routePolicy) huma.Middlewares {
	return huma.Middlewares{func(ctx huma.Context, next func(huma.Context)) {
		r, w := humago.Unwrap(ctx)
		if r, ok := reg.router.route(policy, w, r); ok {
			next(humago.NewContext(ctx.Operation(), r, w))
		}
	}}
}

// routedFunc is like routed, for a plain handler.
func (reg *registrar) routedFunc(policy routePolicy, handle http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r, ok := reg.router.route(policy, w, r); ok {
			handle(w, r)
		}
	}
}

// handle registers a plain handler and adds its operation to the OpenAPI document.
func (reg *registrar) handle(op *huma.Operation, policy routePolicy, handle http.HandlerFunc) {
	reg.openAPI.AddOperation(op)
	reg.public.HandleFunc(op.Method+" "+op.Path, reg.routedFunc(policy, handle))
}

// recordingMux is a ServeMux that records its patterns, so that tests can find routes that are missing from
// access.go.
type recordingMux struct {
	mux      *http.ServeMux
	patterns []string
}

func newRecordingMux() *recordingMux { return &recordingMux{mux: http.NewServeMux()} }

// HandleFunc is like http.ServeMux.HandleFunc.
func (m *recordingMux) HandleFunc(pattern string, handle func(http.ResponseWriter, *http.Request)) {
	m.Handle(pattern, http.HandlerFunc(handle))
}

// Handle is like http.ServeMux.Handle.
func (m *recordingMux) Handle(pattern string, handle http.Handler) {
	m.patterns = append(m.patterns, pattern)
	m.mux.Handle(pattern, handle)
}

// ServeHTTP implements http.Handler.
func (m *recordingMux) ServeHTTP(w http.ResponseWriter, r *http.Request) { m.mux.ServeHTTP(w, r) }

// UnlistedRoutes returns the routes that are missing from access.go. They reject every caller.
func (s *Server) UnlistedRoutes() []string {
	var out []string
	for _, pattern := range s.reg.public.patterns {
		if _, ok := routeAccess[pattern]; !ok {
			out = append(out, pattern)
		}
	}
	return out
}
