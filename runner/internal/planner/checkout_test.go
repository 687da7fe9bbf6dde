package planner

import (
	"context"
	"io/fs"
	"strings"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
)

// The planner finds these interfaces by type assertion. If a signature changed, it would silently skip the feature, such
// as the verification of a commit.
var (
	_ defaultRefReader = (*checkout.Mirrors)(nil)
	_ forgeMerger      = (*checkout.Mirrors)(nil)
	_ historyReader    = (*checkout.Mirrors)(nil)
	_ includeReader    = (*checkout.Mirrors)(nil)
	_ merger           = (*checkout.Mirrors)(nil)
	_ objectReader     = (*checkout.Mirrors)(nil)
	_ prefetcher       = (*checkout.Mirrors)(nil)
	_ refInspector     = (*checkout.Mirrors)(nil)
)

// fakeCheckout has the same files in every commit.
type fakeCheckout struct {
	content  map[string]string
	fetchErr error
}

func (f *fakeCheckout) ReadFile(_ context.Context, _ fsm.Commit, path string) ([]byte, error) {
	data, ok := f.content[path]
	if !ok {
		return nil, fs.ErrNotExist
	}
	return []byte(data), nil
}

func (*fakeCheckout) Changed(context.Context, fsm.Commit) ([]string, bool, error) {
	return nil, false, nil
}

func (*fakeCheckout) Describe(context.Context, fsm.Commit) (message, author string, err error) {
	return "subject", "author", nil
}

func commit() fsm.Commit {
	return fsm.Commit{Repo: "acme/api", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush}
}
