package importer

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/expr"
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
		{gitlabFile, gitlabJob + `rules: [if: $CI_COMMIT_TAG != ""]`, "main fix v1 pr cron"}, // null is not ""
		{gitlabFile, gitlabJob + `only: {variables: ["'' == $CI_COMMIT_BRANCH"]}`, ""},
		{gitlabFile, gitlabJob + "rules: [if: $A == null]\nvariables: {A: ''}", ""},
		{gitlabFile, gitlabJob + `rules: [if: $A == "" && $CI_COMMIT_TAG]` + "\nvariables: {A: ''}", "v1"},
		// The first job of these is "variables". It must not make a build pass in which nothing else runs.
		{gitlabFile, "a: {script: [echo $CI_COMMIT_SHORT_SHA], only: [tags]}\n" +
			"b: {script: [echo $CI_PROJECT_NAME], only: [/^fix/], when: manual}", "fix v1"},
		{woodpeckerFile, woodpeckerJob + "when: {event: push, evaluate: 'TARGET == \"a\"'}", "main fix"},
		{githubFile, oneJob("{push: {tags: ['v[0-9]+']}}", script("make")), "v1"},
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
		{woodpeckerFile, woodpeckerJob + "when: {event: pull_request_metadata}", "main fix v1 pr cron"}, // it must fail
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

// TestSecretConditions compares the builds in which a job runs, for each combination of two secrets.
func TestSecretConditions(t *testing.T) {
	rules := func(text string) string { return gitlabJob + "rules: [" + text + "]" }
	for _, test := range []struct {
		file, text string
		want       func(a, b, tag bool) bool
	}{
		{gitlabFile, rules("if: $A_TOKEN"), func(a, _, _ bool) bool { return a }},
		{gitlabFile, rules(`if: '$A_TOKEN != null && $B_KEY == "" && $CI_COMMIT_TAG'`),
			func(a, b, tag bool) bool { return a && !b && tag }},
		{gitlabFile, rules("{if: $A_TOKEN, when: never}, if: $B_KEY == null"), func(a, b, _ bool) bool { return !a && !b }},
		{gitlabFile, rules("if: $A_TOKEN, if: $B_KEY"), func(a, b, _ bool) bool { return a || b }},
		{gitlabFile, rules("if: $A_TOKEN && $CI_COMMIT_BRANCH, if: $B_KEY && $CI_COMMIT_TAG"),
			func(a, b, tag bool) bool { return a && !tag || b && tag }},
		{gitlabFile, gitlabJob + "only: {variables: [$ALIAS]}\nvariables: {ALIAS: $A_TOKEN}", func(a, _, _ bool) bool { return a }},
		{woodpeckerFile, woodpeckerJob + `when: {event: tag, evaluate: 'A_TOKEN != ""'}`,
			func(a, _, tag bool) bool { return a && tag }},
		{woodpeckerFile, `steps: [{name: a, image: alpine, commands: [make], when: {evaluate: '"${B_KEY}" == ""'}}]`,
			func(_, b, _ bool) bool { return !b }},
	} {
		result, file, err := convertText(t, nil, test.file, test.text)
		if err != nil || len(result.Problems) > 0 {
			t.Fatalf("%s\nerror %v, problems %v", test.text, err, result.Problems)
		}
		for bits := range 8 {
			a, b, tag := bits&1 != 0, bits&2 != 0, bits&4 != 0
			secrets := map[string]string{}
			for name, isSet := range map[string]bool{"A_TOKEN": a, "B_KEY": b} {
				if isSet {
					secrets[name] = "value"
				}
			}
			facts := withContexts(sampleBuilds()[bits&4/2], slices.Collect(maps.Keys(secrets))...)
			ran := runJobs(t, planFor(t, file, facts), trial{run: func(job *pipeline.Job) map[string]string {
				return outputsOf(t, job, expr.Scope{Contexts: expr.Map().With("secrets", expr.Strings(secrets))})
			}})
			if got := slices.ContainsFunc(ran, func(name string) bool { return name != "variables" }); got != test.want(a, b, tag) {
				t.Errorf("%s\nwith the secrets %v, in %s, %v ran:\n%s", test.text, secrets, facts.Build, ran, result.YAML)
			}
		}
	}
}

func TestEveryFormOfAVariableIsARead(t *testing.T) {
	for _, word := range []string{"$A_TOKEN", "${A_TOKEN:-none}", "${#A_TOKEN}"} {
		result, _, err := convertText(t, nil, gitlabFile, "a: {script: ['echo "+word+"']}")
		if err != nil || !strings.Contains(string(result.YAML), "secrets: [A_TOKEN]") {
			t.Errorf("%s: error %v; the job does not get the secret:\n%s", word, err, result.YAML)
		}
	}
}

func TestReleasesAndClosedPullRequests(t *testing.T) {
	release, closed := sampleBuilds()[2], sampleBuilds()[3]
	release.Build, release.Event, release.Action, release.Activity = "release", "release", "published", &activity.Activity{}
	closed.Build, closed.Action, closed.Activity = "closed", "closed", &activity.Activity{}
	const other = "- {name: b, image: alpine, commands: [make], when: {event: [push, tag, release, pull_request, pull_request_closed]}}"
	for when, want := range map[string]string{
		"{}":                           "main v1 pr release closed",
		"{event: release}":             "release",
		"{event: [tag, pull_request]}": "v1 pr",
		"{event: pull_request_closed}": "closed",
		"{event: {exclude: [tag]}}":    "main pr release closed",
		`{evaluate: 'CI_PIPELINE_EVENT == "tag"', event: [tag, release]}`: "v1",
	} {
		for _, text := range []string{
			"steps:\n- {name: a, image: alpine, commands: [make], when: " + when + "}\n" + other,
			"when: " + when + "\nsteps:\n" + other,
		} {
			var got []string
			for _, facts := range []pipeline.Facts{sampleBuilds()[0], sampleBuilds()[2], sampleBuilds()[3], release, closed} {
				if job := planText(t, woodpeckerFile, text, facts)[0]; job.Skip == "" && job.Steps[0].Skip == "" {
					got = append(got, facts.Build)
				}
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s\nruns in %q, want %q", text, got, want)
			}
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
			"on: push\njobs: {a: {runs-on: ubuntu-latest, steps: [{uses: actions/attest@v1}, {run: notify, if: always()}]}}"},
	} {
		jobs := planText(t, test.file, test.text, factsOf(false))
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
