package notice

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var forgeKinds = []string{"github", "gitlab", "gitea"}

// TestStatus checks the statuses that each type of forge receives against its documented API.
func TestStatus(t *testing.T) {
	states := map[string][3]string{"github": {"pending", "pending", "error"},
		"gitlab": {"pending", "running", "failed"}, "gitea": {"pending", "pending", "error"}}
	for _, kind := range forgeKinds {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			forge, cloneURL := fx.startForge(kind, "right")
			fx.startNotifier()
			b := fx.push(cloneURL, sha)
			fx.waitForDelivery()
			fx.assignPlanJob(b)
			fx.waitForDelivery()
			fx.finishPlanJob(b, configError)
			fx.waitForDelivery()
			got := forge.Statuses(sha)
			if len(got) != 3 {
				t.Fatalf("statuses = %+v, want 3", got)
			}
			for i, s := range got {
				if s.State != states[kind][i] || s.Project != "acme/api" || s.Context != "narwhal/push" ||
					s.TargetURL != "http://narwhal.example.com/builds/1" {
					t.Errorf("status %d is %+v, want %s", i, s, states[kind][i])
				}
			}
			if want := fmt.Sprintf("[%[1]s queued taken %[1]s running taken %[1]s errored taken]",
				kind); fmt.Sprint(fx.posted) != want {
				t.Errorf("Posted calls = %s, want %s", fx.posted, want)
			}
			if last := got[2].Description; !strings.Contains(last, `unknown key "step"`) || utf8.RuneCountInString(last) != maxDescription {
				t.Errorf("last description = %q", last)
			}
		})
	}
}

// A commit in which nothing has run gets no success while its jobs await approval, or after they are rejected.
func TestHeldJobsAreNoSuccess(t *testing.T) {
	for _, kind := range forgeKinds {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			forge, cloneURL := fx.startForge(kind, "right")
			b := fx.push(cloneURL, sha)
			fx.assignPlanJob(b)
			fx.finishPlanJob(b, fsm.Outcome{Status: fsm.Passed,
				Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", When: pipeline.When{Manual: true}}}}})

			fx.startNotifier() // only now, because GitLab keeps the description of a status that is already running
			fx.waitForDelivery()
			fx.must(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: b, Seq: 1}, By: "ann"}})
			fx.waitForDelivery()
			got := forge.Statuses(sha)
			for i, want := range []string{"build 1 is waiting for an approval", "deploy: rejected by ann"} {
				if at := len(got) - 2 + i; at < 0 || got[at].State == "success" || got[at].Description != want {
					t.Errorf("statuses = %+v", got)
				}
			}
		})
	}
}

// TestForgeRecovers changes the leader while the forge is down. The forge may miss intermediate statuses, but must
// get the final one.
func TestForgeRecovers(t *testing.T) {
	for _, kind := range forgeKinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			fx := newFixture(t)
			forge, cloneURL := fx.startForge(kind, "right")
			forge.Override(respondWith(http.StatusBadGateway))
			stop := fx.startNotifier()
			b := fx.push(cloneURL, sha)
			fx.waitFor("a request fails", func(s *fsm.State) bool { return firstTarget(s).Fails > 0 })
			stop()
			fx.assignPlanJob(b)
			fx.startNotifier()
			fx.finishPlanJob(b, configError)
			forge.Override(nil)
			fx.waitForDelivery()
			if got := forge.Statuses(sha); len(got) == 0 || !strings.Contains(got[len(got)-1].Description, "unknown key") {
				t.Errorf("statuses = %+v", got)
			}
			if target := firstTarget(fx.State()); target.Fails != 0 || target.Last.Fate != fsm.Delivered {
				t.Errorf("target = %+v, last result %+v", target, target.Last)
			}
		})
	}
}

func firstTarget(s *fsm.State) *fsm.NotificationTarget {
	for target := range s.NotificationTargets() {
		return target
	}
	return nil
}

// TestWrongToken checks that a rejected status is recorded and not retried until the token is replaced.
func TestWrongToken(t *testing.T) {
	messages := map[string]string{"github": "Bad credentials", "gitlab": "401 Unauthorized", "gitea": "password or token"}
	for _, kind := range forgeKinds {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			forge, cloneURL := fx.startForge(kind, "wrong")
			fx.startNotifier()
			b := fx.push(cloneURL, sha)
			fx.assignPlanJob(b)
			fx.finishPlanJob(b, configError)
			fx.waitFor("the final status is rejected", func(s *fsm.State) bool {
				for n := range s.Notifications(firstTarget(s).Name) {
					return n.Refused && n.Build.Status.Terminal()
				}
				return false
			})
			target := firstTarget(fx.State())
			if target.Last.Fate != fsm.Rejected || target.Last.Code != http.StatusUnauthorized ||
				!strings.HasSuffix(target.Last.Text, messages[kind]) {
				t.Errorf("last result = %+v", target.Last)
			}
			requests := forge.Requests()
			updated := *target
			fx.setTarget(updated, "right")
			fx.waitForDelivery()
			if got := forge.Statuses(sha); len(got) != 1 || requests > 3 {
				t.Errorf("after %d rejections: statuses = %+v", requests, got)
			}
		})
	}
}

