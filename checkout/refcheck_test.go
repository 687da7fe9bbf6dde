package checkout

import (
	"errors"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestRefHead(t *testing.T) {
	o := newOrigin(t)
	first := o.commit("refs/heads/main", files{"a": "1"})
	second := o.commit("refs/heads/x/refs/heads/main", files{"a": "2"}, first) // git's pattern matches it too
	o.git("-c", "user.name=A", "-c", "user.email=a@b", "tag", "-a", "-m", "m", "v1", second)
	o.git("update-ref", "refs/pull/1/head", second)
	s, withoutMirror := open(t), open(t)
	if err := s.EnsureFor(t.Context(), o.commitAt(first, "refs/heads/main"), 1); err != nil {
		t.Fatal(err)
	}
	for ref, want := range map[string]string{
		"refs/heads/main": first, "refs/tags/v1": second, "refs/pull/1/head": second, "refs/heads/deleted": "",
	} {
		for _, mirrors := range []*Mirrors{s, withoutMirror} {
			if got, err := mirrors.RefHead(t.Context(), o.commitAt(first, ref), 1); err != nil || got != want {
				t.Errorf("%s: got %q, %v; want %q", ref, got, err, want)
			}
		}
	}
	o.git("update-ref", "refs/heads/main", second)
	if err := s.EnsureFor(t.Context(), o.commitAt(first, "refs/heads/main"), 2); err != nil {
		t.Fatal(err)
	}
	if got, err := s.RefHead(t.Context(), o.commitAt(first, "refs/heads/main"), 2); err != nil || got != second {
		t.Errorf("a later build sees %q, %v; want %q", got, err, second)
	}
	missing := o.commitAt(first, "refs/heads/main")
	missing.CloneURL += "-missing"
	if _, err := s.RefHead(t.Context(), missing, 3); !errors.Is(err, ErrNotFound) {
		t.Errorf("a repository that does not exist: got %v, want ErrNotFound", err)
	}
}

func TestIsAncestorFetchesTheHead(t *testing.T) {
	o := newOrigin(t)
	base := o.commit("refs/heads/main", files{"a": "1"})
	feature := o.commit("refs/heads/feature", files{"a": "2"}, base)
	s := open(t)
	ensure(t, s, o.commitAt(feature, "refs/heads/main"))
	head := o.commit("refs/heads/main", files{"a": "3"}, base)
	for sha, want := range map[string]bool{base: true, feature: false, head: true} {
		if got, err := s.IsAncestor(t.Context(), o.commitAt(sha, "refs/heads/main"), head); err != nil || got != want {
			t.Errorf("%s: got %v, %v; want %v", sha, got, err, want)
		}
	}
}

func TestMessageIncludesTheBody(t *testing.T) {
	o := newOrigin(t)
	base := o.commit("refs/heads/main", files{"a": "1"})
	sha := o.git("commit-tree", "-p", base, "-m", "release", "-m", "[skip ci]", base+"^{tree}")
	o.git("update-ref", "refs/heads/main", sha)
	s, c := open(t), o.commitAt(sha, "refs/heads/main")
	ensure(t, s, c)
	if got, err := s.Message(t.Context(), c); err != nil || got != "release\n\n[skip ci]\n" {
		t.Errorf("got %q, %v", got, err)
	}
}

func TestVerifyPullRequest(t *testing.T) {
	o := newOrigin(t)
	main := o.commit("refs/heads/main", files{"a": "1"})
	own := o.commit("refs/heads/topic", files{"a": "2"}, main)
	o.git("update-ref", "refs/pull/1/head", own)
	o.git("update-ref", "refs/pull/2/head", main)
	foreign := o.commit("refs/pull/4/head", files{"a": "3"}, main)
	s := open(t)
	for ref, want := range map[string]struct {
		sha    string
		result fsm.Verification
	}{
		"refs/pull/1/head": {own, fsm.Verified},
		"refs/pull/2/head": {own, fsm.OnBranch}, // the forge has not updated the ref yet
		"refs/pull/3/head": {own, fsm.OnBranch}, // the forge does not publish it
		"refs/pull/4/head": {foreign, fsm.NotOnRef},
		"refs/heads/main":  {foreign, fsm.NotOnRef},
	} {
		c := o.commitAt(want.sha, ref)
		c.Event = fsm.EventPullRequest
		ensure(t, s, c)
		head, err := s.RefHead(t.Context(), c, 1)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := s.Verify(t.Context(), c, head, 1); got != want.result || err != nil {
			t.Errorf("%s: got %s, %v; want %s", ref, got, err, want.result)
		}
	}
}

func TestRefHeadAfterServerLagged(t *testing.T) {
	o, s := newHTTPOrigin(t), open(t)
	const ref = "refs/heads/lagging"
	previous := o.commit(ref, files{"a": "1"})
	runJob(t, s, o.at(previous, ref), 1, Scope{Depth: 1}) // lists the refs for this build

	pushed := o.at(o.commit(ref, files{"a": "2"}, previous), ref)
	pushed.Previous = previous
	if got, err := s.RefHead(startPlan(t, s, pushed, 1), pushed, 1); err != nil || got != pushed.SHA {
		t.Errorf("got %q, %v; want the pushed commit", got, err)
	}
}
