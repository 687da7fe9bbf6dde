package planner

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/payload"
	"github.com/codepr/narwhal/link"
)

// publishingForge has a merge commit from a certain time.
type publishingForge struct {
	mergingCheckout
	at      time.Time
	oldBase bool // the base branch has moved since the merge
	err     error
}

func (f *publishingForge) ForgeMerge(_ context.Context, _ fsm.Commit, own fsm.Merge, oldestBase string) (fsm.Merge, error) {
	if f.err != nil || time.Now().Before(f.at) || f.oldBase && oldestBase == "" {
		return fsm.Merge{}, f.err
	}
	own.Published = true
	return own, nil
}

func TestPlanPrefersTheMergeOfTheForge(t *testing.T) {
	const merging, merged = `{"pull_request": {"mergeable": null}}`, `{"pull_request": {"mergeable": true}}`
	retry := func(w *link.Work) { w.Workflow.Run.Attempt = 2 }
	workflowsOff := func(w *link.Work) { w.Workflow.Off = true }

	for name, tt := range map[string]struct {
		forge    publishingForge
		delay    time.Duration
		webhook  string
		pipeline bool
		change   func(*link.Work)

		published bool
		maxWait   time.Duration
	}{
		"at once":                 {webhook: merging, published: true},
		"after the webhook":       {delay: 3 * time.Second, webhook: merging, published: true, maxWait: 4 * time.Second},
		"never":                   {delay: time.Hour, webhook: merging, maxWait: 11 * time.Second},
		"not announced":           {delay: time.Second, webhook: merged},
		"no webhook":              {delay: time.Second},
		"no wait for a retry":     {delay: time.Second, webhook: merging, change: retry},
		"no wait for clone.merge": {delay: time.Second, webhook: merging, pipeline: true, change: workflowsOff},
		"clone.merge":             {pipeline: true, change: workflowsOff, published: true},
		"old base":                {forge: publishingForge{oldBase: true}, published: true},
		"old base in a retry":     {forge: publishingForge{oldBase: true}, change: retry},
		"old base, clone.merge":   {forge: publishingForge{oldBase: true}, pipeline: true},
		"error":                   {forge: publishingForge{err: errors.New("down")}, webhook: merging},
		"old nodes":               {change: func(w *link.Work) { w.StateVersion = stateversion.Outcomes }},
		"old workers":             {change: func(w *link.Work) { w.Workflow.OldWorkers = true }},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				work := link.Work{
					Kind: fsm.KindPlan, Commit: commit(), Workflow: &jobspec.Assignment{}, StateVersion: fsm.StateVersion,
				}
				work.Commit.Event = fsm.EventPullRequest
				work.Commit.Base = "main"
				work.Commit.Before = "base"
				if tt.webhook != "" {
					work.Commit.Payload = payload.Pack([]byte(tt.webhook))
				}
				if tt.change != nil {
					tt.change(&work)
				}

				start, forge := time.Now(), &tt.forge
				forge.at = start.Add(tt.delay)
				forge.content = map[string]string{ciPath: workflowWith("pull_request", "a")}
				if tt.pipeline {
					forge.content["narwhal.yml"] = "clone: {merge: true}\n" + ownPipeline
				}
				forge.merged = forge.content

				o := New(Config{Checkout: forge}, Job{Work: &work, Build: 1, Logf: t.Logf}).Run(t.Context(), func() error { return nil })
				if o.Status != fsm.Passed || o.Merge.SHA == "" || o.Merge.Published != tt.published || time.Since(start) > tt.maxWait {
					t.Errorf("got %s %q with %+v after %s", o.Status, o.Message, o.Merge, time.Since(start))
				}
			})
		})
	}
}
