package api

import (
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// HandleNodePage registers a page or form handler that runs on the node whose ID is the pattern's {id}. Other nodes
// forward the request to it. The handler gets a name such as "rack-2 (ID)". It must not use StateOf, because the node may
// not have the Raft log.
func (s *Server) HandleNodePage(pattern string, handle func(w http.ResponseWriter, r *http.Request, name string)) {
	rt := s.reg.router
	s.reg.public.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		id := fsm.NodeID(r.PathValue("id"))
		switch {
		case id == rt.cluster.Self():
			handle(w, r, rt.peers.nodeName(id))
		case slices.ContainsFunc(rt.cluster.Members(), func(m Member) bool { return m.ID == id && m.Alive }):
			rt.proxy(w, r, id, "")
		default:
			rt.reject(w, r, problem(http.StatusNotFound, CodeNotFound, "node %.80q is offline or not a member", id))
		}
	})
}
