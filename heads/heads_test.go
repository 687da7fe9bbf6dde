package heads

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/fsm"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a replicated state and a set of fake git servers.
type fixture struct {
	t              *testing.T
	mu             sync.Mutex
	state          *fsm.State
	changed        chan struct{}
	maxCommandSize int // size of the largest command, in bytes
	servers        map[string][]Head
	listings       map[string]int
	down           map[string]bool
	onList         func() // called while refs are being listed
	loseLeadership bool   // makes proposals fail
	receiverBack   chan struct{}
}

func newFixture(t *testing.T) *fixture {
	state, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}})
	return &fixture{t: t, state: state, changed: make(chan struct{}), servers: map[string][]Head{},
		listings: map[string]int{}, down: map[string]bool{}, receiverBack: make(chan struct{}, 1)}
}

func (f *fixture) watch() (*fsm.State, <-chan struct{}) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.state, f.changed
}

var errLeadershipLost = errors.New("leadership was lost")

func (f *fixture) propose(_ context.Context, commands []fsm.Command) (results []fsm.Result, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.loseLeadership {
		return nil, errLeadershipLost
	}
	for _, c := range commands {
		c.At = time.Now()
		data, err := fsm.EncodeCommand(c)
		if err != nil {
			f.t.Error(err)
		}
		f.maxCommandSize = max(f.maxCommandSize, len(data))
		var r []fsm.Result
		f.state, r = fsm.Apply(f.state, f.state.Index()+1, 1, []fsm.Command{c})
		results = append(results, r...)
	}
	if err := f.state.Verify(); err != nil {
		f.t.Error(err)
	}
	close(f.changed)
	f.changed = make(chan struct{})
	return results, nil
}

func (f *fixture) listRefs(_ context.Context, url string) ([]Head, error) {
	f.mu.Lock()
	f.listings[url]++
	onList := f.onList
	heads, down := slices.Clone(f.servers[url]), f.down[url]
	f.mu.Unlock()
	if onList != nil {
		onList()
	}
	if down {
		return nil, errors.New("no route to host")
	}
	return heads, nil
}

// push updates a ref on a server and optionally delivers its webhook.
func (f *fixture) push(repo, ref, sha string, sendWebhook bool) {
	f.t.Helper()
	url := "https://h/" + repo
	f.mu.Lock()
	i := slices.IndexFunc(f.servers[url], func(h Head) bool { return h.Ref == ref })
	switch {
	case i >= 0:
		f.servers[url][i].SHA = sha
	default:
		f.servers[url] = append(f.servers[url], Head{ref, sha})
	}
	f.mu.Unlock()
	if sendWebhook {
		f.webhook(repo, ref, sha)
	}
}

// webhook delivers the webhook for a push.
func (f *fixture) webhook(repo, ref, sha string) fsm.Result {
	f.t.Helper()
	c := commit(&fsm.Remote{Repo: repo, CloneURL: "https://h/" + repo, Forge: "github"}, Head{ref, sha}, "")
	c.Author = "otter"
	results, err := f.propose(f.t.Context(), []fsm.Command{{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}})
	if err != nil || results[0].Err != nil {
		f.t.Fatal(err, results)
	}
	return results[0]
}

func (f *fixture) remove(repo, ref string) {
	url := "https://h/" + repo
	f.servers[url] = slices.DeleteFunc(f.servers[url], func(h Head) bool { return h.Ref == ref })
}

// runLeader runs a new leader's Watcher for d.
func (f *fixture) runLeader(d time.Duration) {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), d)
	defer cancel()
	watcher := New(Config{Watch: f.watch, Look: f.listRefs, Propose: f.propose, Back: f.receiverBack, Log: slog.New(slog.DiscardHandler), Check: func(c fsm.Commit) error {
		if strings.Contains(c.Ref, "--") {
			return errors.New("an option")
		}
		return nil
	}})
	if err := watcher.Run(ctx); err != nil {
		f.t.Error(err)
	}
}

// buildList returns all builds as "ref@sha", oldest first.
func (f *fixture) buildList() string {
	s, _ := f.watch()
	var all []string
	for b := range s.Builds(0) {
		all = append(all, strings.TrimPrefix(b.Commit.Ref, "refs/heads/")+"@"+b.Commit.SHA)
	}
	slices.Reverse(all)
	return strings.Join(all, " ")
}

func (f *fixture) wantBuilds(want string) {
	f.t.Helper()
	if got := f.buildList(); got != want {
		f.t.Fatalf("builds = %s, want %s", got, want)
	}
}

func (f *fixture) heads(repo string) map[string]string {
	s, _ := f.watch()
	all := map[string]string{}
	for h := range s.Heads(repo) {
		all[h.Ref] = h.SHA
	}
	return all
}

