package jobtoken

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/replica"
)

var jobID = fsm.JobID{Build: 1, Seq: 1}

// fixture is a replicated log in which jobID is running, and the fake GitHub of its repository.
type fixture struct {
	t *testing.T
	*replica.Replica
	github *forgetest.Forge
	mu     sync.Mutex
}

func newFixture(t *testing.T, permissions credential.Permissions) *fixture {
	f := (&forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{"acme/web", "acme/api"}}).Start(t)
	fx := &fixture{t: t, Replica: replica.New(), github: f}
	fx.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	fx.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: fsm.ForgeTargetName(strings.TrimPrefix(f.URL, "http://")), Kind: fsm.KindGitHub, URL: f.URL + f.Path(),
		Sealed: []byte(f.App.Key()), Connection: &fsm.ForgeConnection{WebURL: f.URL, AppID: f.App.ID},
	}}})
	c := fsm.Commit{Repo: "acme/api", CloneURL: f.CloneURL("acme/api"), SHA: "a", Ref: "refs/heads/main", Event: fsm.EventPush}
	fx.must(fsm.Command{AddRepo: &fsm.AddRepo{Name: c.Repo, CloneURL: c.CloneURL, Link: &fsm.ForgeLink{ForgeID: "2"}, By: "ann"}})
	fx.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "token-permissions", Value: "read,issues=write"}}}})
	fx.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Credentials: &credential.Spec{Permissions: permissions}}}}
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{
		Ref: fx.assign(fsm.JobID{Build: 1}, 1), Outcome: fsm.Outcome{Status: fsm.Passed, Plan: plan},
	}})
	fx.assign(jobID, 1)
	return fx
}

func (fx *fixture) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	fx.mu.Lock()
	defer fx.mu.Unlock()
	c.At = time.Now().UTC()
	data, encodeErr := fsm.EncodeCommand(c)
	entry, joinErr := fsm.JoinEntry([][]byte{data})
	out, err := fx.Apply(fx.State().Index()+1, 1, entry)
	if err := errors.Join(encodeErr, joinErr, err); err != nil {
		return fsm.Result{}, err
	}
	result := out.([]fsm.Result)[0]
	return result, result.Err
}

func (fx *fixture) must(c fsm.Command) {
	fx.t.Helper()
	if _, err := fx.propose(fx.t.Context(), c); err != nil {
		fx.t.Fatal(err)
	}
}

func (fx *fixture) assign(id fsm.JobID, n int) fsm.AttemptRef {
	fx.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: n, Node: "n1", Incarnation: 1}})
	return fx.current(id)
}

func (fx *fixture) current(id fsm.JobID) fsm.AttemptRef {
	j, _ := fx.State().Job(id)
	a, _ := j.Current()
	return j.Ref(a)
}

// newLeader returns an Issuer that shares only the state with earlier ones. It does not encrypt.
func (fx *fixture) newLeader() *Issuer {
	return &Issuer{
		Forges: forge.NewPool(func(_ string, sealed []byte) (string, error) { return string(sealed), nil }),
		Watch:  fx.Watch, Propose: fx.propose, RetryDelay: time.Millisecond, Log: slog.New(slog.DiscardHandler),
		Seal: func(_, _, value string) ([]byte, error) { return []byte(value), nil },
		Open: func(_, _ string, sealed []byte) (string, error) { return string(sealed), nil },
	}
}

func (fx *fixture) tryIssue(is *Issuer) (credential.Response, error) {
	s := fx.State()
	b, _ := s.Build(jobID.Build)
	j, _ := s.Job(jobID)
	return is.Issue(fx.t.Context(), s, b, j)
}

func (fx *fixture) issue() credential.Response {
	fx.t.Helper()
	response, err := fx.tryIssue(fx.newLeader())
	if err != nil {
		fx.t.Fatal(err)
	}
	return response
}

// wantRevoked compares the state of each token at GitHub, oldest first.
func (fx *fixture) wantRevoked(want ...bool) {
	fx.t.Helper()
	var got []bool
	for _, token := range fx.github.InstallationTokens() {
		got = append(got, token.Revoked)
	}
	if !slices.Equal(got, want) {
		fx.t.Errorf("revoked = %v, want %v", got, want)
	}
}

// runUntilStored runs a new leader's loop until the state has n tokens.
func (fx *fixture) runUntilStored(n int) {
	fx.t.Helper()
	ctx, cancel := context.WithTimeout(fx.t.Context(), time.Minute)
	var loop sync.WaitGroup
	defer loop.Wait()
	defer cancel()
	loop.Go(func() { _ = fx.newLeader().Run(ctx) })
	for {
		s, changed := fx.Watch()
		if len(slices.Collect(s.NotificationTargets())[0].JobTokens) == n {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			fx.t.Fatalf("the state never has %d tokens", n)
		}
	}
}

var readsCode = credential.Permissions{"contents": credential.Read}

