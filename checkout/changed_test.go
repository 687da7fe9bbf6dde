package checkout

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

func TestChanged(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	first := o.commit("refs/heads/main", files{"a": "1", "docs/read me.md": "1", "old": "same text"})
	second := o.commit("refs/heads/main", files{"a": "2", "docs/read me.md": "1", "new": "same text"}, first)
	third := o.commit("refs/heads/main", files{"a": "2", "docs/read me.md": "1", "new": "same text", "main-only": "1"}, second)
	topic := o.commit("refs/heads/topic", files{"a": "2", "docs/read me.md": "2", "new": "same text"}, second)
	gone := strings.Repeat("ab", 20)

	for _, test := range []struct {
		name, sha, before, ref string
		event                  fsm.Event
		want                   string
		known                  bool
	}{
		{"push", second, first, "refs/heads/main", fsm.EventPush, "a new old", true},
		{"push without changes", second, second, "refs/heads/main", fsm.EventPush, "", true},
		{"pull request uses the merge base", topic, third, "refs/heads/topic", fsm.EventPullRequest, "docs/read me.md", true},
		{"push from another branch's head", topic, third, "refs/heads/topic", fsm.EventPush, "docs/read me.md main-only", true},
		{"first push", second, "", "refs/heads/main", fsm.EventPush, "", false},
		{"force push over a deleted commit", second, gone, "refs/heads/main", fsm.EventPush, "", false},
	} {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			s := open(t)
			c := o.commitAt(test.sha, test.ref)
			c.Before, c.Event = test.before, test.event
			ensure(t, s, c)
			got, known, err := s.Changed(context.Background(), c)
			slices.Sort(got)
			if err != nil || known != test.known || strings.Join(got, " ") != test.want {
				t.Errorf("changed: %q, known %v, %v; want %q, known %v", got, known, err, test.want, test.known)
			}
		})
	}
}

func TestChangedUsesTheMergeBase(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	first := o.commit("refs/heads/main", files{"a": "1"})
	second := o.commit("refs/heads/main", files{"a": "2"}, first)
	o.commit("refs/heads/main", files{"a": "2", "main-only": "1"}, second)
	early := o.commit("refs/pull/1/head", files{"a": "1", "early": "1"}, first)
	head := o.commit("refs/pull/1/head", files{"a": "2", "early": "1", "late": "1"}, early, second)
	o.commit("refs/heads/merged", files{"a": "2", "early": "1", "late": "1"}, second, head)
	o.commit("refs/heads/unrelated", files{"b": "1"})
	s := open(t)
	for _, test := range []struct {
		name, base, before, want string
		known                    bool
	}{
		{"no base commit, as from GitLab", "main", "", "early late", true},
		{"an outdated base commit", "main", first, "early late", true},
		{"the previous head", "main", early, "early late", true},
		{"a deleted base branch", "gone", second, "early late", true},
		{"already merged, with a base commit", "merged", second, "early late", true},
		{"already merged", "merged", "", "", false},
		{"no common history", "unrelated", "", "", false},
	} {
		c := o.commitAt(head, "refs/pull/1/head")
		c.Event, c.Base, c.Before = fsm.EventPullRequest, test.base, test.before
		ensure(t, s, c)
		got, known, err := s.Changed(t.Context(), c)
		if err != nil || known != test.known || strings.Join(got, " ") != test.want {
			t.Errorf("%s: got %q, known %v, %v; want %q, known %v", test.name, got, known, err, test.want, test.known)
		}
	}
}

func TestChangedRejectsInvalidBefore(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	s := open(t)
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, s, c)
	for _, before := range []string{"--output=/tmp/x", "HEAD", c.SHA[:10], c.SHA + "..x"} {
		c.Before = before
		if got, known, err := s.Changed(context.Background(), c); err == nil {
			t.Errorf("before %q: %q, known %v", before, got, known)
		}
	}
}

// A commit can list more paths than fit in memory.
func TestChangedIsBounded(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	o := newOrigin(t)
	first := o.commit("refs/heads/main", files{"a": "1"})
	for _, paths := range []int{maxChanged, maxChanged + 1} {
		many := files{"a": "1"}
		for i := range paths {
			many[fmt.Sprint("many/", i)] = "x"
		}
		s, c := open(t), o.commitAt(o.commit("refs/heads/main", many, first), "refs/heads/main")
		c.Before = first
		ensure(t, s, c)
		got, known, err := s.Changed(t.Context(), c)
		if want := paths <= maxChanged; err != nil || known != want || want && len(got) != paths {
			t.Errorf("%d changed paths: got %d, known %v, %v", paths, len(got), known, err)
		}
	}
}