// TestGitLabDuplicateStatus sends GitLab the same status twice, as can happen after a leader failure.
func TestGitLabDuplicateStatus(t *testing.T) {
	fx := newFixture(t)
	forge, cloneURL := fx.startForge("gitlab", "right")
	b := fx.push(cloneURL, sha)
	notifier, target := fx.notifier(), firstTarget(fx.State())
	for n := range fx.State().Notifications(target.Name) {
		for range 2 {
			if result := notifier.post(t.Context(), target, n); result.Fate != fsm.Delivered {
				t.Errorf("result = %+v", result)
			}
		}
	}
	if got := forge.Statuses(sha); len(got) != 1 || forge.Requests() != 2 {
		t.Errorf("build %d: statuses = %+v after %d requests", b, got, forge.Requests())
	}
}

// TestTokenIsNotSentElsewhere checks that neither a redirect nor a changed target URL sends the token to another
// host.
func TestTokenIsNotSentElsewhere(t *testing.T) {
	var elsewhere atomic.Int32
	otherHost := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { elsewhere.Add(1) }))
	defer otherHost.Close()
	fx := newFixture(t)
	forge, cloneURL := fx.startForge("github", "right")
	forge.Override(respondWith(http.StatusTemporaryRedirect, "Location", otherHost.URL))
	fx.push(cloneURL, sha)
	notifier, target := fx.notifier(), firstTarget(fx.State())
	changed := *target
	changed.URL = otherHost.URL
	for n := range fx.State().Notifications(target.Name) {
		for _, to := range []*fsm.NotificationTarget{target, &changed} {
			if result := notifier.post(t.Context(), to, n); result.Fate != fsm.Rejected || strings.Contains(result.Text, "right") {
				t.Errorf("%s: result = %+v", to.URL, result)
			}
		}
	}
	if elsewhere.Load() != 0 || forge.Requests() != 1 {
		t.Errorf("the other host got %d requests and the forge %d, want 0 and 1", elsewhere.Load(), forge.Requests())
	}
}

func TestProjectOf(t *testing.T) {
	for _, test := range []struct{ api, clone, want string }{
		{"https://api.github.com", "https://github.com/Acme/api.git", "Acme/api"},
		{"https://api.github.com", "ssh://git@github.com/acme/api", "acme/api"},
		{"https://git.example.com/api/v1", "https://git.example.com/acme/api.git", "acme/api"},
		{"https://example.com/git/api/v1", "https://example.com/git/acme/api.git", "acme/api"},
		{"https://example.com/lab/api/v4", "https://example.com/lab/a/b/c.git", "a/b/c"},
		{"https://gitlab.com/api/v4", "https://gitlab.com/", ""},
	} {
		got, err := projectOf(&fsm.NotificationTarget{URL: test.api}, fsm.Commit{CloneURL: test.clone})
		if got != test.want || (err != nil) != (test.want == "") {
			t.Errorf("%s: %s, %v; want %s", test.clone, got, err, test.want)
		}
	}
}

// TestRateLimitOfEachForge checks that the libraries neither retry nor wait, and that the wait reaches the state.
func TestRateLimitOfEachForge(t *testing.T) {
	for _, kind := range forgeKinds {
		fx := newFixture(t)
		forge, cloneURL := fx.startForge(kind, "right")
		forge.LimitRate(0, time.Now().Add(time.Hour/2))
		b := &fsm.Build{Status: fsm.Queued, Commit: fsm.Commit{CloneURL: cloneURL, SHA: sha}}
		result := fx.notifier().post(t.Context(), firstTarget(fx.State()), &fsm.Notification{Build: b})
		if result.Fate != fsm.DeliveryFailed || result.Spare < 20*time.Minute || forge.Requests() != 1 {
			t.Errorf("%s: %+v after %d requests", kind, result, forge.Requests())
		}
	}
}

// A fork's commit must stay pending while it awaits approval, and must not pass if it is rejected.
func TestStatusOfUnapprovedFork(t *testing.T) {
	for _, kind := range forgeKinds {
		t.Run(kind, func(t *testing.T) {
			fx := newFixture(t)
			fx.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
			forge, cloneURL := fx.startForge(kind, "right")
			fx.startNotifier()
			c := fsm.Commit{
				Repo: "acme/api", CloneURL: cloneURL, SHA: sha, Ref: "refs/pull/7/head", Event: fsm.EventPullRequest,
				Forge: kind, PullRequest: 7, Fork: true, NeedsApproval: true,
			}
			b := fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
			fx.waitForDelivery()
			fx.must(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: b}, By: "ann"}})
			fx.waitForDelivery()
			got := forge.Statuses(sha)
			if len(got) != 2 || got[0].State != "pending" || !strings.Contains(got[0].Description, "approve") ||
				got[1].State != "error" && got[1].State != "canceled" {
				t.Errorf("statuses = %+v, want a pending one that asks for approval, then an error", got)
			}
		})
	}
}
