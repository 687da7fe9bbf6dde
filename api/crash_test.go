package api_test

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
)

func TestCrash(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "no-drills")
	for _, tt := range []struct {
		name, path string
		status     int
		code       string
	}{
		{"responding node", "/api/v1/nodes/a/crash", http.StatusAccepted, ""},
		{"other node by name", "/api/v1/nodes/host-b/crash?down=20s", http.StatusAccepted, ""},
		{"drills not allowed", "/api/v1/nodes/no-drills/crash", http.StatusForbidden, api.CodeForbidden},
		{"none", "/api/v1/nodes/c/crash", http.StatusNotFound, api.CodeNotFound},
		{"downtime too long", "/api/v1/nodes/a/crash?down=6m", http.StatusUnprocessableEntity, api.CodeInvalid},
		{"invalid downtime", "/api/v1/nodes/b/crash?down=soon", http.StatusUnprocessableEntity, api.CodeInvalid},
	} {
		t.Run(tt.name, func(t *testing.T) {
			a := w.Nodes["a"].Call(http.MethodPost, tt.path, "")
			if tt.code == "" {
				a.Want(tt.status)
			} else {
				a.WantProblem(tt.status, tt.code)
			}
		})
	}
	w.Nodes["a"].CallWithoutToken(http.MethodPost, "/api/v1/nodes/a/crash", "").WantProblem(http.StatusUnauthorized, api.CodeUnauthorized)
	for id, want := range map[string][]time.Duration{"a": {0}, "b": {20 * time.Second}, "no-drills": nil} {
		if got := w.Nodes[fsmID(id)].Crashed; !slices.Equal(got, want) {
			t.Errorf("node %s crashed with downtimes %v, want %v", id, got, want)
		}
	}
}
