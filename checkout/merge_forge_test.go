package checkout

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const mergeRef = "refs/pull/1/merge"

func TestForgeMerge(t *testing.T) {
	o := newOrigin(t)
	c, base := o.pullRequest(files{"a": "1"}, files{"a": "2"}, files{"a": "1", "b": "1"})
	root, merged := o.git("rev-parse", base+"^"), files{"a": "2", "b": "1"}
	newBase := o.commit("refs/heads/main", files{"a": "3"}, base)
	otherBranch := o.commit("refs/heads/other", files{"a": "2"}, base)
	oldHead := o.commit("refs/pull/2/head", files{"a": "1", "b": "0"}, root)

	s, ctx := open(t), WithScope(t.Context(), Scope{Depth: 1})
	errFetch := s.EnsureFor(ctx, c, 1)
	own, err := s.Merge(ctx, c, 1)
	if errFetch != nil || err != nil {
		t.Fatal(errFetch, err)
	}
	if got, err := s.ForgeMerge(ctx, c, own, root); got.SHA != "" || err != nil {
		t.Errorf("without a merge ref: got %+v, %v", got, err)
	}

	for _, tt := range []struct {
		name       string
		files      files
		parents    []string
		oldestBase string
		want       bool
	}{
		{"current", files{"a": "3", "b": "1"}, []string{newBase, c.SHA}, "", true},
		{"old head", files{"a": "3", "b": "0"}, []string{newBase, oldHead}, root, false},
		{"old base", merged, []string{base, c.SHA}, root, true},
		{"old base is not allowed", merged, []string{base, c.SHA}, "", false},
		{"base is older than the event", merged, []string{base, c.SHA}, newBase, false},
		{"another base branch", merged, []string{otherBranch, c.SHA}, root, false},
		{"one parent", merged, []string{c.SHA}, root, false},
		{"other files", files{"a": "3", "b": "replaced"}, []string{newBase, c.SHA}, "", false},
	} {
		var want fsm.Merge
		if sha := o.commit(mergeRef, tt.files, tt.parents...); tt.want {
			want = fsm.Merge{Base: tt.parents[0], SHA: sha, Published: true}
		}

		got, err := s.ForgeMerge(ctx, c, own, tt.oldestBase)
		if got != want || (err != nil) != (tt.name == "other files") {
			t.Errorf("%s: got %+v, %v; want %+v", tt.name, got, err, want)
		}
	}
}

// All jobs of a build get the commit of its plan, although the forge has moved the ref.
func TestForgeMergeOnAnotherNode(t *testing.T) {
	o := newOrigin(t)
	c, base := o.pullRequest(files{"a": "1"}, files{"a": "2"}, files{"a": "1", "b": "1"})
	c.CloneURL = serve(t, filepath.Dir(o.dir), nil).URL + "/api.git"
	c.Forge = "github"
	sha := o.commit(mergeRef, files{"a": "2", "b": "1"}, base, c.SHA)

	planner := open(t)
	merge, err := planMerge(t, planner, c, 1)
	if err == nil {
		merge, err = planner.ForgeMerge(t.Context(), c, merge, "")
	}
	if merge.SHA != sha || err != nil {
		t.Fatalf("got %+v, %v; want %s", merge, err, sha)
	}

	o.commit(mergeRef, files{"a": "3", "b": "1"}, o.commit("refs/heads/main", files{"a": "3"}, base), c.SHA)
	other := open(t)
	if err := other.EnsureMerge(WithScope(t.Context(), Scope{Depth: 2}), c, merge); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	if err := other.Checkout(t.Context(), withSHA(c, sha), pipeline.Clone{Depth: 2}, dir); err != nil {
		t.Fatal(err)
	}
	if got := gitIn(t, dir, nil, "rev-parse", "HEAD", "HEAD^1", "HEAD^2"); got != sha+"\n"+base+"\n"+c.SHA {
		t.Errorf("HEAD and its parents are %s", got)
	}

	merge.SHA = strings.Repeat("a", 40)
	if err := other.EnsureMerge(t.Context(), c, merge); !isPermanent(err) || !strings.Contains(err.Error(), "retry the whole build") {
		t.Errorf("a commit that the forge has deleted: got %v", err)
	}
}
