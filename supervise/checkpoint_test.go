package supervise_test

import (
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/supervise"
)

// resumeAfter returns a job in a new directory that continues from j's checkpoint after a step. checkout is a script
// that fills its workspace.
func (j *job) resumeAfter(step int, checkout string) *job {
	j.t.Helper()
	next, workspace := newArchiveJob(j.t, checkout)
	expect(j.t, next.run(j.t.Context()), fsm.Passed, "", 0, "")
	for _, err := range []error{
		os.Remove(next.log()), os.Remove(next.journal()),
		os.Link(filepath.Join(j.dir, supervise.OutDir, supervise.CheckpointFile(step)), next.checkpointInput()),
	} {
		if err != nil {
			j.t.Fatal(err)
		}
	}
	next.task = j.task
	next.task.Dir, next.task.Steps = workspace, slices.Clone(j.task.Steps)
	next.task.Resume = &supervise.Resume{File: "checkpoint", Step: step}
	return next
}

func (j *job) checkpointInput() string { return filepath.Join(j.dir, supervise.InDir, "checkpoint") }

func (j *job) wantOutput(want string) {
	j.t.Helper()
	if got := j.output(); got != want {
		j.t.Errorf("output = %q, want %q", got, want)
	}
}

func (j *job) wantInLog(text string) {
	j.t.Helper()
	if log, err := os.ReadFile(j.log()); err != nil || !strings.Contains(string(log), text) {
		j.t.Errorf("the log lacks %q (error: %v):\n%s", text, err, log)
	}
}

func TestResumeRestoresWorkspaceAndValues(t *testing.T) {
	const checkout = `mkdir -p .git/objects/info .git/modules/m/objects/info; touch deleted; echo old >changed
		echo $PWD | tee .git/objects/info/alternates >.git/modules/m/objects/info/alternates`
	first, _ := newArchiveJob(t,
		checkout+`; rm deleted; echo new >changed; ln -s changed link; touch .git/objects/commit; mkdir empty
			truncate -s 80M sparse; echo BIN=$PWD/bin >>$NARWHAL_ENV
			echo version=1 >>$NARWHAL_OUTPUT; echo built >>$NARWHAL_SUMMARY`,
		`exit 7`,
		`echo skipped`,
		`echo second=2 >>$NARWHAL_OUTPUT`,
		`test ! -e deleted; test ! -e later; test -d empty; test -e .git/objects/commit; test "$BIN" = "$PWD/bin"
			test "$(cat .git/objects/info/alternates .git/modules/m/objects/info/alternates | uniq)" = "$PWD"
			cat link; touch later; echo tested >>$NARWHAL_SUMMARY`)
	first.task.Steps[1].AllowFailure, first.task.Steps[2].Skip, first.task.Steps[3].Checkpoint = true, "no", true
	want := first.run(t.Context())
	expect(t, want, fsm.Passed, "", 0, "")

	next := first.resumeAfter(3, checkout)
	got := next.run(t.Context())
	expect(t, got, fsm.Passed, "", 0, "")
	next.wantOutput(first.output())
	if len(got.Outputs) != 2 || !maps.Equal(got.Outputs, want.Outputs) || got.Summary != "built\n\ntested" {
		t.Errorf("outputs = %q, summary = %q", got.Outputs, got.Summary)
	}
	restored := []fsm.StepResult{
		{Name: "s0", Status: fsm.Passed, Restored: true},
		{Name: "s1", Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 7, Allowed: true, Restored: true},
		{Name: "s2", Status: fsm.Skipped},
		{Name: "s3", Status: fsm.Passed, Restored: true},
	}
	if !slices.Equal(got.Steps[:4], restored) || got.Steps[4].Restored {
		t.Errorf("steps = %+v", got.Steps)
	}
}

func TestResumedJobSavesLaterCheckpoints(t *testing.T) {
	first, _ := newArchiveJob(t, `echo A=a >>$NARWHAL_ENV`, `echo B=b >>$NARWHAL_ENV`, `echo $A$B`)
	first.task.Steps[0].Checkpoint, first.task.Steps[1].Checkpoint = true, true
	first.run(t.Context())
	second := first.resumeAfter(0, "true")
	second.run(t.Context())
	if got := second.outFiles(); !slices.Equal(got, []string{supervise.CheckpointFile(1)}) {
		t.Fatalf("the second attempt saved %q", got)
	}
	third := second.resumeAfter(1, "true")
	third.task.Steps[2].Parallel, third.task.Steps[2].Needs = true, []int{1}
	expect(t, third.run(t.Context()), fsm.Passed, "", 0, "")
	third.wantOutput("2 ab\n")
}

