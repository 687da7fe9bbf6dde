package pipeline

import (
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

func TestJobOfAWorkflowIsInheritedIfItCanFollowASkip(t *testing.T) {
	const tolerant = jobspec.Succeeded | jobspec.Skipped
	call := func(runsIf jobspec.States) []jobspec.Call { return []jobspec.Call{{Name: "ci/call", RunsIf: runsIf}} }

	for name, tt := range map[string]struct {
		spec jobspec.Spec
		want bool
	}{
		"plain job":     {jobspec.Spec{RunsIf: jobspec.Succeeded}, false},
		"tolerant job":  {jobspec.Spec{RunsIf: tolerant}, true},
		"plain call":    {jobspec.Spec{RunsIf: tolerant, Calls: call(jobspec.Succeeded)}, false},
		"tolerant call": {jobspec.Spec{RunsIf: jobspec.Succeeded, Calls: call(tolerant)}, true},
	} {
		p := Pipeline{Jobs: []Job{
			{Name: "ci/test", Skip: "if", Workflow: &jobspec.Spec{}},
			{Name: "ci/call/publish", Needs: []string{"ci/test"}, Workflow: &tt.spec},
		}}

		never := func(*Job) bool { return false }
		p.SkipInherited(Pipeline{}, never, never)
		if got := p.Jobs[1].Inherited; got != tt.want {
			t.Errorf("%s: inherited is %t, want %t", name, got, tt.want)
		}
	}
}
