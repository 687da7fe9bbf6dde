package planner

import (
	"context"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// fakeForge is a Checkout whose forge has the same files as git. Its git fails the test if it is used before the fetch.
type fakeForge struct {
	fakeRemote
	t                 *testing.T
	closed            bool  // OpenAtForge returns no files
	readErr           error // of the forge
	identityErr       error
	fetched, needsGit bool
}

func (f *fakeForge) OpenAtForge(ctx context.Context, w *link.Work) (pipeline.Tree, string) {
	switch {
	case f.closed:
		return nil, ""
	case f.readErr != nil:
		return failingTree{err: f.readErr}, f.message
	}
	return CommitTree(ctx, f.fakeCheckout, w.Commit), f.message
}

type failingTree struct {
	pipeline.Tree
	err error
}

func (t failingTree) ReadFile(string) ([]byte, error) { return nil, t.err }

func (f *fakeForge) PlanDone(_ *link.Work, needsGit bool) { f.needsGit = needsGit }

func (f *fakeForge) CheckIdentity(context.Context, string, string, string) error {
	return f.identityErr
}

func (f *fakeForge) use(method string) {
	if !f.fetched {
		f.t.Errorf("%s was called before the fetch", method)
	}
}

func (f *fakeForge) ReadFile(ctx context.Context, c fsm.Commit, path string) ([]byte, error) {
	f.use("ReadFile")
	return f.fakeCheckout.ReadFile(ctx, c, path)
}

func (f *fakeForge) Changed(context.Context, fsm.Commit) ([]string, bool, error) {
	f.use("Changed")
	return []string{"README"}, true, nil
}

func (f *fakeForge) Describe(ctx context.Context, c fsm.Commit) (message, author string, err error) {
	f.use("Describe")
	return f.fakeCheckout.Describe(ctx, c)
}

func (f *fakeForge) History(context.Context, fsm.Commit) (*fsm.CommitHistory, error) {
	f.use("History")
	return &fsm.CommitHistory{}, nil
}

func (*fakeForge) IsAncestor(context.Context, fsm.Commit, string) (bool, error) { return false, nil }

func TestPlanAtForgeEqualsPlanWithGit(t *testing.T) {
	const skip, steps = "clone: {skip: true}\n", "steps: [{command: make}]"
	down := errors.New("connection refused")
	for name, test := range map[string]struct {
		file              string
		change            func(*fakeForge, *link.Work)
		status            fsm.Status
		fetched, needsGit bool
	}{
		"no checkout":  {skip + steps, nil, fsm.Passed, false, false},
		"checkout":     {steps, nil, fsm.Passed, false, true},
		"invalid file": {"steps: 1", nil, fsm.Errored, false, true},
		"path filter":  {skip + "jobs: {a: {when: {path: [src/**]}, " + steps + "}}", nil, fsm.Passed, true, true},
		"deployment":   {skip + "jobs: {a: {environment: live, " + steps + "}}", nil, fsm.Passed, true, true},
		"reused files": {skip + "jobs: {a: {reuse: {paths: [src/**]}, " + steps + "}}", nil, fsm.Passed, false, true},
		"skip marker": {
			skip + steps, func(f *fakeForge, _ *link.Work) { f.message = "a\n\n[skip ci]" }, fsm.Passed, false, false,
		},
		"no message":  {skip + steps, func(_ *fakeForge, w *link.Work) { w.Commit.Message = "" }, fsm.Passed, true, true},
		"forge fails": {skip + steps, func(f *fakeForge, _ *link.Work) { f.readErr = down }, fsm.Passed, true, true},
		"replaced repository": {skip + steps, func(f *fakeForge, w *link.Work) {
			f.identityErr, w.Commit.RepoUnconfirmed = down, true
		}, fsm.Errored, false, true},
	} {
		plan := func(closed bool) (*fakeForge, fsm.Outcome) {
			git := &fakeForge{t: t, closed: closed}
			git.fakeCheckout, git.head = &fakeCheckout{content: map[string]string{"narwhal.yml": test.file}}, commit().SHA
			git.contains = true
			work := &link.Work{
				Commit: commit(), CheckRef: true, VerifyRef: true, Environments: true, StateVersion: fsm.StateVersion,
				Deployed: map[string]string{"live": strings.Repeat("b", 40)},
			}
			work.Commit.Message = "subject"
			if test.change != nil {
				test.change(git, work)
			}
			return git, New(Config{Checkout: git}, Job{Work: work, Logf: t.Logf}).Run(t.Context(), func() error {
				git.fetched = true
				return nil
			})
		}
		git, got := plan(false)
		if got.Status != test.status || git.fetched != test.fetched || git.needsGit != test.needsGit {
			t.Errorf("%s: %s %q, fetched %v, needs git %v", name, got.Status, got.Message, git.fetched, git.needsGit)
		}
		if _, want := plan(true); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got\n%+v\nwant\n%+v", name, got, want)
		}
	}
}
