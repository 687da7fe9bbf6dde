package plan

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestMatrixRunsAgainAfterARepeatedDeployment(t *testing.T) {
	for _, condition := range []string{"success()", "failure()", "always()"} {
		in := push(files{"ci.yml": file("{push: {paths: [src/**]}}", "deploy: {environment: production, RUNS}",
			"after: {needs: deploy, if: "+condition+", strategy: {matrix: {region: [eu, us]}}, RUNS}")})
		in.Changed = func() ([]string, bool, error) { return []string{"README.md"}, true, nil }
		in.Work.Pending = map[string]pipeline.Changes{
			"ci/deploy": {Paths: []string{"src/a.go"}, Rerun: true}, "ci/after (eu)": {}, "ci/after (us)": {},
		}

		jobs := runnable(t, in)
		for _, j := range jobs {
			if j.Skip != "" {
				t.Errorf("%s: %s is skipped: %s", condition, j.Name, j.Skip)
			}
		}
		if len(jobs) != 3 {
			t.Errorf("%s: the plan has %d jobs, want 3", condition, len(jobs))
		}
	}
}
