package web

import (
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
)

// nodeRemoval shows the effects of removing a dead node, and asks for confirmation.
func (p *Pages) nodeRemoval(w http.ResponseWriter, r *http.Request) {
	var removal api.NodeRemoval
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: nodePath(r) + "/removal"}, &removal); err != nil {
		p.fail(w, r, err)
		return
	}
	p.page(w, r, "node_removal", "Remove node "+removal.Node.Name, removal)
}

// removeNode handles the confirmation form.
func (p *Pages) removeNode(r *http.Request) (redirect string, index uint64, err error) {
	index, err = p.api.Do(r, api.Call{Method: http.MethodDelete, Path: nodePath(r)}, &api.NodeRemoval{})
	return "/nodes", index, err
}

func nodePath(r *http.Request) string { return prefix + "/nodes/" + url.PathEscape(r.PathValue("id")) }
