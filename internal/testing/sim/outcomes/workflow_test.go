package outcomes

import (
	"flag"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var workflowHistories = flag.Uint64("workflows", 200, "number of histories that TestWorkflowHistories checks")

// TestWorkflowHistories compares narwhal with GitHub's rules on the saved workflows and on generated ones.
func TestWorkflowHistories(t *testing.T) {
	paths, err := filepath.Glob("testdata/workflows/*.yml")
	if err != nil || len(paths) == 0 {
		t.Errorf("no scenarios: %v", err)
	}
	for _, path := range paths {
		if err := checkWorkflows(t.Context(), readScenario[workflowScenario](t, path), nil); err != nil {
			t.Errorf("%s: %v", path, err)
		}
	}
	var (
		wg     sync.WaitGroup
		next   atomic.Uint64
		failed atomic.Int64
	)
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for n := next.Add(1); n <= *workflowHistories && failed.Load() < *failures; n = next.Add(1) {
				seed := *first + n - 1
				if s, err := exploreWorkflows(t.Context(), seed, nil); err != nil {
					failed.Add(1)
					s = shrinkWorkflows(t.Context(), s)
					t.Errorf("seed %d: %v\nto keep this scenario as a test, save it in testdata/workflows/:\n%s",
						seed, checkWorkflows(t.Context(), s, nil), encodeScenario(s))
				}
			}
		})
	}
	wg.Wait()
}

// TestWorkflowModelFindsPlantedBugs shows that the generator and the comparison reach each rule.
func TestWorkflowModelFindsPlantedBugs(t *testing.T) {
	for name, bug := range map[string]plantedBug{
		"a skipped ancestor counts as a success": func(j *pipeline.Job, _ fsm.Commit) {
			if j.Workflow.RunsIf == jobspec.Succeeded {
				j.Workflow.RunsIf |= jobspec.Skipped
			}
		},
		"no job runs after a cancel":   func(j *pipeline.Job, _ fsm.Commit) { j.Workflow.RunsIf &^= jobspec.Canceled },
		"continue-on-error is ignored": func(j *pipeline.Job, _ fsm.Commit) { j.AllowFailure = false },
		"fail-fast is ignored":         func(j *pipeline.Job, _ fsm.Commit) { j.FailFast = false },
		"max-parallel is ignored":      func(j *pipeline.Job, _ fsm.Commit) { j.Workflow.MaxParallel = 0 },
		"groups are ignored":           func(j *pipeline.Job, _ fsm.Commit) { j.Workflow.Groups = nil },
		"a job runs without a result that it needs": func(j *pipeline.Job, _ fsm.Commit) {
			j.Workflow.RunsRegardless = true
		},
		"a called job gets all secrets": func(j *pipeline.Job, _ fsm.Commit) {
			j.Workflow.AllSecrets = j.Workflow.AllSecrets || len(j.Workflow.Calls) > 0
		},
		"a call's condition is ignored": func(j *pipeline.Job, _ fsm.Commit) {
			for i := range j.Workflow.Calls {
				j.Workflow.Calls[i].RunsIf = jobspec.AllStates
			}
		},
		"a merge group has its own groups": separateGroups(func(c fsm.Commit) bool { return c.InMergeQueue() }),
		"a schedule has its own groups":    separateGroups(func(c fsm.Commit) bool { return c.Cron != "" }),
		"a dispatch has its own groups": separateGroups(func(c fsm.Commit) bool {
			return c.Event == fsm.EventManual && c.Workflow != ""
		}),
	} {
		var err error
		for seed := uint64(1); err == nil && seed <= 250; seed++ {
			_, err = exploreWorkflows(t.Context(), seed, bug)
		}
		if err == nil || !strings.HasPrefix(err.Error(), "the outcomes differ") {
			t.Errorf("%s: got %v, want a difference", name, err)
		}
	}
}

// separateGroups returns a bug with which the matching builds share no concurrency group with the others.
func separateGroups(matches func(fsm.Commit) bool) plantedBug {
	return func(j *pipeline.Job, c fsm.Commit) {
		if !matches(c) {
			return
		}
		j.Workflow.Groups = slices.Clone(j.Workflow.Groups) // jobs can share the slice
		for i := range j.Workflow.Groups {
			j.Workflow.Groups[i].Name += "-separate"
		}
	}
}
