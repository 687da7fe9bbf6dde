package identity

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

// cluster is a state with an issuer, whose documents a server publishes.
type cluster struct {
	Issuer
	t         *testing.T
	box       *secret.Box
	state     *fsm.State
	url       string
	published atomic.Pointer[map[string][]byte] // by path
}

func newCluster(t *testing.T) *cluster {
	box, err := secret.New([]byte(strings.Repeat("k", 32)))
	if err != nil {
		t.Fatal(err)
	}
	c := &cluster{Issuer: Issuer{Open: box.Open}, t: t, box: box, state: fsm.New()}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = w.Write((*c.published.Load())[r.URL.Path])
	}))
	t.Cleanup(server.Close)
	c.url = server.URL + "/issuer"
	c.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n", Name: "n", Incarnation: 1, Capacity: pipeline.Resources{CPU: 1000, Memory: 1 << 30},
	}}})
	c.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, DefaultBranch: "main", By: "admin"}})
	c.set(settings.OIDCIssuer, c.url)
	c.rotate(time.Now(), false)
	c.publish(time.Now())
	return c
}

const cloneURL = "https://git.example.com/acme/api.git"

func (c *cluster) apply(command fsm.Command) fsm.Result {
	c.t.Helper()
	var results []fsm.Result
	if c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command}); results[0].Err != nil {
		c.t.Fatal(results[0].Err)
	}
	return results[0]
}

func (c *cluster) set(name, value string) {
	c.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: name, Value: value}}, By: "admin"}})
}

func (c *cluster) rotate(now time.Time, revoke bool) {
	c.t.Helper()
	keys, err := Rotate(c.state, c.box, now, revoke)
	if err != nil {
		c.t.Fatal(err)
	}
	c.apply(fsm.Command{SetIssuerKeys: keys})
}

// publish replaces the server's documents, as an export does.
func (c *cluster) publish(now time.Time) {
	c.t.Helper()
	discovery, err := Discovery(c.state)
	keys, keysErr := KeySet(c.state, now)
	if err = errors.Join(err, keysErr); err != nil {
		c.t.Fatal(err)
	}
	c.published.Store(&map[string][]byte{"/issuer" + DiscoveryPath: discovery, "/issuer" + KeySetPath: keys})
}

// job plans a verified push to main.
func (c *cluster) job(spec *credential.Spec) (*fsm.State, *fsm.Build, *fsm.Job) {
	return c.plan("refs/heads/main", pipeline.Job{Name: "deploy", Credentials: spec})
}

// plan plans a verified push with one job.
func (c *cluster) plan(ref string, job pipeline.Job) (*fsm.State, *fsm.Build, *fsm.Job) {
	commit := fsm.Commit{
		Repo: "acme/api", CloneURL: cloneURL, SHA: fmt.Sprintf("%040d", c.state.Index()), Ref: ref, Event: fsm.EventPush,
	}
	id := c.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit}}).Build
	c.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: id}, N: 1, Node: "n", Incarnation: 1}})
	plan, _ := c.state.Job(fsm.JobID{Build: id})
	c.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan.Ref(plan.Attempts[0]), Outcome: fsm.Outcome{
		Status: fsm.Passed, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: commit.SHA},
		Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}},
	}}})
	b, _ := c.state.Build(id)
	j, _ := c.state.Job(fsm.JobID{Build: id, Seq: 1})
	return c.state, b, j
}

func (c *cluster) token() string {
	c.t.Helper()
	s, b, j := c.job(&credential.Spec{AnyAudience: true})
	response, err := c.Token(s, b, j, credential.Token{Audiences: []string{"cloud"}})
	if err != nil {
		c.t.Fatal(err)
	}
	return response.Value
}

// verify checks a token as a relying party without a cache does.
func (c *cluster) verify(token, audience string) (*oidc.IDToken, error) {
	provider, err := oidc.NewProvider(c.t.Context(), c.url)
	if err != nil {
		return nil, err
	}
	return provider.Verifier(&oidc.Config{ClientID: audience}).Verify(c.t.Context(), token)
}

func TestToken(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	long := credential.Token{Audiences: []string{"a", "b"}, Lifetime: time.Hour}
	s, b, j := c.job(&credential.Spec{IDTokens: map[string]credential.Token{"A": long}})
	response, err := c.Token(s, b, j, long)
	if err != nil {
		t.Fatal(err)
	}
	token, err := c.verify(response.Value, "b")
	if err != nil {
		t.Fatal(err)
	}
	var claims credential.Claims
	if err := token.Claims(&claims); err != nil || claims != *s.JobGrant(b, j).Identity || token.Expiry.Sub(token.IssuedAt) != time.Hour {
		t.Errorf("got %+v until %s: %v", claims, token.Expiry, err)
	}
	if _, err := c.verify(response.Value, "c"); err == nil {
		t.Error("the token is valid for another audience")
	}
	if _, err := c.Token(s, b, j, credential.Token{Audiences: []string{"c"}}); err == nil {
		t.Error("the job got a token for an audience that it has not listed")
	}

	var published struct{ Keys []map[string]string }
	if err := json.Unmarshal((*c.published.Load())["/issuer"+KeySetPath], &published); err != nil || len(published.Keys) != 2 {
		t.Fatalf("got %v: %v", published, err)
	}
	for _, key := range published.Keys {
		if len(key) != 6 || key["kty"] != "RSA" || key["alg"] != "RS256" || key["use"] != "sig" || key["d"] != "" {
			t.Errorf("the key has other members than kid, kty, alg, use, n and e: %v", key)
		}
	}
}

func TestRotation(t *testing.T) {
	t.Parallel()
	c, now := newCluster(t), time.Now()
	check := func(when, token string, valid bool) {
		t.Helper()
		if _, err := c.verify(token, "cloud"); (err == nil) != valid {
			t.Errorf("%s: want a valid token: %t, got %v", when, valid, err)
		}
	}
	old := c.token()
	c.rotate(now, false)
	current := c.token()
	check("with the export from before the rotation", current, true)
	c.publish(now.Add(credential.MaxLifetime))
	check("while the former key's tokens can be valid", old, true)
	c.publish(now.Add(Overlap + time.Second))
	check("after the overlap, the former key", old, false)
	check("after the overlap, the current key", current, true)
	if retired := c.state.IssuerKeys()[2]; len(retired.Sealed) > 0 {
		t.Error("the state still has the private part of the former key")
	}

	c.rotate(now, true)
	c.publish(now)
	check("after a revocation, the revoked key", current, false)
	check("after a revocation, the new key", c.token(), true)
}

func TestRotationKeepsKeysWithValidTokens(t *testing.T) {
	t.Parallel()
	c, now := newCluster(t), time.Now()
	keys := Published(c.state, now)
	for i := range maxRetired {
		keys = append(keys, fsm.IssuerKey{ID: fmt.Sprint(i), RetiredAt: now})
	}
	c.apply(fsm.Command{SetIssuerKeys: &fsm.SetIssuerKeys{Was: keys[0].ID, Keys: keys}})
	if _, err := Rotate(c.state, c.box, now, false); !errors.Is(err, ErrTooManyRotations) {
		t.Errorf("got %v", err)
	}
	if c.rotate(now.Add(Overlap+time.Second), false); len(c.state.IssuerKeys()) != 3 {
		t.Errorf("the state has %d keys, want 3", len(c.state.IssuerKeys()))
	}
}
