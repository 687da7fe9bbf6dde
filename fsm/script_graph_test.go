package fsm

import (
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// applyGraphOption applies the job options of matrices, needs and triggers. It returns false for other options.
func applyGraphOption(j *pipeline.Job, name, value string) bool {
	switch name {
	case "of": // of=NAME: the job belongs to a matrix
		j.Of = value
	case "fast": // fast=NAME: the job belongs to a matrix with fail_fast
		j.Of, j.FailFast = value, true
	case "shard": // shard=INDEX/TOTAL
		_, _ = fmt.Sscanf(value, "%d/%d", &j.Shard.Index, &j.Shard.Total)
	case "optional": // optional=NAME
		j.NeedOptions = map[string]pipeline.Need{value: {Optional: true}}
	case "trigger", "await": // trigger=REPO starts a build, and await=REPO also waits for it
		j.Trigger = &pipeline.Trigger{Repo: value, Wait: name == "await"}
	case "reuse":
		j.Reuse = &pipeline.Reuse{}
	case "deploy": // deploy=ENVIRONMENT
		j.Environment = value
	default:
		return false
	}
	return true
}

func (env *scriptEnv) triggerCommand(f []string, arg func(int) string, opt lineOptions) (Command, bool) {
	switch f[0] {
	case "trigger": // trigger JOB REPO [cause=C]: the leader has read the remote for a trigger job
		return Command{TriggerBuild: &TriggerBuild{
			Job: env.job(arg(1)), Cause: Cause(opt["cause"]),
			Commit: Commit{Repo: arg(2), CloneURL: "git://" + arg(2), SHA: "dddd", Ref: "refs/heads/main", Event: EventPush},
		}}, true
	case "allow-triggers": // allow-triggers REPO PATTERN,…
		return Command{ChangeSettings: &ChangeSettings{
			Repo: arg(1), Set: []SettingValue{{Name: AllowTriggersSetting, Value: arg(2)}},
		}}, true
	case "add-repo": // add-repo REPO
		return Command{AddRepo: &AddRepo{Name: arg(1), CloneURL: "git://" + arg(1), By: "ann"}}, true
	case "environment": // environment REPO NAME
		return Command{SetEnvironment: &SetEnvironment{Repo: arg(1), Name: arg(2), By: "ann"}}, true
	case "remove-repo": // remove-repo REPO
		return Command{RemoveRepo: &RemoveRepo{Name: arg(1), By: "ann"}}, true
	}
	return Command{}, false
}

func newGraphEnv(t *testing.T) *scriptEnv {
	env := &scriptEnv{t: t, state: newCurrentState(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	env.block("raise\nnode n1 cpu=100000")
	return env
}

// mustRun applies script lines, none of which may be rejected.
func (env *scriptEnv) mustRun(format string, args ...any) {
	env.t.Helper()
	if out := env.block(fmt.Sprintf(format, args...)); strings.Contains(out, "rejected:") {
		env.t.Fatal(out)
	}
}

func TestTriggerChainIsLimited(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun("allow-triggers r/** r/*:any-ref\npush r/1 aaaa")
	for i := 1; i <= maxTriggerDepth+1; i++ {
		env.mustRun("add-repo r/%[2]d\nassign %[1]d.0 n1\nfinish %[1]d.0 passed jobs=next;await=r/%[2]d\ntrigger %[1]d.1 r/%[2]d",
			i, i+1)
	}
	last, _ := env.state.Job(JobID{Build: maxTriggerDepth + 1, Seq: 1})
	if last.Cause != CauseDenied || last.Downstream != 0 || env.state.BuildCount() != maxTriggerDepth+1 {
		t.Errorf("the last job is %s, and there are %d builds", jobLine(last), env.state.BuildCount())
	}
	for b := range env.state.Builds(0) {
		if b.Status != Errored || b.ID > 1 && b.TrustedEvent() != EventManual {
			t.Errorf("%s, event %s; want the error in all builds, and triggered builds to be manual", buildLine(b), b.TrustedEvent())
		}
	}
}

// reportDurations runs a job whose report has one test, which took the given number of seconds.
func (env *scriptEnv) reportDurations(job string, status Status, key uint32, seconds time.Duration) {
	env.t.Helper()
	env.mustRun("assign %s n1", job)
	env.apply([]Command{{FinishAttempt: &FinishAttempt{Ref: env.ref(job, nil), Outcome: Outcome{
		Status: status, Durations: DurationTable(nil).Append(key, seconds*time.Second),
	}}}})
}

func (env *scriptEnv) wantDurations(want map[uint32]time.Duration, jobs ...string) {
	env.t.Helper()
	for _, id := range jobs {
		j, _ := env.state.Job(env.job(id))
		if got := maps.Collect(env.state.Durations(j).All()); !maps.Equal(got, want) {
			env.t.Errorf("job %s has the durations %v, want %v", id, got, want)
		}
	}
}

func TestParallelJobsShareTheirDurations(t *testing.T) {
	env := newGraphEnv(t)
	const plan = "assign %[1]d.0 n1\nfinish %[1]d.0 passed jobs=a;of=test;shard=1/2,b;of=test;shard=2/2"
	env.mustRun("push acme/api aaaa\n"+plan, 1)
	env.reportDurations("1.1", Passed, 1, 10)
	env.wantDurations(nil, "1.1", "1.2") // the report of a sibling changes nothing
	env.reportDurations("1.2", Passed, 2, 20)

	first := map[uint32]time.Duration{1: 10 * time.Second, 2: 20 * time.Second}
	env.mustRun("push acme/api bbbb\n"+plan, 2)
	env.reportDurations("2.1", Failed, 1, 11)
	env.reportDurations("2.2", Passed, 2, 21)
	env.mustRun("snapshot\npush acme/api bbbb failed=2\npush acme/api bbbb retry=2 job=2\npush acme/api aaaa retry=1 job=1")
	env.wantDurations(first, "2.1", "2.2", "3.1", "4.2")
	env.wantDurations(nil, "5.1")

	second := map[uint32]time.Duration{1: 11 * time.Second, 2: 21 * time.Second}
	env.mustRun("forks acme/api true\npush acme/api cccc fork=1 event=pull_request\n"+plan, 6)
	env.reportDurations("6.1", Passed, 1, 999)
	env.mustRun("push acme/api dddd\n"+plan, 7)
	env.mustRun("push acme/other dddd\n"+plan, 8)
	env.wantDurations(second, "6.2", "7.1", "7.2")
	env.wantDurations(nil, "8.1")
}

// TestPlaceholdersKeepTheirDurations covers a parallel job that uses outputs, whose jobs are planned one by one.
func TestPlaceholdersKeepTheirDurations(t *testing.T) {
	env := newGraphEnv(t)
	finishPlan := func(job string, p *pipeline.Pipeline) {
		env.mustRun("assign %s n1", job)
		env.apply([]Command{{FinishAttempt: &FinishAttempt{Ref: env.ref(job, nil), Outcome: Outcome{Status: Passed, Plan: p}}}})
	}
	followUp := func(job, text string) {
		p := plan(text, 1000, "")
		p.FollowUp = true
		finishPlan(job, p)
	}
	p := plan("a;of=test;shard=1/2,b;of=test;shard=2/2", 1000, "")
	p.Jobs[0].Deferred, p.Jobs[1].Deferred = &pipeline.Deferred{Job: "a"}, &pipeline.Deferred{Job: "b"}
	env.mustRun("push acme/api aaaa")
	finishPlan("1.0", p)
	followUp("1.1", "a;of=test;shard=1/2")
	followUp("1.2", "b;of=test;shard=2/2")
	env.reportDurations("1.3", Passed, 1, 10)
	env.reportDurations("1.4", Passed, 2, 20)
	env.mustRun("push acme/api aaaa retry=1 job=1") // plans the first job again, and reuses the second
	followUp("2.1", "a;of=test;shard=1/2")
	env.wantDurations(nil, "1.3", "1.4", "2.3", "2.4")
}

func TestDurationsAreBounded(t *testing.T) {
	var older DurationTable
	for key := range uint32(MaxDurations + 10) {
		older = older.Append(key, time.Second)
	}
	got := maps.Collect(mergeDurations(DurationTable(nil).Append(1<<20, time.Minute), older).All())
	if len(got) != MaxDurations || got[1<<20] != time.Minute {
		t.Errorf("%d entries, the new one has %s", len(got), got[1<<20])
	}
	env := newGraphEnv(t)
	for i := 1; i <= maxDurationRecords+1; i++ {
		env.mustRun("push acme/api %[1]d\nassign %[1]d.0 n1\nfinish %[1]d.0 passed jobs=a;of=test%[1]d;shard=1/1", i)
		env.reportDurations(fmt.Sprintf("%d.1", i), Passed, 1, 1)
	}
	r, _ := env.state.Repo("acme/api")
	if n := len(r.Durations); n != maxDurationRecords || r.Durations[n-1].Job != "test2" {
		t.Errorf("%d records, the oldest is of %s", n, r.Durations[n-1].Job)
	}
}