// TestCatchUp checks that pushes made while there is no leader are built.
func TestCatchUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/old", "0", false) // predates the first webhook
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute) // records the existing refs
		f.wantBuilds("main@1")

		f.push("acme/api", "refs/heads/main", "2", false)
		f.push("acme/api", "refs/heads/main", "3", false)
		f.push("acme/api", "refs/heads/new", "4", false)
		f.push("acme/api", "refs/tags/v1", "3", false)
		f.push("acme/api", "refs/heads/--x", "3", false)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@3 new@4 refs/tags/v1@3")
		s, _ := f.watch()
		if b, _ := s.Build(2); b.Commit.Before != "1" || b.Commit.Forge != "github" || b.Commit.Event != fsm.EventPush {
			t.Errorf("build 2 has commit %+v", b.Commit)
		}
		if b, _ := s.Build(4); b.Commit.Event != fsm.EventTag {
			t.Errorf("build 4 has commit %+v", b.Commit)
		}
		if r := f.webhook("acme/api", "refs/heads/main", "3"); !r.Known || r.Build != 2 { // the webhook arrives late
			t.Errorf("late webhook: result %+v, want known build 2", r)
		}
		f.runLeader(time.Minute)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@3 new@4 refs/tags/v1@3")
		if n := f.listings["https://h/acme/api"]; n != 4 {
			t.Errorf("4 leaders listed the refs %d times, want 4", n)
		}
	})
}

// TestReceiverReturns checks catch-up when the node that receives webhooks comes back under the same leader.
func TestReceiverReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(checkInterval) })
		time.Sleep(time.Minute)
		for i, want := range []string{"main@1 main@2", "main@1 main@2 main@3"} {
			f.push("acme/api", "refs/heads/main", fmt.Sprint(i+2), false)
			f.receiverBack <- struct{}{}
			time.Sleep(10 * time.Second)
			f.wantBuilds(want)
		}
		leading.Wait()
		if n := f.listings["https://h/acme/api"]; n != 3 {
			t.Errorf("listed the refs %d times, want 3", n)
		}
	})
}

// TestFirstCheck covers a remote that sent only one webhook before the cluster went down.
func TestFirstCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		for i := range 50 {
			f.push("acme/api", fmt.Sprint("refs/heads/b", i), "0", false)
		}
		f.push("acme/api", "refs/heads/main", "1", true)
		f.push("acme/api", "refs/heads/main", "2", false)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@2")
		if n := len(f.heads("acme/api")); n != 51 {
			t.Errorf("recorded %d refs, want 51", n)
		}
	})
}

// TestFirstCheckWithWebhookInFlight checks that a remote's first check leaves a new push to its webhook.
func TestFirstCheckWithWebhookInFlight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(time.Minute) })
		time.Sleep(10 * time.Second)
		f.push("acme/api", "refs/heads/dev", "0", false)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.push("acme/api", "refs/heads/main", "2", false) // its webhook has not arrived yet
		time.Sleep(10 * time.Second)
		f.wantBuilds("main@1")
		if got := f.heads("acme/api"); !maps.Equal(got, map[string]string{"refs/heads/main": "1", "refs/heads/dev": "0"}) {
			t.Errorf("recorded refs = %v", got)
		}
		f.webhook("acme/api", "refs/heads/main", "2")
		leading.Wait()
		f.wantBuilds("main@1 main@2")
		if n := f.listings["https://h/acme/api"]; n != 2 {
			t.Errorf("listed the refs %d times, want once after each webhook", n)
		}
	})
}

// TestPushDuringCheck delivers a webhook while the remote's refs are being listed.
func TestPushDuringCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		f.push("acme/api", "refs/heads/main", "2", false)
		f.onList = sync.OnceFunc(func() { f.push("acme/api", "refs/heads/main", "3", true) })
		f.runLeader(time.Minute)
		if got := f.heads("acme/api")["refs/heads/main"]; got != "3" && got != "2" {
			t.Errorf("main is at %s", got)
		}
		f.runLeader(time.Minute)
		if got := f.heads("acme/api")["refs/heads/main"]; got != "3" {
			t.Errorf("main is at %s", got)
		}
		f.wantBuilds("main@1 main@3 main@2") // each commit is built once
	})
}

func TestDeletedRefs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.push("acme/api", "refs/heads/gone", "2", true)
		f.runLeader(time.Minute)
		f.remove("acme/api", "refs/heads/gone")
		f.runLeader(time.Minute)
		if got := f.heads("acme/api"); !maps.Equal(got, map[string]string{"refs/heads/main": "1"}) {
			t.Errorf("recorded refs = %v", got)
		}
		f.remove("acme/api", "refs/heads/main") // an empty listing is more likely a server fault
		f.runLeader(time.Minute)
		if got := f.heads("acme/api"); len(got) != 1 {
			t.Errorf("recorded refs = %v", got)
		}
	})
}

// pushTags creates n tags on the server, without webhooks.
func (f *fixture) pushTags(prefix string, n int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	const url = "https://h/acme/api"
	for i := range n {
		f.servers[url] = append(f.servers[url], Head{fmt.Sprintf("refs/tags/%s%04d", prefix, i), strings.Repeat("a", 40)})
	}
}

// wantCount checks the number of builds, and whether the repository shows a problem that contains the given text.
func (f *fixture) wantCount(builds int, problem string) {
	f.t.Helper()
	s, _ := f.watch()
	r, _ := s.Repo("acme/api")
	if s.BuildCount() != builds || !strings.Contains(r.PollError, problem) || problem == "" && r.PollError != "" {
		f.t.Fatalf("got %d builds and the problem %q, want %d and %q", s.BuildCount(), r.PollError, builds, problem)
	}
}

