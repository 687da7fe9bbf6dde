package pullrequests

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/link"
)

const repo = "acme/api"

// fixture is a state with one repository of a connected forge, and a Watcher with the real parser.
type fixture struct {
	*Watcher
	t         *testing.T
	forge     *forgetest.Forge
	overrides agent.Overrides

	mu    sync.Mutex
	state *fsm.State
}

func newFixture(t *testing.T, f *forgetest.Forge) *fixture {
	fx := &fixture{t: t, forge: f, state: fsm.New()}
	log := slog.New(slog.DiscardHandler)
	hooks, err := agent.NewHooks(agent.Config{
		Protocols: []string{"http"},
		Overrides: func(context.Context, string) (agent.Overrides, error) { return fx.overrides, nil },
		Resolve: func(_ context.Context, c origin.Claim) (origin.Target, error) {
			return origin.Resolve(fx.state, c), nil
		},
	}, nil, agent.Record{}, log)
	if err != nil {
		t.Fatal(err)
	}

	pool := forge.NewPool(func(_ string, sealed []byte) (string, error) { return string(sealed), nil })
	t.Cleanup(pool.CloseIdleConnections)
	fx.Watcher = &Watcher{
		Watch: fx.watch, Propose: fx.propose, Client: pool.Client, Parse: hooks.ParseCommit, LastBuilt: fx.lastBuilt,
		CheckIdentity: func(context.Context, string) error { return nil }, Log: log,
	}

	fx.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	fx.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: fsm.ForgeTargetName(strings.TrimPrefix(f.URL, "http://")), Kind: fsm.TargetKind(f.Kind), URL: f.URL + f.Path(),
		Sealed: []byte(f.Token), Connection: &fsm.ForgeConnection{WebURL: f.URL},
	}}})
	fx.must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: repo, CloneURL: f.CloneURL(repo), By: "ann", Link: &fsm.ForgeLink{ForgeID: "1", WebhookURL: "http://ci.test"},
	}})
	return fx
}

func forEachForge(t *testing.T, test func(*testing.T, *fixture)) {
	for _, kind := range []string{"github", "gitlab", "gitea"} {
		t.Run(kind, func(t *testing.T) {
			f := &forgetest.Forge{Kind: kind, Token: "right", Projects: []string{repo, "eve/api"}}
			test(t, newFixture(t, f.Start(t)))
		})
	}
}

func (fx *fixture) watch() (*fsm.State, <-chan struct{}) {
	fx.mu.Lock()
	defer fx.mu.Unlock()
	return fx.state, nil
}

func (fx *fixture) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	fx.mu.Lock()
	defer fx.mu.Unlock()
	next, results := fsm.Apply(fx.state, fx.state.Index()+1, 1, []fsm.Command{c})
	fx.state = next
	return results[0], results[0].Err
}

func (fx *fixture) must(c fsm.Command) fsm.Result {
	fx.t.Helper()
	result, err := fx.propose(fx.t.Context(), c)
	if err != nil {
		fx.t.Fatal(err)
	}
	return result
}

func (fx *fixture) lastBuilt(_, ref string) (fsm.Commit, bool) {
	for b := range fx.state.Builds(0) {
		if b.Commit.Ref == ref {
			return b.Commit, true
		}
	}
	return fsm.Commit{}, false
}

func (fx *fixture) checkNow(open ...forgetest.PullRequest) (more bool, err error) {
	fx.forge.SetPullRequests(open...)
	r, _ := fx.state.Repo(repo)
	return fx.Check(fx.t.Context(), fx.state, r)
}

// wantBuilds runs a check, compares the number and the action of each new build, and returns those builds.
func (fx *fixture) wantBuilds(want string, open ...forgetest.PullRequest) (added []*fsm.Build) {
	fx.t.Helper()
	before := fx.state.BuildCount()
	if _, err := fx.checkNow(open...); err != nil {
		fx.t.Fatal(err)
	}

	var got []string
	for id := before + 1; id <= fx.state.BuildCount(); id++ {
		b, _ := fx.state.Build(fsm.BuildID(id))
		added = append(added, b)
		got = append(got, fmt.Sprint(b.Commit.PullRequest, " ", b.Commit.Action))
	}
	if strings.Join(got, ", ") != want {
		fx.t.Fatalf("built %q, want %q", got, want)
	}
	return added
}

func pull(number, commit int) forgetest.PullRequest {
	return forgetest.PullRequest{
		Project: repo, Source: repo, Number: number, Branch: "topic", Base: "main", SHA: fmt.Sprintf("%040x", commit),
		Author: "otter", CommitAuthor: "otter",
	}
}

func TestOnlyChangesAreBuilt(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		old := pull(2, 1)
		fx.wantBuilds("", old, pull(3, 1))

		old.Labels = []string{"stale"}
		fx.wantBuilds("3 synchronize, 4 opened", pull(1, 1), old, pull(3, 2), pull(4, 1))

		moved := pull(4, 1)
		moved.Base = "release"
		fx.wantBuilds("4 edited", old, pull(3, 2), moved)

		index := fx.state.Index()
		fx.wantBuilds("", old, pull(3, 2), moved)
		if fx.state.Index() != index {
			t.Error("a check without changes wrote to the log")
		}
	})
}

