package api_test

import (
	"net/http"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

func TestWebhookTargetOnLaggingVoter(t *testing.T) {
	w, leader := newSettingsWorld(t, nil, "a", "b")
	voter := w.Nodes["b"]
	voter.Pause()
	claim := origin.Claim{Name: "acme/api", CloneURL: "https://example.org/acme/api.git"}
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "team/backend", CloneURL: claim.CloneURL, By: "t"}})
	if target, err := voter.Server.WebhookTarget(t.Context(), claim); err != nil || target.Name != "team/backend" {
		t.Errorf("target %+v, error %v; want team/backend", target, err)
	}

	peer := leader.Private.Config.Handler
	replaceNodeHandler(leader, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != api.IndexPath {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		peer.ServeHTTP(w, r)
	}))
	if target, err := voter.Server.WebhookTarget(t.Context(), claim); err == nil {
		t.Errorf("got the target %+v although the request to the leader failed", target)
	}
}