// TestManyNewRefs adds more refs than one check builds while there is no leader.
func TestManyNewRefs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		f.pushTags("v", 4*MaxNew+1)
		f.runLeader(6 * time.Second)
		f.wantCount(1+MaxNew, "")
		f.runLeader(time.Minute) // the next leader continues
		f.wantCount(2+4*MaxNew, "")
	})
}

// TestPushOfManyRefsWithoutWebhooks covers forges that report none or only one of the refs of a large push.
func TestPushOfManyRefsWithoutWebhooks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(time.Hour) })
		time.Sleep(time.Minute)
		f.pushTags("with-branch", 30)
		f.push("acme/api", "refs/heads/main", "2", true)
		time.Sleep(20 * time.Second)
		f.wantCount(32, "")
		f.pushTags("alone", 30)
		time.Sleep(checkInterval + time.Minute)
		f.wantCount(62, "")
		leading.Wait()
	})
}

func TestCatchUpWaitsForTheQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		setLimit := func(n string) {
			set := []fsm.SettingValue{{Name: fsm.QueueLimitSetting, Value: n}}
			results, err := f.propose(t.Context(), []fsm.Command{{ChangeSettings: &fsm.ChangeSettings{Repo: "acme/api", Set: set}}})
			if err != nil || results[0].Err != nil {
				t.Fatal(err, results)
			}
		}
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		setLimit("5")
		f.pushTags("v", 30)
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(time.Hour) })
		time.Sleep(30 * time.Minute)
		f.wantCount(5, "26 refs")
		setLimit("100")
		leading.Wait()
		f.wantCount(31, "")
	})
}

// TestMoreRefsThanAreStored checks that new refs are built, and old ones are not, above fsm.MaxRepoHeads.
func TestMoreRefsThanAreStored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.pushTags(strings.Repeat("x", 100), fsm.MaxRepoHeads+100)
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(2 * checkInterval) })
		time.Sleep(time.Minute)
		f.pushTags("z", 30)
		leading.Wait()
		f.wantCount(31, "delete old refs")
		if f.maxCommandSize > 256<<10 {
			t.Errorf("a command has %d bytes", f.maxCommandSize)
		}
		f.servers["https://h/acme/api"] = slices.Delete(f.servers["https://h/acme/api"], 1, 1000)
		f.runLeader(time.Minute)
		f.runLeader(time.Minute)
		f.wantCount(31, "")
	})
}

func TestInvalidRefIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		f.pushTags("--", MaxNew)
		f.pushTags("v", 1)
		f.runLeader(time.Minute)
		f.wantCount(2, "refs/tags/--")
	})
}

// TestInactiveRepositoryIsSkipped checks that catch-up stops a month after a repository's last webhook, even if it
// has found pushes since.
func TestInactiveRepositoryIsSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		time.Sleep(29 * 24 * time.Hour)
		f.push("acme/api", "refs/heads/main", "2", false)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@2")
		time.Sleep(2 * 24 * time.Hour)
		f.push("acme/api", "refs/heads/main", "3", false)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@2")
		f.webhook("acme/api", "refs/heads/main", "3")
		f.push("acme/api", "refs/heads/main", "4", false)
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@2 main@3 main@4")
	})
}

// TestUnreachableRemote checks that a remote is retried with increasing delays, and that its repository shows the error.
func TestUnreachableRemote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.push("acme/web", "refs/heads/main", "a", true)
		f.runLeader(time.Minute)
		f.push("acme/api", "refs/heads/main", "2", false)
		f.push("acme/web", "refs/heads/main", "b", false)
		f.down["https://h/acme/api"] = true
		var leading sync.WaitGroup
		leading.Go(func() { f.runLeader(time.Hour) })
		time.Sleep(29 * time.Minute)
		f.wantBuilds("main@1 main@a main@b")
		f.mu.Lock()
		f.down["https://h/acme/api"] = false
		f.mu.Unlock()
		time.Sleep(15 * time.Second)
		f.wantBuilds("main@1 main@a main@b main@2")
		leading.Wait()
		f.down["https://h/acme/api"] = true
		listingsBefore := f.listings["https://h/acme/api"]
		f.runLeader(time.Hour)
		if n := f.listings["https://h/acme/api"] - listingsBefore; n != 170 { // every 11 s, and after 30 minutes every 321 s
			t.Errorf("listed the refs %d times in an hour, want 170", n)
		}
		f.wantCount(4, "no route to host")
	})
}

// TestLeadershipLost checks that the next leader catches up if leadership is lost before anything is written.
func TestLeadershipLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.push("acme/api", "refs/heads/main", "1", true)
		f.runLeader(time.Minute)
		f.push("acme/api", "refs/heads/main", "2", false)
		f.loseLeadership = true
		f.runLeader(8 * time.Second)
		f.loseLeadership = false
		f.wantBuilds("main@1")
		f.runLeader(time.Minute)
		f.wantBuilds("main@1 main@2")
	})
}
