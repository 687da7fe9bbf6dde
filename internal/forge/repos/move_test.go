package repos

import (
	"context"
	"encoding/pem"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// testCluster applies commands immediately, and stores secrets unencrypted.
type testCluster struct{ state *fsm.State }

func (c *testCluster) Propose(_ context.Context, command fsm.Command) (fsm.Result, error) {
	var results []fsm.Result
	c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command})
	return results[0], results[0].Err
}

func (*testCluster) Seal(_, _, value string) ([]byte, error)         { return []byte(value), nil }
func (*testCluster) Open(_, _ string, sealed []byte) (string, error) { return string(sealed), nil }

// routes is a forge. It maps a path to a redirect if the value starts with a slash, and otherwise to a body. Its API
// requires the token "token".
type routes map[string]string

func (routes routes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	switch value, ok := routes[r.URL.EscapedPath()]; {
	case !ok, strings.Contains(r.URL.Path, "/api/v") && r.Header.Get("Authorization") != "Bearer token":
		http.NotFound(w, r)
	case strings.HasPrefix(value, "/"):
		http.Redirect(w, r, value, http.StatusMovedPermanently)
	default:
		_, _ = fmt.Fprint(w, value)
	}
}

// moveCase is a webhook that reports the move of acme/api to beta/core.
type moveCase struct {
	kind, prefix, addedBy string
	forge                 routes
	ssh, unknownHost, app bool
	ownSecret, issuer     bool
	want                  bool
}

func TestFollowRequiresEvidence(t *testing.T) {
	const oldRefs, newRefs = "/acme/api.git/info/refs", "/beta/core.git/info/refs"
	gitea := routes{oldRefs: newRefs}
	github := routes{
		oldRefs: "refs", "/api/v3/repos/acme/api": "/api/v3/repositories/7", "/api/v3/repositories/7": `{"full_name":"beta/core"}`,
	}
	gitlab := routes{
		"/Lab/api/v4/projects/acme%2Fapi": "/Lab/api/v4/projects/7", "/Lab/api/v4/projects/7": `{"path_with_namespace":"beta/core"}`,
	}
	for name, tc := range map[string]moveCase{
		"Gitea":                     {kind: "gitea", forge: gitea, want: true},
		"GitHub":                    {kind: "github", forge: github, want: true},
		"GitHub over SSH":           {kind: "github", forge: github, ssh: true, want: true},
		"GitLab below a path":       {kind: "gitlab", forge: gitlab, prefix: "/Lab", want: true},
		"GitHub App":                {kind: "github", forge: github, ssh: true, app: true, want: true},
		"its own secret":            {kind: "gitea", forge: gitea, ownSecret: true, want: true},
		"ID tokens":                 {kind: "gitea", forge: gitea, issuer: true, want: true},
		"its own secret, ID tokens": {kind: "gitea", forge: gitea, ownSecret: true, issuer: true},
		"unreadable":                {kind: "github"},
		"mirror": {kind: "github", forge: routes{
			oldRefs: "refs", newRefs: "refs", "/api/v3/repos/acme/api": `{"full_name":"acme/api"}`,
		}},
		"only the ID matches":       {kind: "gitlab", forge: routes{"/api/v4/projects/7": `{"path_with_namespace":"beta/core"}`}},
		"moved elsewhere":           {kind: "gitea", forge: routes{oldRefs: "/beta/other.git/info/refs"}},
		"redirect to a page":        {kind: "gitea", forge: routes{oldRefs: "/beta/core"}},
		"cluster admin's server":    {kind: "gitea", forge: gitea, unknownHost: true, addedBy: fsm.ByAdmin, want: true},
		"scoped admin's server":     {kind: "gitea", forge: gitea, unknownHost: true},
		"port chosen by the sender": {kind: "gitea", forge: gitea, unknownHost: true, addedBy: fsm.ByAdmin, ssh: true},
	} {
		t.Run(name, tc.run)
	}
}

func (tc moveCase) run(t *testing.T) {
	server := httptest.NewTLSServer(tc.forge)
	defer server.Close()
	base := server.URL + tc.prefix
	push := fsm.Commit{
		Repo: "acme/api", CloneURL: base + "/acme/api.git", SHA: "a", Ref: "refs/heads/main", Event: fsm.EventPush,
		Forge: tc.kind, Facts: fsm.RepoFacts{ID: "7"},
	}
	add := &fsm.AddRepo{Name: push.Repo, CloneURL: push.CloneURL, By: "scoped", Settings: []fsm.SettingValue{
		{Name: "clone-credentials", Sealed: []byte("ci:token")},
		{Name: "ca-bundle", Value: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))},
	}}
	if tc.addedBy != "" {
		add.By = tc.addedBy
	}
	commands := []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		{AddRepo: add}, {AddBuild: &fsm.AddBuild{Key: push.Key(), Commit: push}},
	}
	if tc.issuer {
		issuer := []fsm.SettingValue{{Name: "oidc-issuer", Value: "https://ci.example.com"}}
		commands = append(commands, fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: issuer, By: fsm.ByAdmin}})
	}
	if tc.ssh {
		add.CloneURL = "ssh://git@127.0.0.1/acme/api.git"
		forge := fsm.NotificationTarget{
			Name: fsm.ForgeTargetName(server.Listener.Addr().String()), Kind: fsm.TargetKind(tc.kind), URL: base + "/api/v3",
			Sealed: []byte("token"), By: "ann",
		}
		if tc.app {
			forge.Sealed, forge.Connection = []byte("private key"), &fsm.ForgeConnection{WebURL: base, AppID: 1}
		}
		commands = append(commands, fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: forge}})
	}
	c := &testCluster{fsm.New()}
	for _, command := range commands {
		if _, err := c.Propose(t.Context(), command); err != nil {
			t.Fatal(err)
		}
	}
	mover := Mover{Renamer: Renamer{State: func() *fsm.State { return c.state }, Sealer: c, Opener: c, Proposer: c}}
	mover.AppLogin = func(context.Context, *fsm.ForgeCredentials, string) (string, error) { return "app:token", nil }
	claim := origin.Claim{Name: "beta/core", CloneURL: base + "/beta/core.git", ForgeID: "7", KnownForge: !tc.unknownHost}
	err := mover.Follow(t.Context(), "acme/api", claim, !tc.ownSecret)
	if _, moved := c.state.Repo("beta/core"); moved != tc.want || errors.Is(err, ErrNotMoved) == tc.want {
		t.Errorf("moved: %t, error: %v; want moved: %t", moved, err, tc.want)
	}
}
