package checkout

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

func TestChangedAfterMerge(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	const pull = "refs/pull/1/head"
	first := o.commit("refs/heads/main", files{"a": "1"})
	base := o.commit("refs/heads/main", files{"a": "2"}, first)
	early := o.commit(pull, files{"a": "1", "early": "1"}, first)
	head := o.commit(pull, files{"a": "1", "early": "1", "late": "1"}, early)

	result := files{"a": "2", "early": "1", "late": "1"}
	merged := o.commit("refs/heads/merged", result, base, head)
	squashed := o.commit("refs/heads/squashed", result, base)
	rebased := o.commit("refs/heads/rebased", result, o.commit("refs/heads/rebased", files{"a": "2", "early": "1"}, base))

	for _, depth := range []int{0, 1} {
		s := open(t)
		ctx := WithScope(t.Context(), Scope{Depth: depth})
		for _, test := range []struct{ name, sha, head, before, want string }{
			{"squash", squashed, head, base, "early late"},
			{"squash without a base", squashed, head, "", "early late"},
			{"merge commit", merged, head, merged, "early late"},
			{"rebase", rebased, head, base, "early late"},
			{"fast-forward", head, head, first, "early late"},
			{"fast-forward without a base", head, head, "", ""},
			{"deleted head", squashed, strings.Repeat("ab", 20), base, ""},
		} {
			c := o.commitAt(test.sha, pull)
			c.Event = fsm.EventPullRequest
			c.Before = test.before
			c.Activity = &activity.Activity{Merged: true, Head: test.head}
			if err := s.Ensure(ctx, c); err != nil {
				t.Fatal(err)
			}

			got, known, err := s.Changed(ctx, c)
			if err != nil || known != (test.want != "") || strings.Join(got, " ") != test.want {
				t.Errorf("%s, depth %d: changed %q, known %t, error %v", test.name, depth, got, known, err)
			}
		}
	}
}
