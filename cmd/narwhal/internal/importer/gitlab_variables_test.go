package importer

import (
	"os"
	"path/filepath"
	"testing"
)

func TestDotenvOverridesDefaultInOtherVariable(t *testing.T) {
	const file = `variables: {TAG: latest}
build: {stage: build, script: ["echo TAG=built >a.env"], artifacts: {reports: {dotenv: a.env}}}
test: {variables: {IMAGE: "app:$TAG"}, script: [echo $IMAGE]`

	jobs, _ := planGitLab(t, file+"}")
	job := jobs[1]
	job.Env["TAG"] = "built" // as after its first step
	if out, err := runStep(t, job, 1, t.TempDir()); err != nil || out != "app:built\n" {
		t.Errorf("got %q, %v", out, err)
	}

	if result, _, err := convertText(t, nil, gitlabFile, file+", image: $IMAGE}"); err != nil || len(result.Problems) == 0 {
		t.Errorf("an image that depends on the report has no problem; error %v", err)
	}
}

func TestSettingOverridesDefaultThatRuleTests(t *testing.T) {
	for _, rule := range []string{`rules: [if: $DEPLOY == "yes"]`, `only: {variables: [$DEPLOY == "yes"]}`} {
		jobs, _ := planGitLab(t, gitlabJob+rule+"\nvariables: {DEPLOY: 'yes'}")
		if len(jobs) != 2 || jobs[1].Deferred == nil {
			t.Fatalf("%s: the import has decided the rule", rule)
		}

		for setting, want := range map[string]string{"OTHER=no": "DEPLOY=yes\n", "DEPLOY=no": "DEPLOY=no\n"} {
			output := filepath.Join(t.TempDir(), "output")
			if out, err := runStep(t, jobs[0], 0, t.TempDir(), setting, "NARWHAL_OUTPUT="+output); err != nil {
				t.Fatal(out, err)
			}
			if got, err := os.ReadFile(output); err != nil || string(got) != want {
				t.Errorf("%s, %s: got %q, %v", rule, setting, got, err)
			}
		}
	}
}
