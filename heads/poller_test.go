package heads

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/settings"
)

const polledURL = "git://nas/api"

// polledCluster is a state with one repository that is polled every 30 s, and that repository's remote.
type polledCluster struct {
	t *testing.T

	mu      sync.Mutex
	state   *fsm.State
	changed chan struct{}
	heads   []Head
	err     error
	looks   int
}

func newPolledCluster(t *testing.T) *polledCluster {
	c := &polledCluster{t: t, state: fsm.New(), changed: make(chan struct{})}
	c.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}, fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "api", CloneURL: polledURL, By: "ann", Settings: []fsm.SettingValue{{Name: settings.Poll, Value: "30s"}},
	}})
	return c
}

func (c *polledCluster) apply(commands ...fsm.Command) (results []fsm.Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	commands[0].At = time.Now()
	c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, commands)
	if err := c.state.Verify(); err != nil {
		c.t.Error(err)
	}
	close(c.changed)
	c.changed = make(chan struct{})
	return results
}

func (c *polledCluster) watch() (*fsm.State, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.state, c.changed
}

// lead runs a new Poller for the given virtual time, and returns how often it listed the remote.
func (c *polledCluster) lead(d time.Duration) int {
	ctx, cancel := context.WithTimeout(c.t.Context(), d)
	defer cancel()
	c.looks = 0
	_ = NewPoller(Config{
		Watch: c.watch, Log: slog.New(slog.DiscardHandler), Check: func(fsm.Commit) error { return nil },
		Look:          func(context.Context, string) ([]Head, error) { c.looks++; return c.heads, c.err },
		DefaultBranch: func(context.Context, string) (string, error) { return "trunk", nil },
		Propose:       func(_ context.Context, all []fsm.Command) ([]fsm.Result, error) { return c.apply(all...), nil },
	}).Run(ctx)
	return c.looks
}

func (c *polledCluster) wantBuilt(want ...string) {
	c.t.Helper()
	var got []string
	for b := range c.state.Builds(0) {
		got = slices.Insert(got, 0, b.Commit.SHA)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("built %v, want %v", got, want)
	}
}

func TestPollerBuildsEachCommitOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPolledCluster(t)
		c.heads = []Head{{"refs/heads/main", "m"}, {"refs/heads/trunk", "a"}, {"refs/tags/v1", "t1"}}
		if looks := c.lead(70 * time.Second); looks != 3 {
			t.Errorf("%d polls in 70 s, want 3", looks)
		}
		c.wantBuilt("a")

		c.heads = []Head{{"refs/heads/main", "m"}, {"refs/heads/trunk", "b"}, {"refs/tags/v1", "t1"}, {"refs/tags/v2", "t2"}}
		c.lead(time.Minute)
		c.wantBuilt("a", "b", "t2")

		webhook := func(before, sha string) {
			push := fsm.Commit{
				Repo: "api", CloneURL: polledURL, Ref: "refs/heads/trunk", SHA: sha, Before: before, Previous: before,
				Event: fsm.EventPush, Delivery: sha,
			}
			c.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: push.Key(), Commit: push}})
		}
		webhook("a", "b") // after the poll
		webhook("b", "c") // before the poll
		c.heads[1].SHA = "c"
		c.lead(time.Minute)
		c.wantBuilt("a", "b", "t2", "c")

		c.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{
			Repo: "api", Set: []fsm.SettingValue{{Name: settings.Enabled, Value: "false"}},
		}})
		if looks := c.lead(time.Minute); looks != 0 {
			t.Errorf("a disabled repository was polled %d times", looks)
		}
	})
}

func TestPollerBuildsAllNewRefs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPolledCluster(t)
		c.heads = []Head{{"refs/heads/trunk", "a"}}
		c.lead(time.Second)
		want := []string{"a"}
		for i := range 2*MaxNew + 1 {
			want = append(want, fmt.Sprint(i))
			c.heads = append(c.heads, Head{fmt.Sprint("refs/tags/v", i), fmt.Sprint(i)})
		}
		if looks := c.lead(20 * time.Second); looks != 3 {
			t.Errorf("%d polls, want 3", looks)
		}
		c.wantBuilt(want...)
	})
}

func TestPollerBacksOffAndReportsErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newPolledCluster(t)
		c.err = errors.New("access denied")
		index := c.state.Index()
		if looks := c.lead(13 * time.Minute); looks != 5 { // at 0, 1, 3, 7 and 12 minutes
			t.Errorf("%d polls, want 5", looks)
		}
		if r, _ := c.state.Repo("api"); r.PollError != "access denied" || c.state.Index() != index+1 {
			t.Errorf("got the error %q in %d entries, want it recorded once", r.PollError, c.state.Index()-index)
		}
		c.heads, c.err = []Head{{"refs/heads/trunk", "a"}}, nil
		c.lead(time.Second)
		c.wantBuilt("a")
		if r, _ := c.state.Repo("api"); r.PollError != "" || r.DefaultBranch != "trunk" {
			t.Errorf("got %+v, want no error and the default branch", r)
		}
	})
}

func TestPollsDuringAnOutage(t *testing.T) {
	for err, want := range map[error]int{
		errors.New("The requested URL returned error: 503"):                     59,
		&forge.Error{Code: 403, RateLimited: true, RetryAfter: 9 * time.Minute}: 2,
		&forge.Error{Code: 403, RateLimited: true}:                              10,
	} {
		synctest.Test(t, func(t *testing.T) {
			c := newPolledCluster(t)
			c.err = err
			if looks := c.lead(10 * time.Minute); looks != want {
				t.Errorf("%v: %d polls in 10 minutes, want %d", err, looks, want)
			}
		})
	}
}
