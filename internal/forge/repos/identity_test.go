package repos

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

func TestIdentityWithoutConnectedForge(t *testing.T) {
	responses := make(chan string, 1)
	forge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/repos/acme/api" || r.Header.Get("Authorization") != "" { // the token is only for git
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		_, _ = w.Write([]byte(<-responses))
	}))
	defer forge.Close()

	c := &testCluster{state: fsm.New()}
	for _, command := range []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{AddRepo: &fsm.AddRepo{
			Name: "acme/api", CloneURL: forge.URL + "/acme/api.git", Forge: "gitea", By: "ann",
			Settings: []fsm.SettingValue{{Name: "clone-credentials", Sealed: []byte("ci:token")}},
		}},
	} {
		if _, err := c.Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
	}

	m := Mover{Renamer: Renamer{State: func() *fsm.State { return c.state }, Opener: c, Proposer: c}}
	for _, step := range []struct {
		response string
		want     error
	}{
		{`{"id":7}`, nil},
		{"a maintenance page", nil},
		{`{"id":7}`, nil},
		{`{"id":8}`, origin.ErrReplaced},
		{`{"id":7}`, origin.ErrReplaced},
	} {
		responses <- step.response
		r, _ := c.state.Repo("acme/api")
		if err := m.CheckIdentity(t.Context(), r); !errors.Is(err, step.want) {
			t.Fatalf("after %s: got %v, want %v", step.response, err, step.want)
		}
	}
}
