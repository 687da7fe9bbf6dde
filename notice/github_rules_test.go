package notice

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

// startApp connects the App of a fake GitHub, and adds its repository acme/api.
func (fx *fixture) startApp() (f *forgetest.Forge, cloneURL string) {
	f = &forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{"acme/api", "other/api"}}
	f.Start(fx.t)

	target := fx.forgeTarget(f, f.URL)
	target.JobStatuses = true
	target.Connection = &fsm.ForgeConnection{WebURL: f.URL, AppID: f.App.ID}
	fx.setTarget(target, f.App.Key())

	cloneURL = f.CloneURL("acme/api")
	fx.must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "acme/api", CloneURL: cloneURL, DefaultBranch: "main", Link: &fsm.ForgeLink{}, By: "ann",
	}})
	return f, cloneURL
}

func TestRequiredChecksAreSentFirst(t *testing.T) {
	const jobs = resultLimit + 4
	fx := newFixture(t)
	f, cloneURL := fx.startApp()
	f.Commit(t, "acme/api", "main", map[string]string{"a": "1"})
	head := f.Commit(t, "acme/api", "topic", map[string]string{"a": "2"})
	f.RequireChecks("acme/api",
		forgetest.RequiredCheck{Name: fmt.Sprint("narwhal/push/job", jobs-2)},
		forgetest.RequiredCheck{Name: fmt.Sprint("narwhal/push/job", jobs-1), Ruleset: 1})

	fx.plan(fx.push(cloneURL, head), plainJobs(jobs)...)
	for seq := range uint32(jobs) {
		fx.runJob(seq+1, fsm.Passed)
	}

	nt := fx.notifier()
	nt.pace.isHosted = func(*fsm.NotificationTarget) bool { return true }
	start := time.Now()
	nt.pace.now = func() time.Time { return start } // the other results wait for good
	fx.start(nt)

	fx.waitFor("the required checks are delivered", func(s *fsm.State) bool { return firstTarget(s).Waiting == 3 })
	if err := f.MergeRefusal("acme/api", head); err != nil {
		t.Error(err)
	}
}

func TestSecondaryRateLimitDelaysOneInstallation(t *testing.T) {
	fx := newFixture(t)
	f, cloneURL := fx.startApp()
	f.LimitWrites(2, time.Now().Add(time.Hour/2))
	fx.plan(fx.push(cloneURL, sha), plainJobs(3)...)
	fx.startNotifier()
	fx.waitFor("the limit is reached", func(s *fsm.State) bool {
		return time.Until(firstTarget(s).RateLimits["acme"].Until) > time.Hour/4
	})

	other := strings.Repeat("b", 40)
	c := fsm.Commit{Repo: "other/api", CloneURL: f.CloneURL("other/api"), SHA: other, Ref: "refs/heads/main", Event: fsm.EventPush}
	fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	fx.waitFor("the other installation has its status", func(s *fsm.State) bool {
		return !slices.ContainsFunc(slices.Collect(s.Notifications(firstTarget(s).Name)), func(n *fsm.Notification) bool {
			return n.Build.Commit.SHA == other
		})
	})

	if own, others := len(f.Statuses(sha)), len(f.Statuses(other)); own != 2 || others != 1 {
		t.Errorf("the installations have %d and %d statuses, want 2 and 1", own, others)
	}
}

func TestUnknownCommitDelaysNoOtherStatus(t *testing.T) {
	for _, checks := range []string{"", "write"} {
		fx := newFixture(t)
		f, cloneURL := fx.startApp()
		f.SetAppPermission("checks", checks)
		known := f.Commit(t, "acme/api", "main", map[string]string{"a": "1"})

		fx.push(cloneURL, sha)
		fx.startNotifier()
		fx.waitFor("GitHub rejects the status", func(s *fsm.State) bool {
			last := firstTarget(s).Last
			return last != nil && last.Fate == fsm.Rejected && last.Code == http.StatusUnprocessableEntity
		})

		fx.push(cloneURL, known)
		fx.waitFor("the next one is delivered", func(s *fsm.State) bool { return firstTarget(s).Last.Fate == fsm.Delivered })
		if got := len(f.Statuses(known)) + len(f.CheckRuns(known)); got != 1 {
			t.Errorf("with checks=%q, the known commit has %d statuses", checks, got)
		}
	}
}
