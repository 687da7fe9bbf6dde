package api

import (
	"net/http"

	"github.com/danielgtaylor/huma/v2"
)

func (h *clusterHandler) registerSnapshot(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "read-snapshot", Method: http.MethodGet, Path: prefix + "/snapshot", Tags: []string{"cluster"},
		Summary: "Read the whole replicated state",
		Description: "In the form that the nodes keep it in; " + HeaderIndex + " is that of the last entry in it. Secrets are in it as ciphertexts, " +
			"the key that opens them is not: `narwhal snapshot save` adds the cluster's keys.",
		Responses: map[string]*huma.Response{"200": {Description: "The state", Content: map[string]*huma.MediaType{
			"application/octet-stream": {Schema: &huma.Schema{Type: "string", Format: "binary"}},
		}}},
	}, onReplica, h.sendSnapshot)
}

func (h *clusterHandler) sendSnapshot(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "application/octet-stream")
	if _, err := stateOf(r.Context()).WriteTo(w); err != nil {
		h.log.Debug("send snapshot", "err", err)
		panic(http.ErrAbortHandler) // abort, so that the client does not take the truncated snapshot as complete
	}
}
