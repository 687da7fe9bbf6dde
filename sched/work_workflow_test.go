package sched

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestRuleForTheBuildsOwnRef(t *testing.T) {
	r := newArtifactRun(t)
	r.run(1, 1, fsm.Outcome{Status: fsm.Passed, Commits: []string{"bump"}})
	ruleAfter := func(change func(*fsm.Build, *fsm.Job)) jobspec.RefRule {
		b, _ := r.s.Build(1)
		j, _ := r.s.Job(fsm.JobID{Build: 1, Seq: 2})
		b, j = new(*b), new(*j)
		change(b, j)
		return ownRefRule(r.s, b, j)
	}

	if rule := ruleAfter(func(*fsm.Build, *fsm.Job) {}); rule.Fixed || rule.Guarded {
		t.Errorf("an ordinary job has the rule %+v", rule)
	}
	if rule := ruleAfter(func(b *fsm.Build, _ *fsm.Job) { b.Commit.Bundle = "digest" }); !rule.Fixed {
		t.Errorf("an upload has the rule %+v", rule)
	}

	for name, change := range map[string]func(*fsm.Build, *fsm.Job){
		"deployment": func(_ *fsm.Build, j *fsm.Job) { j.Spec = &pipeline.Job{Environment: "production"} },
		"retry":      func(b *fsm.Build, _ *fsm.Job) { b.RetryOf = 9 },
	} {
		if rule := ruleAfter(change); !rule.Guarded || !slices.Equal(rule.Commits, []string{"bump"}) {
			t.Errorf("a %s has the rule %+v", name, rule)
		}
	}
}
