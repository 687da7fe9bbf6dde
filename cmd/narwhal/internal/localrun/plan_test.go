package localrun

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestSelectJobsOfACall(t *testing.T) {
	called := func(call jobspec.Call, key string) pipeline.Job {
		return pipeline.Job{Name: call.Name + "/a", Pipeline: "ci", Workflow: &jobspec.Spec{Key: key, Calls: []jobspec.Call{call}}}
	}
	jobs := []pipeline.Job{
		called(jobspec.Call{Name: "ci/test (1)", Of: "ci/test"}, "test/a"),
		called(jobspec.Call{Name: "ci/test (2)", Of: "ci/test"}, "test/a"),
		called(jobspec.Call{Name: "ci/tests"}, "tests/a"),
	}
	for name, want := range map[string]string{
		"test": "ci/test (1)/a,ci/test (2)/a", "ci/test": "ci/test (1)/a,ci/test (2)/a",
		"ci/test (2)": "ci/test (2)/a", "ci/tests": "ci/tests/a",
	} {
		selected, err := selectJobs(jobs, name)
		if got := strings.Join(slices.Sorted(maps.Keys(selected)), ","); got != want {
			t.Errorf("%s: got %q, %v; want %q", name, got, err, want)
		}
	}
}
