package notice

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

func TestDescriptionIsAccepted(t *testing.T) {
	for message, want := range map[string]string{
		"👩\u200d🔬\ufe0f tests: \"make 测试\" exited with code 1": `tests: "make 测试" exited with code 1`,
		"test: \"printf 'a\x00\x1b'\n\tfalse\u202e\" failed":   `test: "printf 'a' false" failed`,
		"🧪":                       "build 1: errored",
		strings.Repeat("🧪x", 200): strings.Repeat("x", maxDescription-1) + "…",
	} {
		for _, kind := range forgeKinds {
			fx := newFixture(t)
			forge, cloneURL := fx.startForge(kind, "right")
			b := &fsm.Build{ID: 1, Status: fsm.Errored, Message: message, Commit: fsm.Commit{CloneURL: cloneURL, SHA: sha}}
			result := fx.notifier().post(t.Context(), firstTarget(fx.State()), &fsm.Notification{Build: b})
			if got := forge.Statuses(sha); len(got) != 1 || got[0].Description != want {
				t.Errorf("%s, %q: result %+v, statuses %+v, want %q", kind, message, result, got, want)
			}
		}
	}
}

// GitLab keeps a status for each ref. If one ref's notification replaced another's, that ref would keep its old
// status forever.
func TestGitLabGetsAStatusForEachRef(t *testing.T) {
	fx := newFixture(t)
	forge, cloneURL := fx.startForge("gitlab", "right")
	for _, branch := range []string{"main", "release"} {
		c := fsm.Commit{Repo: "acme/api", CloneURL: cloneURL, SHA: sha, Ref: "refs/heads/" + branch, Event: fsm.EventPush}
		fx.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
	}
	fx.startNotifier()
	fx.waitForDelivery()
	var refs []string
	for _, s := range forge.Statuses(sha) {
		refs = append(refs, s.Ref)
	}
	if slices.Sort(refs); !slices.Equal(refs, []string{"main", "release"}) {
		t.Errorf("statuses for %q", refs)
	}
}

func TestSamePathOnTwoForges(t *testing.T) {
	fx := newFixture(t)
	github, first := fx.startForge("github", "right")
	gitlab, second := fx.startForge("gitlab", "right")
	fx.push(first, sha)
	fx.push(second, sha)
	fx.startNotifier()
	fx.waitForDelivery()
	for link, got := range map[string][]forgetest.Status{"/builds/1": github.Statuses(sha), "/builds/2": gitlab.Statuses(sha)} {
		if len(got) != 1 || !strings.HasSuffix(got[0].TargetURL, link) {
			t.Errorf("statuses %+v, want one that links to %s", got, link)
		}
	}
}