func TestWebhookAndCatchUpShareABuild(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("")
		hook := fx.wantBuilds("1 opened", pull(1, 1))[0].Commit
		hook.Facts.ID = "1"

		hook.Delivery = "late"
		if !fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: hook.Key(), Commit: hook}}).Known {
			t.Error("the late webhook got a second build")
		}

		hook.Delivery = "in time"
		hook.SHA = pull(1, 2).SHA
		fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: hook.Key(), Commit: hook}})
		requests := fx.forge.Requests()
		fx.wantBuilds("", pull(1, 2))
		if n := fx.forge.Requests() - requests; n != 1 {
			t.Errorf("%d requests, want only the listing", n)
		}
	})
}

func TestFacts(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("")
		p := pull(1, 1)
		p.Labels = []string{"hold"}
		p.Draft = true

		c := fx.wantBuilds("1 opened", p)[0].Commit
		got := []string{c.SHA, c.Base, c.SourceBranch, c.Message, c.Author, c.Pusher, c.Forge, strings.Join(c.Labels, ",")}
		if want := []string{p.SHA, "main", "topic", "Merge topic", "otter", "otter", fx.forge.Kind, "hold"}; !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		sent := event.Contexts(&link.Work{Commit: c}, 1, "").Get("github", "event", "pull_request")
		if c.Fork || !sent.Get("draft").Truthy() {
			t.Errorf("fork: %v, pull_request: %s", c.Fork, sent.Indented())
		}

		p = pull(1, 2)
		p.CommitAuthor = "admin"
		if c := fx.wantBuilds("1 synchronize", p)[0].Commit; c.Pusher+c.PushedBy != "" || c.Author != "otter" {
			t.Errorf("the push has the pusher %q and the author %q", c.Pusher+c.PushedBy, c.Author)
		}
	})
}

func TestMissedPullRequestKeepsItsTrust(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("")
		fork := pull(1, 1)
		fork.Source = "eve/api"
		fx.wantBuilds("", fork)

		fx.overrides = agent.Overrides{Forks: new(true), ApproveForks: true}
		fx.wantBuilds("", fork)
		fork.SHA = pull(1, 2).SHA
		if b := fx.wantBuilds("1 synchronize", fork)[0]; !b.Commit.Fork || !b.AwaitsForkApproval() {
			t.Errorf("the fork's build is %+v", b)
		}

		opened := pull(2, 3)
		opened.Author = "dependabot[bot]"
		pushed := pull(3, 4)
		pushed.CommitAuthor = "dependabot[bot]"
		for _, b := range fx.wantBuilds("2 opened, 3 opened", opened, pushed) {
			if !fx.isBots(b) {
				t.Errorf("pull request %d is not the bot's", b.Commit.PullRequest)
			}
		}
	})
}

func TestReopeningKeepsTheBot(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("", pull(1, 1))
		pushed := pull(1, 2)
		pushed.CommitAuthor = "dependabot[bot]"

		hook := fx.wantBuilds("1 synchronize", pushed)[0].Commit
		hook.Facts.ID = "1"
		hook.Delivery = "reopening"
		hook.Action = "reopened"
		hook.Reopened = true
		hook.Pusher = "otter"
		added := fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: hook.Key(), Commit: hook}})

		b, _ := fx.state.Build(added.Build)
		if added.Known || !fx.isBots(b) {
			t.Errorf("build %d is not a new build of the bot", b.ID)
		}
	})
}

func TestFailedCheckLosesNothing(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		fx.wantBuilds("")
		working := *fx.Watcher

		fx.CheckIdentity = func(context.Context, string) error { return origin.ErrReplaced }
		if _, err := fx.checkNow(pull(2, 1)); !errors.Is(err, origin.ErrReplaced) {
			t.Errorf("got %v for another repository", err)
		}

		*fx.Watcher = working
		fx.Propose = func(ctx context.Context, c fsm.Command) (fsm.Result, error) {
			if c.AddBuild != nil {
				return fsm.Result{}, fsm.ErrQueueFull
			}
			return fx.propose(ctx, c)
		}
		if _, err := fx.checkNow(pull(2, 1)); !errors.Is(err, fsm.ErrQueueFull) {
			t.Errorf("got %v for a full queue", err)
		}

		*fx.Watcher = working
		invalid := pull(1, 1)
		invalid.Base = "a..b"
		fx.wantBuilds("2 opened", invalid, pull(2, 1))
	})
}

func TestManyPullRequests(t *testing.T) {
	forEachForge(t, func(t *testing.T, fx *fixture) {
		var open []forgetest.PullRequest
		for i := range 101 {
			open = append(open, pull(i+1, 1))
		}
		fx.wantBuilds("", open...)

		for i := range maxBuilds + 1 { // the first is on the last page
			open[i] = pull(i+1, i+2)
		}
		if more, err := fx.checkNow(open...); !more || err != nil || fx.state.BuildCount() != maxBuilds {
			t.Fatalf("%d builds, more: %v, error: %v", fx.state.BuildCount(), more, err)
		}
		fx.wantBuilds("21 synchronize", open...)
	})
}
