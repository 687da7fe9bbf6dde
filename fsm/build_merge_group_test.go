package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestDiscardedMergeGroupIsCanceled(t *testing.T) {
	const queueRef = mergeQueuePrefix + "main/pr-7-abc"
	test := pipeline.Job{Name: "test"}
	for name, c := range map[string]struct {
		event               Event
		repo, ref, dequeued string
		job                 pipeline.Job
		canceled            bool
	}{
		"merge group":        {EventPullRequest, "acme/api", queueRef, "a", test, true},
		"push of its branch": {EventPush, "acme/api", queueRef, "a", test, true},
		"merged":             {EventPullRequest, "acme/api", queueRef, "", test, false},
		"earlier group":      {EventPullRequest, "acme/api", queueRef, "b", test, false},
		"other repository":   {EventPullRequest, "acme/web", queueRef, "a", test, false},
		"ordinary branch":    {EventPush, "acme/api", mainRef, "a", test, false},
		"manual build":       {EventManual, "acme/api", queueRef, "a", test, false},
		"running deployment": {EventPullRequest, "acme/api", queueRef, "a", deploys, false},
	} {
		env := newGrantEnv(t)
		env.must(setProduction(nil))
		b, j := env.plan(request(c.event, c.ref, nil), atHead, c.job)
		env.start(j.ID)

		branch := strings.TrimPrefix(c.ref, branchPrefix)
		env.must(Command{DropSchedules: &DropSchedules{Repo: c.repo, Branch: branch, Dequeued: c.dequeued, By: ByWebhook}})
		if _, j = env.first(b.ID); (j.CanceledBy != "") != c.canceled {
			t.Errorf("%s: the job is canceled by %q", name, j.CanceledBy)
		}
	}
}
