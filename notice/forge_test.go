package notice

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"unicode/utf8"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var kinds = []string{"github", "gitlab", "gitea"}

// TestStatus checks the statuses that each type of forge receives against its documented API.
func TestStatus(t *testing.T) {
	states := map[string][3]string{"github": {"pending", "pending", "error"},
		"gitlab": {"pending", "running", "failed"}, "gitea": {"pending", "pending", "error"}}
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			f, clone := w.startForge(kind, "right")
			w.startNotifier()
			b := w.push(clone, sha)
			w.waitForDelivery()
			w.run(b)
			w.waitForDelivery()
			w.finish(b, broken)
			w.waitForDelivery()
			got := f.Statuses(sha)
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
				kind); fmt.Sprint(w.posted) != want {
				t.Errorf("Posted calls = %s, want %s", w.posted, want)
			}
			if last := got[2].Description; !strings.Contains(last, `unknown key "step"`) || utf8.RuneCountInString(last) != maxDescription {
				t.Errorf("last description = %q", last)
			}
		})
	}
}

// TestManualJobDoesNotBlockStatus checks that a commit's status is "success" while a manual job awaits approval, so
// that merging is not blocked, and also after the job is rejected.
func TestManualJobDoesNotBlockStatus(t *testing.T) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			f, clone := w.startForge(kind, "right")
			w.startNotifier()
			b := w.push(clone, sha)
			w.run(b)
			w.finish(b, fsm.Outcome{Status: fsm.Passed,
				Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", When: pipeline.When{Manual: true}}}}})
			w.waitForDelivery()
			w.must(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: b, Seq: 1}, By: "somebody"}})
			w.waitForDelivery()
			got := f.Statuses(sha)
			for i, want := range []string{"the remaining jobs need approval", "jobs that needed approval did not run"} {
				if at := len(got) - 2 + i; at < 0 || got[at].State != "success" || got[at].Description != "build 1 passed: "+want {
					t.Errorf("statuses = %+v", got)
				}
			}
		})
	}
}

// TestForgeRecovers changes the leader while the forge is down. The forge may miss intermediate statuses, but must
// get the final one.
func TestForgeRecovers(t *testing.T) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			f, clone := w.startForge(kind, "right")
			f.Override(failing(http.StatusBadGateway))
			end := w.startNotifier()
			b := w.push(clone, sha)
			w.waitFor("a request fails", func(s *fsm.State) bool { return firstTarget(s).Fails > 0 })
			end()
			w.run(b)
			w.startNotifier()
			w.finish(b, broken)
			f.Override(nil)
			w.waitForDelivery()
			if got := f.Statuses(sha); len(got) == 0 || !strings.Contains(got[len(got)-1].Description, "unknown key") {
				t.Errorf("statuses = %+v", got)
			}
			if l := firstTarget(w.State()); l.Fails != 0 || l.Last.Fate != fsm.Delivered {
				t.Errorf("target = %+v, last result %+v", l, l.Last)
			}
		})
	}
}

func firstTarget(s *fsm.State) *fsm.NotificationTarget {
	for l := range s.NotificationTargets() {
		return l
	}
	return nil
}

// TestWrongToken checks that a rejected status is recorded and not retried until the token is replaced.
func TestWrongToken(t *testing.T) {
	for _, kind := range kinds {
		t.Run(kind, func(t *testing.T) {
			w := newWorld(t)
			f, clone := w.startForge(kind, "wrong")
			w.startNotifier()
			b := w.push(clone, sha)
			w.run(b)
			w.finish(b, broken)
			w.waitFor("the final status is rejected", func(s *fsm.State) bool {
				for n := range s.Notifications(firstTarget(s).Name) {
					return n.Refused && n.Build.Status.Terminal()
				}
				return false
			})
			l := firstTarget(w.State())
			if l.Last.Fate != fsm.Rejected || l.Last.Code != http.StatusUnauthorized ||
				!strings.Contains(l.Last.Text, "Bad credentials") {
				t.Errorf("last result = %+v", l.Last)
			}
			requests := f.Requests()
			updated := *l
			w.setTarget(updated, "right")
			w.waitForDelivery()
			if got := f.Statuses(sha); len(got) != 1 || requests > 3 {
				t.Errorf("after %d rejections: statuses = %+v", requests, got)
			}
		})
	}
}

// TestGitLabDuplicateStatus sends GitLab the same status twice, as can happen after a leader failure.
func TestGitLabDuplicateStatus(t *testing.T) {
	w := newWorld(t)
	f, clone := w.startForge("gitlab", "right")
	b := w.push(clone, sha)
	p, l := w.notifier(), firstTarget(w.State())
	for n := range w.State().Notifications(l.Name) {
		for range 2 {
			if a := p.post(t.Context(), l, n); a.Fate != fsm.Delivered {
				t.Errorf("result = %+v", a)
			}
		}
	}
	if got := f.Statuses(sha); len(got) != 1 || f.Requests() != 2 {
		t.Errorf("build %d: statuses = %+v after %d requests", b, got, f.Requests())
	}
}

// TestTokenIsNotSentElsewhere checks that neither a redirect nor a changed target URL sends the token to another
// host.
func TestTokenIsNotSentElsewhere(t *testing.T) {
	var elsewhere atomic.Int32
	otherHost := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { elsewhere.Add(1) }))
	defer otherHost.Close()
	w := newWorld(t)
	f, clone := w.startForge("github", "right")
	f.Override(failing(http.StatusTemporaryRedirect, "Location", otherHost.URL))
	w.push(clone, sha)
	p, l := w.notifier(), firstTarget(w.State())
	changed := *l
	changed.URL = otherHost.URL
	for n := range w.State().Notifications(l.Name) {
		for _, to := range []*fsm.NotificationTarget{l, &changed} {
			if a := p.post(t.Context(), to, n); a.Fate != fsm.Rejected || strings.Contains(a.Text, "right") {
				t.Errorf("%s: result = %+v", to.URL, a)
			}
		}
	}
	if elsewhere.Load() != 0 || f.Requests() != 1 {
		t.Errorf("the other host got %d requests and the forge %d, want 0 and 1", elsewhere.Load(), f.Requests())
	}
}

func TestStatusURL(t *testing.T) {
	for _, test := range []struct{ kind, api, clone, want string }{
		{"github", "https://api.github.com", "https://github.com/Acme/api.git", "https://api.github.com/repos/Acme/api/statuses/abc"},
		{"github", "https://api.github.com", "ssh://git@github.com/acme/api", "https://api.github.com/repos/acme/api/statuses/abc"},
		{"gitea", "https://git.example.com/api/v1", "https://git.example.com/acme/api.git",
			"https://git.example.com/api/v1/repos/acme/api/statuses/abc"},
		{"gitea", "https://example.com/git/api/v1", "https://example.com/git/acme/api.git",
			"https://example.com/git/api/v1/repos/acme/api/statuses/abc"},
		{"gitlab", "https://example.com/lab/api/v4", "https://example.com/lab/a/b/c.git",
			"https://example.com/lab/api/v4/projects/a%2Fb%2Fc/statuses/abc"},
		{"gitlab", "https://gitlab.com/api/v4", "https://gitlab.com/", ""},
	} {
		got, err := statusURL(&fsm.NotificationTarget{Kind: fsm.TargetKind(test.kind), URL: test.api},
			fsm.Commit{CloneURL: test.clone, SHA: "abc"})
		if got != test.want || (err != nil) != (test.want == "") {
			t.Errorf("%s %s: %s, %v; want %s", test.kind, test.clone, got, err, test.want)
		}
	}
}