func TestResumeKeepsTheRefsOfTheNewCheckout(t *testing.T) {
	for step, want := range map[string]string{"true": "1 new\n", "echo changed >.git/packed-refs": "1 changed\n"} {
		first, workspace := newArchiveJob(t, step, "cat .git/packed-refs")
		if err := os.CopyFS(workspace, fstest.MapFS{".git/packed-refs": {Data: []byte("old\n")}}); err != nil {
			t.Fatal(err)
		}
		first.task.Steps[0].Checkpoint = true
		first.run(t.Context())
		next := first.resumeAfter(0, "mkdir .git; echo new >.git/packed-refs")
		expect(t, next.run(t.Context()), fsm.Passed, "", 0, "")
		next.wantOutput(want)
	}
}

func TestNoCheckpointAfterAFailure(t *testing.T) {
	j, _ := newArchiveJob(t, "true", "false", "true", "true")
	j.task.Steps[2].On = "always"
	for i := range 3 {
		j.task.Steps[i].Checkpoint = true
	}
	expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 1, "")
	if got := j.outFiles(); !slices.Equal(got, []string{supervise.CheckpointFile(0)}) {
		t.Errorf("saved %q, want only the checkpoint before the failure", got)
	}
}

func TestOversizedCheckpointDoesNotFailTheJob(t *testing.T) {
	j, _ := newArchiveJob(t, "head -c 2000000 /dev/urandom >large", "echo next")
	j.task.Steps[0].Checkpoint, j.task.CheckpointLimit = true, 1<<20
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	j.wantInLog("exceeds the limit of 1 MiB")
	if got := j.outFiles(); len(got) > 0 {
		t.Errorf("leftover files: %q", got)
	}
}

func TestDamagedCheckpoint(t *testing.T) {
	first, _ := newArchiveJob(t, "ls; touch built", "ls")
	first.task.Steps[0].Checkpoint = true
	first.run(t.Context())
	optional, required := first.resumeAfter(0, "touch source"), first.resumeAfter(0, "touch source")
	info, err := os.Stat(optional.checkpointInput())
	if err == nil {
		err = os.Truncate(optional.checkpointInput(), info.Size()-3) // both inputs are links to one file
	}
	if err != nil {
		t.Fatal(err)
	}
	expect(t, optional.run(t.Context()), fsm.Passed, "", 0, "")
	optional.wantOutput("0 source\n1 built\n1 source\n")
	optional.wantInLog("starting from the first step")

	required.task.Resume.Required = true
	expect(t, required.run(t.Context()), fsm.Errored, "", 0, "the checkpoint is invalid")
	required.wantOutput("")
}

func TestResumeReinstallsDependencies(t *testing.T) {
	bin := t.TempDir()
	if err := os.WriteFile(filepath.Join(bin, "apk"), []byte("#!/bin/sh\necho apk \"$@\"\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	first, _ := newArchiveJob(t, "echo first", "echo second")
	first.task.Env, first.task.Shell, first.task.Install = []string{"PATH=" + bin}, "/bin/sh", true
	first.task.Steps[0].Dependencies, first.task.Steps[0].Checkpoint = []string{"make"}, true
	first.run(t.Context())
	next := first.resumeAfter(0, "true")
	expect(t, next.run(t.Context()), fsm.Passed, "", 0, "")
	next.wantOutput("0 apk add --no-cache make\n1 second\n")
}

func TestResumedJobSavesNoIncompleteCache(t *testing.T) {
	home := t.TempDir()
	first, _ := newArchiveJob(t, "touch inside", "touch ~/outside")
	first.task.Env, first.task.Steps[0].Checkpoint = append(first.task.Env, "HOME="+home), true
	first.task.Caches = []supervise.Cache{
		{Name: "cache a", File: "a", Paths: []string{"inside"}}, {Name: "cache b", File: "b", Paths: []string{"~/outside"}},
	}
	first.run(t.Context())
	next := first.resumeAfter(0, "true")
	expect(t, next.run(t.Context()), fsm.Passed, "", 0, "")
	if got := next.outFiles(); !slices.Equal(got, []string{"a"}) {
		t.Errorf("saved %q, want only the cache in the workspace", got)
	}
}