func TestTokenHasTheLowestOfThreeLevels(t *testing.T) {
	for warning, c := range map[string]struct {
		request credential.Permissions
		want    map[string]string
	}{
		"":                          {credential.Permissions{"*": credential.Read}, map[string]string{"contents": "read", "statuses": "read"}},
		"token-permissions is read": {credential.Permissions{"statuses": credential.Write}, map[string]string{"statuses": "read"}},
		"App does not have":         {credential.Permissions{"issues": credential.Write}, map[string]string{}},
	} {
		fx := newFixture(t, c.request)
		response, got := fx.issue(), fx.github.InstallationTokens()[0]
		c.want["metadata"] = "read"
		if !maps.Equal(got.Permissions, c.want) || !maps.Equal(got.Repos, map[string]string{"acme/api": "admin"}) {
			t.Errorf("%v: GitHub issued %v for %v, want %v", c.request, got.Permissions, got.Repos, c.want)
		}
		if !strings.Contains(response.Warning, warning) || warning == "" && response.Warning != "" {
			t.Errorf("%v: warning %q, want %q", c.request, response.Warning, warning)
		}

		requests := fx.github.Requests()
		again := fx.issue()
		isSame := again.Warning == response.Warning && maps.Equal(again.Permissions, response.Permissions)
		if !isSame || fx.github.Requests() != requests {
			t.Errorf("%v: the second response is %+v, after %d requests", c.request, again, fx.github.Requests()-requests)
		}
	}
}

func TestTokenIsRenewed(t *testing.T) {
	fx := newFixture(t, readsCode)
	first := fx.issue()
	if again := fx.issue(); again.Value != first.Value || again.RenewIn <= 9*time.Minute || first.RenewIn > 10*time.Minute {
		t.Errorf("first %+v, then %+v", first, again)
	}
	due := *slices.Collect(fx.State().NotificationTargets())[0].JobTokens[0]
	due.RenewAt = time.Now()
	fx.must(fsm.Command{SetJobToken: &due})
	if fx.issue().Value == first.Value {
		t.Error("a token that is due was not renewed")
	}
	if err := fx.newLeader().revokeUnused(t.Context(), fx.State()); err != nil {
		t.Fatal(err)
	}
	fx.wantRevoked(false, false)
	fx.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: fx.current(jobID), Outcome: fsm.Outcome{Status: fsm.Passed}}})
	fx.runUntilStored(0)
	fx.wantRevoked(true, true)
}

func TestNewLeaderRevokesTheTokenOfALostAttempt(t *testing.T) {
	fx := newFixture(t, readsCode)
	fx.issue()
	fx.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: fx.current(jobID)}})
	fx.assign(jobID, 2)
	fx.issue()
	fx.github.Override(func(w http.ResponseWriter) { w.WriteHeader(http.StatusBadGateway) })
	if err := fx.newLeader().revokeUnused(t.Context(), fx.State()); err == nil {
		t.Error("no error during an outage")
	}
	fx.github.Override(nil)
	fx.runUntilStored(1)
	fx.wantRevoked(true, false)
}

func TestTokenOfADisconnectedAppIsRevoked(t *testing.T) {
	for _, removed := range []bool{true, false} {
		fx := newFixture(t, readsCode)
		fx.issue()
		states := []*fsm.State{fx.State()}
		target := *slices.Collect(fx.State().NotificationTargets())[0]
		if removed {
			fx.must(fsm.Command{RemoveListener: &fsm.RemoveNotificationTarget{Name: target.Name}})
		} else {
			target.Sealed, target.Connection = []byte("token"), &fsm.ForgeConnection{WebURL: fx.github.URL}
			fx.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: target}})
		}
		states = append(states, fx.State())
		ctx, cancel := context.WithCancel(t.Context())
		is, changed := fx.newLeader(), make(chan struct{})
		close(changed)
		is.Watch = func() (s *fsm.State, _ <-chan struct{}) {
			if len(states) == 0 {
				cancel()
				return fx.State(), changed
			}
			s, states = states[0], states[1:]
			return s, changed
		}
		_ = is.Run(ctx) // it returns no error
		cancel()
		fx.wantRevoked(true)
	}
}

func TestTokenThatCannotBeStoredIsRevoked(t *testing.T) {
	fx := newFixture(t, readsCode)
	is := fx.newLeader()
	is.Propose = func(context.Context, fsm.Command) (fsm.Result, error) {
		return fsm.Result{}, errors.New("not the leader")
	}
	if response, err := fx.tryIssue(is); !errors.Is(err, ErrNotStored) || response.Value != "" {
		t.Errorf("got %+v, %v", response, err)
	}
	fx.wantRevoked(true)
}

func TestOnlyAnOutageIsRetried(t *testing.T) {
	for code, want := range map[int]int{http.StatusBadGateway: maxTries, http.StatusTooManyRequests: 1, http.StatusNotFound: 1} {
		fx := newFixture(t, readsCode)
		fx.github.Override(func(w http.ResponseWriter) { w.WriteHeader(code) })
		if _, err := fx.tryIssue(fx.newLeader()); forge.StatusCode(err) != code || fx.github.Requests() != want {
			t.Errorf("status %d: %d requests, %v", code, fx.github.Requests(), err)
		}
	}
}

// The webhook says that the repository is public, but it may have changed since.
func TestGitHubConfirmsThatAForkMayHaveAToken(t *testing.T) {
	for _, public := range [][]string{nil, {"acme/api"}} {
		fx := newFixture(t, credential.Permissions{"contents": credential.Read})
		fx.github.Public = public

		b, _ := fx.State().Build(jobID.Build)
		fork := *b
		fork.Commit.SHA, fork.Commit.Facts = "b", fsm.RepoFacts{ID: "2", Private: "false"}
		fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: fork.Commit.Key(), Commit: fork.Commit}})
		fork.Commit.Fork = true

		j, _ := fx.State().Job(jobID)
		if token, err := fx.newLeader().Issue(t.Context(), fx.State(), &fork, j); (token.Value != "") != (public != nil) {
			t.Errorf("public repositories %q: got %q, %v", public, token.Value, err)
		}
	}
}
