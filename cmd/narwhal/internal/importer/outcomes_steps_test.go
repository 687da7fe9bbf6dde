package importer

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// firstJob converts a repository completely, and returns its first job for a push.
func firstJob(t *testing.T, input files) pipeline.Job {
	t.Helper()
	result, file := input.convert(t)
	plan, err := file.Plan(factsOf(false))
	if err != nil || len(result.Problems) > 0 {
		t.Fatalf("%v\nerror %v, problems %v", input, err, result.Problems)
	}
	return plan.Jobs[0]
}

// runSteps runs a job in the supervisor. It returns the words that the steps wrote to the file "ran".
func runSteps(t *testing.T, job pipeline.Job, env ...string) (ran []string, passed bool) {
	t.Helper()
	dir := t.TempDir()
	task := supervise.Task{Dir: t.TempDir(), Env: append(env, "PATH="+os.Getenv("PATH"))}
	for _, s := range job.Steps {
		task.Steps = append(task.Steps, supervise.Step{Name: s.Name, Command: s.Command, Parallel: s.Parallel,
			Needs: s.Needs, On: s.When.On, Skip: s.Skip, AllowFailure: s.AllowFailure, Shell: s.Shell})
	}
	o, err := supervise.Run(t.Context(), task, filepath.Join(dir, "log"), filepath.Join(dir, "journal"))
	if err != nil || o.Status == fsm.Errored {
		t.Fatalf("error %v, outcome %+v", err, o)
	}
	return wordsIn(task.Dir), o.Status == fsm.Passed
}

func wordsIn(dir string) []string {
	data, _ := os.ReadFile(filepath.Join(dir, "ran")) // a missing file is empty
	return strings.Fields(string(data))
}

// TestScriptEntries compares converted entries with one script that prints each entry before it runs.
func TestScriptEntries(t *testing.T) {
	const mark = "echo $? >>ran"
	for _, entries := range [][]string{
		{"test -f missing && . ./missing", mark},
		{"! true # a comment", mark, "true && false", mark},
		{mark, "false && true"},
		{"false || false && true", "false || ! true", mark},
		{"if false; then :; else false && true; fi", "for i in 1; do false && true; done", mark},
		{"case a in a) { false && true; };; esac", mark, "(false && true)", mark},
		{"f() { false && true; }", mark, "f", mark},
		{"if true; then", "false && true", "fi", mark},
		{"cat <<E && false && true\n&&\nE\n", mark},
		{"set +e", "false", mark, "false"},
	} {
		list, err := json.Marshal(entries)
		if err != nil {
			t.Fatal(err)
		}
		for shell, input := range map[string]files{
			"bash": {gitlabFile: fmt.Sprintf("a: {image: debian, script: %s}", list)},
			"sh":   {woodpeckerFile: fmt.Sprintf("steps: [{name: a, image: debian, commands: %s}]", list)},
		} {
			original := exec.CommandContext(t.Context(), shell, "-ec", strings.Join(entries, "\necho next\n"))
			original.Dir = t.TempDir()
			wantPassed := original.Run() == nil
			got, passed := runSteps(t, firstJob(t, input))
			if want := wordsIn(original.Dir); !slices.Equal(got, want) || passed != wantPassed {
				t.Errorf("%v: wrote %v and passed: %t; want %v and %t", input, got, passed, want, wantPassed)
			}
		}
	}
}

func TestGitLabFlagChecksEachEntry(t *testing.T) {
	job := firstJob(t, files{gitlabFile: "a: {variables: {FF_ENABLE_BASH_EXIT_CODE_CHECK: 'true'}, " +
		"before_script: [false && true], script: ['true']}"})
	if _, passed := runSteps(t, job); passed {
		t.Error("the job passed")
	}
}

// TestWoodpeckerStepOutcomes runs the levels [a, b], [c, d, e, f] and [g], in which all steps have the same image.
func TestWoodpeckerStepOutcomes(t *testing.T) {
	text := "steps:\n"
	for _, step := range []string{
		"a, depends_on: []", "b, depends_on: []", "c, depends_on: [a], failure: ignore", "d, depends_on: [a]",
		"e, depends_on: [b], when: {status: [failure]}", "f, depends_on: [b], when: {status: [success, failure]}",
		"g, depends_on: [c]",
	} {
		text += fmt.Sprintf("- {name: %s, image: alpine, commands: ['echo %c >>ran', 'test $FAIL != %[2]c']}\n",
			step, step[0])
	}
	job := firstJob(t, files{woodpeckerFile: text})
	for failing, want := range map[string]string{
		"none": "a b c d f g", "a": "a b e f", "b": "a b e f", "c": "a b c d f g", "d": "a b c d f", "f": "a b c d f",
	} {
		got, passed := runSteps(t, job, "FAIL="+failing)
		if strings.Join(got, " ") != want || passed != (failing == "none" || failing == "c") {
			t.Errorf("if %s fails, %v run and the job passes: %t; want %s", failing, got, passed, want)
		}
	}
}

func TestOnlyStepsInOneContainerAreSeparated(t *testing.T) {
	step := func(name, image, rest string) string {
		return fmt.Sprintf("- {name: %s, image: %s, %s}\n", name, image, rest)
	}
	const parallel = "commands: [make], depends_on: [clone]"
	job := firstJob(t, files{droneFile: "kind: pipeline\nsteps:\n" + step("a", "node", parallel) +
		step("b", "golang", parallel) + step("c", "node", "depends_on: [clone]") + step("d", "node", parallel)})
	for i, want := range [][]int{nil, nil, nil, {0}} {
		if got := job.Steps[i]; !slices.Equal(got.Needs, want) {
			t.Errorf("the step %s needs %v, want %v", got.Name, got.Needs, want)
		}
	}
}

func TestVariablesOfCalledScripts(t *testing.T) {
	for name, test := range map[string]struct{ text, known, unknown string }{
		gitlabFile:     {"a: {script: [cd ci && make]}", "CI_PIPELINE_IID", "CI_RUNNER_TAGS"},
		woodpeckerFile: {"steps: [{image: gcc, directory: ci, commands: [make]}]", "CI_REPO", "CI_MACHINE"},
		droneFile:      {"kind: pipeline\nsteps: [{image: gcc, commands: [make -C ci]}]", "DRONE_REPO", "DRONE_STEP_NAME"},
	} {
		input := files{name: test.text, "ci/Makefile": "all:\n\t./release\n",
			"ci/release": "#!/bin/sh\n# $" + test.unknown + "\npython3 \"$(dirname \"$0\")/tag.py\"\n",
			"ci/tag.py":  "import os\nprint(os.environ['" + test.known + "'])\n"}
		job := firstJob(t, input)
		_, inJob := job.Env[test.known]
		if _, inStep := job.Steps[len(job.Steps)-1].Env[test.known]; !inJob && !inStep {
			t.Errorf("%s: the job lacks %s", name, test.known)
		}
		input["ci/Makefile"] += "\techo $(" + test.unknown + ")\n"
		result, _ := input.convert(t)
		if !slices.ContainsFunc(result.Problems, func(p draft.Problem) bool {
			return strings.Contains(p.Cause, test.unknown)
		}) {
			t.Errorf("%s: problems %v, want one for %s", name, result.Problems, test.unknown)
		}
	}
}
