package checkout

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestHistoryIsTheSameAfterAShallowFetch(t *testing.T) {
	o := newOrigin(t)
	var stream strings.Builder
	for i := range fsm.MaxAncestors + 10 {
		fmt.Fprintf(&stream, "commit refs/heads/main\nauthor Ann <ann@example.org> 1700000000 +0000\n"+
			"committer Bob <bob@example.org> 1700000000 +0000\ndata <<END\nchange %d\n\nbody\nEND\n", i)
	}
	gitIn(t, o.dir, strings.NewReader(stream.String()), "fast-import", "--quiet")
	all := strings.Fields(o.git("rev-list", "refs/heads/main"))
	for _, depth := range []int{0, 1} {
		s, ctx := open(t), WithScope(t.Context(), Scope{Depth: depth})
		for _, commits := range [][]string{all, all[len(all)-3:]} {
			c := o.commitAt(commits[0], "refs/heads/main")
			if err := s.Ensure(ctx, c); err != nil {
				t.Fatal(err)
			}
			h, err := s.History(ctx, c)
			if err != nil {
				t.Fatal(err)
			}
			first := fsm.LoggedCommit{SHA: c.SHA, Message: fmt.Sprint("change ", len(commits)-1), Author: "Ann"}
			if !bytes.Equal(h.Ancestors, fsm.NewCommitHistory(commits[1:]).Ancestors) {
				t.Errorf("depth %d, %d commits: wrong ancestors", depth, len(commits))
			}
			if len(h.Log) != min(len(commits), fsm.MaxLoggedCommits) || h.Log[0] != first ||
				!slices.Equal(h.Emails, []string{"ann@example.org", "bob@example.org"}) {
				t.Errorf("depth %d, %d commits: log %v, emails %v", depth, len(commits), h.Log, h.Emails)
			}
		}
	}
}
