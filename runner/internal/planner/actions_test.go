package planner

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/actions"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// slowHost lists no refs, after a second of virtual time.
type slowHost struct {
	actions.Git
	err     error
	lookups atomic.Int64
}

func (h *slowHost) Heads(context.Context, string) ([]checkout.Head, error) {
	h.lookups.Add(1)
	time.Sleep(time.Second)
	return nil, h.err
}

// noIndex has no stored actions.
type noIndex struct{ actions.Index }

func (noIndex) Find(context.Context, string, []string, string, []string) (fsm.CacheEntry, bool, error) {
	return fsm.CacheEntry{}, false, nil
}

// repeatJob returns n jobs. Each has its number in place of "#".
func repeatJob(n int, job string) string {
	text := "jobs:"
	for i := range n {
		text += "\n  " + strings.ReplaceAll(job, "#", fmt.Sprint(i))
	}
	return text
}

func TestLookupsOfABuildOverlap(t *testing.T) {
	type files = map[string]string
	const uses = "j#: {runs-on: ubuntu-latest, steps: [{uses: acme/tool#@main}]}"
	for name, tt := range map[string]struct {
		files   files
		err     error
		lookups int64
	}{
		"jobs":        {files{ciPath: "on: push\n" + repeatJob(6, uses)}, nil, 6},
		"narwhal.yml": {files{"narwhal.yml": repeatJob(6, "j#: {steps: [{uses: acme/tool#@main}]}")}, nil, 6},
		"calls":       {files{ciPath: "on: push\n" + repeatJob(6, "j#: {uses: acme/r#/.github/workflows/a.yml@main}")}, nil, 6},
		"files and local actions": {files{
			ciPath:                    "on: push\n" + repeatJob(2, uses),
			".github/workflows/b.yml": "on: push\n" + repeatJob(1, "j: {runs-on: ubuntu-latest, steps: [{uses: ./own}]}"),
			"own/action.yml":          "runs: {using: composite, steps: [{uses: acme/inner@main}]}",
		}, nil, 3},
		"skipped jobs": {
			files{ciPath: "on: push\n" + repeatJob(6, strings.Replace(uses, "{", "{if: '# < 2', ", 1))}, nil, 2,
		},
		"outage": {files{ciPath: "on: push\n" + repeatJob(30, uses)}, errors.New("timeout"), 8},
	} {
		synctest.Test(t, func(t *testing.T) {
			host := &slowHost{err: tt.err}
			cfg := Config{
				Checkout: &mergingCheckout{fakeCheckout: fakeCheckout{content: tt.files}}, DefaultImage: "debian",
				Actions: actions.Client{Git: host, Index: noIndex{}, Logf: t.Logf},
			}
			work := &link.Work{Commit: commit(), StateVersion: fsm.StateVersion, Workflow: &jobspec.Assignment{}}

			start := time.Now()
			o := New(cfg, Job{Work: work, Logf: t.Logf}).planCommit(t.Context())
			if got := host.lookups.Load(); got != tt.lookups || time.Since(start) != time.Second {
				t.Errorf("%s: %d lookups took %s, want %d in 1s; %s", name, got, time.Since(start), tt.lookups, o.Message)
			}
		})
	}
}
