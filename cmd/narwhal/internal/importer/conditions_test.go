package importer

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func sampleBuilds() []pipeline.Facts {
	return []pipeline.Facts{
		{Build: "main", Event: "push", Branch: "main", SourceBranch: "main", Ref: "refs/heads/main"},
		{Build: "fix", Event: "push", Branch: "fix/a", SourceBranch: "fix/a", Ref: "refs/heads/fix/a"},
		{Build: "v1", Event: "tag", Tag: "v1.0", Ref: "refs/tags/v1.0"},
		{Build: "pr", Event: "pull_request", Base: "main", SourceBranch: "fix/a", PullRequest: "7",
			Ref: "refs/pull/7/head"},
		{Build: "cron", Event: "schedule", Branch: "main", SourceBranch: "main", Ref: "refs/heads/main"},
	}
}

// planText converts a file and plans it for one build.
func planText(t *testing.T, name, text string, facts pipeline.Facts) []pipeline.Job {
	t.Helper()
	_, file, err := convertText(t, nil, name, text)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := file.Plan(facts)
	if err != nil {
		t.Fatal(err)
	}
	return plan.Jobs
}

// TestConditions plans converted jobs for several builds, and compares the builds in which they run.
func TestConditions(t *testing.T) {
	for _, test := range []struct{ file, text, want string }{
		{gitlabFile, gitlabJob, "main fix v1 cron"},
		{gitlabFile, gitlabJob + "only: [main, tags]", "main v1 cron"},
		{gitlabFile, gitlabJob + "except: [/^fix/, schedules]", "main v1"},
		{gitlabFile, gitlabJob + "only: [main@other/repo, merge_requests]", "pr"},
		{gitlabFile, gitlabJob + "rules: [{if: $CI_COMMIT_TAG, when: never}, {when: always}]", "main fix pr cron"},
		{gitlabFile, gitlabJob + "rules: [if: $CI_COMMIT_BRANCH != $CI_DEFAULT_BRANCH]", "fix v1 pr"},
		{gitlabFile, gitlabJob + `rules: [if: '$CI_COMMIT_REF_NAME =~ /^(fix|v).*/ && ` +
			`($CI_MERGE_REQUEST_IID == null)']`,
			"fix v1"},
		{gitlabFile, gitlabJob + "\nworkflow: {rules: [{if: $CI_COMMIT_BRANCH, when: never}, when: always]}", "v1 pr"},
		{gitlabFile, gitlabJob + "rules: [when: never]", ""},
		{gitlabFile, gitlabJob + "rules: [{if: $CI_COMMIT_TAG, exists: [$X]}]", "main fix v1 pr cron"}, // it must fail
		{gitlabFile, gitlabJob + "only: [tags]\n  needs: [b]\nb: {script: [make], only: {changes: [a]}}", "v1"},
		{gitlabFile, gitlabJob + "only: {changes: [a]}\n  needs: [b]\nb: {script: [make], only: {changes: [a, b]}}",
			"main fix v1 cron"},
		{woodpeckerFile, woodpeckerJob, "main fix v1 pr cron"},
		{woodpeckerFile, woodpeckerJob + "when: {branch: main}", "main v1 pr cron"},
		{woodpeckerFile, woodpeckerJob + "when: [{event: push, branch: {exclude: [main]}}, {ref: 'refs/tags/{v,w}*'}]",
			"fix v1"},
		{woodpeckerFile, woodpeckerJob + "when: {event: push, branch: [${CI_REPO_DEFAULT_BRANCH}]}", "main"},
		{woodpeckerFile, woodpeckerJob + `when: {evaluate: 'CI_PIPELINE_EVENT in ["cron"] or ` +
			`CI_COMMIT_BRANCH startsWith "fix"'}`,
			"fix cron"},
		{woodpeckerFile, woodpeckerJob + "when: {event: release}", "main fix v1 pr cron"}, // it must fail
		{woodpeckerFile, woodpeckerJob + "when: {event: [tag, release]}", "v1"},
		{woodpeckerFile, woodpeckerJob + `when: {evaluate: '"${CI_COMMIT_TAG}" matches "^v1\\\.0$"'}`, "v1"},
		{droneFile, droneJob + "trigger: {branch: [main]}", "main pr cron"},
		{droneFile, droneJob + "trigger: {branch: {exclude: [main]}}", "fix v1"},
		{droneFile, droneJob + "trigger: {ref: [refs/pull/**, refs/heads/fix/*], event: {exclude: [cron]}}", "fix pr"},
	} {
		result, file, err := convertText(t, nil, test.file, test.text)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, facts := range sampleBuilds() {
			facts.Repo, facts.DefaultBranch = "acme/api", "main"
			plan, err := file.Plan(facts)
			if err != nil {
				t.Fatal(err)
			}
			if plan.Jobs[0].Skip == "" {
				got = append(got, facts.Build)
			}
		}
		if strings.Join(got, " ") != test.want {
			t.Errorf("%s\nruns in %q, want %q:\n%s", test.text, got, test.want, result.YAML)
		}
	}
}

func TestDeployments(t *testing.T) {
	for trigger, want := range map[string][]string{
		"{event: promote}":                                         {"staging", "production"},
		"{event: promote, target: production}":                     {"production"},
		"{event: [custom, promote], target: {exclude: [staging]}}": {"", "production"},
		"{event: {exclude: [promote]}}":                            {""},
	} {
		var got []string
		for _, target := range []string{"", "staging", "production"} {
			facts := pipeline.Facts{Event: "manual", Branch: "main", Inputs: map[string]string{"deploy_target": target}}
			if job := planText(t, droneFile, droneJob+"trigger: "+trigger, facts)[0]; job.Skip == "" {
				got = append(got, target)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s runs for the targets %q, want %q", trigger, got, want)
		}
	}
}

// TestIncompleteJobsHaveNoEffects checks that nothing runs after the failure of import-incomplete.
func TestIncompleteJobsHaveNoEffects(t *testing.T) {
	const notify = "steps: [{name: a, image: alpine, commands: [notify], when: {status: [failure]}}]\n"
	for _, test := range []struct{ file, text string }{
		{gitlabFile, gitlabJob + "after_script: [notify]\n  services: [redis]\n  unknown: 1"},
		{gitlabFile, gitlabJob + "when: always\ninclude: [{template: Go.gitlab-ci.yml}]"},
		{woodpeckerFile, notify + "unknown: 1"},
		{droneFile, "kind: pipeline\n" + notify + "trigger: {status: [failure]}\n---\nkind: template"},
		{".github/workflows/a.yml",
			"on: push\njobs: {a: {runs-on: ubuntu-latest, steps: [{uses: a/b@v1}, {run: notify, if: always()}]}}"},
	} {
		jobs := planText(t, test.file, test.text, pipeline.Facts{Event: "push", Branch: "main"})
		if job := jobs[0]; job.Steps[0].Name != "import-incomplete" || len(job.Services) > 0 {
			t.Errorf("%s\nthe first job has no failing step, or starts services", test.text)
		}
		for _, step := range jobs[0].Steps {
			if step.Skip == "" && step.When != (pipeline.When{On: pipeline.OnSuccess}) {
				t.Errorf("%s\nthe step %s runs after the failure", test.text, step.Name)
			}
		}
		for _, job := range jobs[1:] {
			if job.Skip == "" && job.When.On != pipeline.OnSuccess {
				t.Errorf("%s\nthe job %s runs after the failure", test.text, job.Name)
			}
		}
	}
}
