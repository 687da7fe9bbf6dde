package supervise_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

func TestIgnoredSplitFailsItsStep(t *testing.T) {
	const missing = "the command narwhal was not found"
	for name, test := range map[string]struct{ command, want string }{
		"failed":          {`printf 'started\nfailed no tests\n' >>"$NARWHAL_SPLIT"`, "`narwhal split` failed: no tests"},
		"killed":          {`echo started >>"$NARWHAL_SPLIT"`, "it was stopped"},
		"passed":          {`printf 'started\ndivided 1\n' >>"$NARWHAL_SPLIT"`, ""},
		"pipe":            {`PATH=/none; narwhal split a 2>/dev/null | :`, missing},
		"substitution":    {`PATH=/none; echo $(narwhal split a)`, missing},
		"script":          {`printf 'PATH=/none; narwhal %s a | :' split >t.sh; sh t.sh`, missing},
		"handled":         {`printf 'started\nhandled\n' >>"$NARWHAL_SPLIT"`, ""},
		"fallback":        {`PATH=/none; tests=$(narwhal split a) || tests=a`, ""},
		"script fallback": {`echo 'PATH=/none; narwhal split a || echo a' >t.sh; sh t.sh`, ""},
		"other command":   {`PATH=/none; narwhal version || :`, ""},
		"checked by step": {`PATH=/none; if command -v narwhal; then narwhal split a; fi`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			inBothContainers(t, func(t *testing.T, j *job) {
				j.task.Steps[0].Command = []string{test.command}
				o := j.run(t.Context())
				if (o.Status == fsm.Passed) != (test.want == "") || !strings.Contains(o.Message, test.want) {
					t.Errorf("the job %s: %s", o.Status, o.Message)
				}
			})
		})
	}
}

func TestMissingSplitFailsARunStep(t *testing.T) {
	for script, want := range map[string]fsm.Status{
		`narwhal split a | true`:              fsm.Failed,
		`tests=$(narwhal split a) || tests=a`: fsm.Passed,
		`narwhal version | true`:              fsm.Passed,
	} {
		if o := newWorkflowJob(t, "\nsteps:\n- run: PATH=/none; "+script).run(t.Context()); o.Status != want {
			t.Errorf("%s: the job %s: %s", script, o.Status, o.Message)
		}
	}
}

func TestTestListOfJob(t *testing.T) {
	digest := func(lists string) string {
		return newJob(t, `printf 'divided %s\n' `+lists+` >>"$NARWHAL_SPLIT"`).run(t.Context()).TestList
	}
	if a := digest("1 2"); a == "" || a != digest("2 1") || a == digest("1 3") {
		t.Error("the digest does not identify the set of lists")
	}
}

func TestLostDataIsInTheOutcome(t *testing.T) {
	j, _ := newArchiveJob(t, `printf 'a=***\nb=***\n' >>"$NARWHAL_OUTPUT"`,
		`echo "b=$TOKEN" >>"$NARWHAL_OUTPUT"; echo "# $TOKEN" >jobs.yml`)
	j.task.SecretValues, j.task.Steps[1].Secrets = map[string]string{"TOKEN": "s3cret-value"}, []string{"TOKEN"}
	j.task.Generate = "jobs.yml"
	j.task.Artifacts = &supervise.Artifacts{Paths: []string{"jobs.yml", "typo"}, File: "artifacts", When: pipeline.Always}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	o, _ := supervise.Outcome(j.records())
	if !slices.Equal(o.LiteralOutputs, []string{"a"}) {
		t.Errorf("literal outputs = %q, want only a", o.LiteralOutputs)
	}
	if len(o.Warnings) != 2 || !strings.Contains(o.Warnings[0].Message, "jobs.yml contains a secret") ||
		!strings.Contains(o.Warnings[1].Message, "no files match typo") {
		t.Errorf("warnings = %v", o.Warnings)
	}
}
