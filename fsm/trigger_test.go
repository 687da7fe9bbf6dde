package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const deployURL = "https://github.com/acme/deploy.git"

var triggersDeploy = pipeline.Job{Name: "deploy", Trigger: &pipeline.Trigger{Repo: "acme/deploy", Wait: true}}

// newTriggerEnv adds acme/deploy, which protects main and has a secret for the tags v*.
func newTriggerEnv(t *testing.T, allow string) trustEnv {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outputs}})
	env.must(Command{AddRepo: &AddRepo{Name: "acme/deploy", CloneURL: deployURL, DefaultBranch: "main", By: "ann"}})
	key := setKey(env.restriction("v*"))
	key.SetSecret.Secret.Repo = "acme/deploy"
	env.must(key)
	env.must(Command{ChangeSettings: &ChangeSettings{
		Repo: "acme/deploy", By: "ann", Set: []SettingValue{{Name: AllowTriggersSetting, Value: allow}},
	}})
	return env
}

// trigger starts a ref of acme/deploy, and returns the updated job.
func (env trustEnv) trigger(j *Job, ref string) *Job {
	env.t.Helper()
	env.must(Command{TriggerBuild: &TriggerBuild{
		Job: j.ID, Commit: Commit{Repo: "acme/deploy", CloneURL: deployURL, SHA: "d", Ref: ref},
	}})
	j, _ = env.Job(j.ID)
	return j
}

func TestTriggerDoesNotRaiseTrust(t *testing.T) {
	const branch = "refs/heads/fix"
	for name, c := range map[string]struct {
		allow, from  string
		verification *RefVerification
		to, refusal  string
	}{
		"protected to protected":     {"acme/api", mainRef, atHead, mainRef, ""},
		"unprotected to unprotected": {"acme/api", branch, atHead, branch, ""},
		"unprotected to protected":   {"acme/api", branch, atHead, mainRef, "this build is of refs/heads/fix"},
		"unprotected to restricted":  {"*", branch, atHead, "refs/tags/v1", "acme/api:any-ref"},
		"claimed ref":                {"acme/api", mainRef, notOnRef, mainRef, "is not on refs/heads/main"},
		"any ref":                    {"acme/*,acme/api:any-ref", branch, atHead, mainRef, ""},
		"any ref of all":             {"*:any-ref", branch, atHead, mainRef, ""},
		"any ref of another":         {"acme/api,acme/web:any-ref", branch, atHead, mainRef, "acme/api:any-ref"},
	} {
		t.Run(name, func(t *testing.T) {
			env := newTriggerEnv(t, c.allow)
			_, j := env.plan(request(EventPush, c.from, nil), c.verification, triggersDeploy)
			j = env.trigger(j, c.to)
			if started := j.Downstream != 0; started != (c.refusal == "") {
				t.Fatalf("job is %s %q, want the refusal %q", j.Status, j.Message, c.refusal)
			}
			if c.refusal != "" {
				env.wantRefusal(j, c.refusal)
			}
		})
	}
}

// A shell could change the outputs that become the inputs of the other build.
func TestProtectedTriggerLimitsShells(t *testing.T) {
	generator := pipeline.Job{Name: "deploy", Generate: &pipeline.Generate{Allow: []string{"trigger"}}}
	for ref, want := range map[string]bool{mainRef: true, "refs/heads/fix": false} {
		for _, job := range []pipeline.Job{triggersDeploy, generator} {
			env := newTriggerEnv(t, "acme/api")
			b, first := env.plan(request(EventPush, ref, nil), atHead, pipeline.Job{Name: "first"}, job)
			if got := env.ShellRestriction(b, first); strings.Contains(got, "job deploy") != want {
				t.Errorf("%s: the restriction is %q", ref, got)
			}
		}
	}
}

func TestDownstreamJobInGroupOfWaitingJob(t *testing.T) {
	for name, c := range map[string]struct {
		wait, perBuild bool
		group          string
		want           Status
	}{
		"group of the job":   {true, false, "deploy", Errored},
		"group of the build": {true, true, "deploy", Errored},
		"other group":        {true, true, "other", Queued},
		"no wait":            {false, true, "deploy", Queued},
	} {
		t.Run(name, func(t *testing.T) {
			env := newTriggerEnv(t, "acme/api")
			_, up := env.plan(request(EventPush, mainRef, nil), atHead, pipeline.Job{
				Name: "deploy", Trigger: &pipeline.Trigger{Repo: "acme/deploy", Wait: c.wait},
				Concurrency: &pipeline.Concurrency{Group: "deploy", Limit: 1, PerBuild: c.perBuild},
			})
			id := env.trigger(up, mainRef).Downstream
			plan := &pipeline.Pipeline{Jobs: []pipeline.Job{
				{Name: "ship", Concurrency: &pipeline.Concurrency{Group: c.group, Limit: 1, PerBuild: c.perBuild}},
			}}
			env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: Outcome{Status: Passed, Plan: plan}}})
			_, j := env.first(id)
			up, _ = env.Job(up.ID)
			if j.Status != c.want || c.want == Errored && (up.Status != Errored || !strings.Contains(j.Message, "job 1.1")) {
				t.Errorf("the downstream job is %s %q, and the trigger job is %s", j.Status, j.Message, up.Status)
			}
		})
	}
}

// awaitsWeb starts build 2 of acme/web from the waiting job 1.1. Build 1 also has a held job, so that it does not end.
const awaitsWeb = `add-repo acme/web
	allow-triggers acme/web acme/api:any-ref
	push acme/api aaaa
	assign 1.0 n1
	finish 1.0 passed jobs=next;await=acme/web,hold;manual,alert:next;on_failure
	trigger 1.1 acme/web
	assign 2.0 n1
	finish 2.0 passed jobs=unit,ship;manual
	assign 2.1 n1
`

func (env *scriptEnv) wantJob(id string, want Status) {
	env.t.Helper()
	if j, _ := env.state.Job(env.job(id)); j.Status != want {
		env.t.Errorf("%s, want %s", jobLine(j), want)
	}
}

func TestTriggerJobGetsFailureSoFar(t *testing.T) {
	for result, want := range map[Status]Status{Passed: Running, Failed: Failed, Errored: Errored, Canceled: Canceled} {
		env := newGraphEnv(t)
		env.mustRun(awaitsWeb+"finish 2.1 %s", result)
		env.wantJob("1.1", want)
		env.wantJob("2.2", Held)
	}
}

func TestRaisingVersionEndsTriggerJobOfFailedBuild(t *testing.T) {
	env := newGraphEnv(t)
	env.state.version = stateversion.Outcomes - 1
	env.mustRun(awaitsWeb + "finish 2.1 failed")
	env.wantJob("1.1", Running)
	env.mustRun("raise")
	env.wantJob("1.1", Failed)
	env.wantJob("1.3", Queued)
}

func TestRetriedTriggerJobIgnoresItsEarlierBuild(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(awaitsWeb + `finish 2.1 failed
		push acme/api aaaa retry=1 job=1
		trigger 1.1 acme/web
		reject 2.2`)
	env.wantJob("1.1", Running)
}

// besideWeb starts build 2 of acme/web from the waiting job 1.1. The other job of build 1 has ended with the first
// argument, and build 2 has the jobs of the second.
const besideWeb = `add-repo acme/web
	allow-triggers acme/web acme/api:any-ref
	push acme/api aaaa
	assign 1.0 n1
	finish 1.0 passed jobs=next;await=acme/web,unit
	assign 1.2 n1
	finish 1.2 %s
	trigger 1.1 acme/web
	assign 2.0 n1
	finish 2.0 passed jobs=%s
`

func TestBuildAwaitsApprovalOfDownstreamBuild(t *testing.T) {
	for _, result := range []Status{Passed, Failed} {
		env := newGraphEnv(t)
		env.mustRun(besideWeb, result, "unit,ship;manual")
		env.wantBuild(Running, Running)
		env.mustRun("assign 2.1 n1\nfinish 2.1 passed")
		env.wantBuild(AwaitingApproval, result)
		env.mustRun("approve 2.2")
		env.wantBuild(Running, Running)
		env.mustRun("assign 2.2 n1\nfinish 2.2 passed")
		env.wantBuild(result, result)
	}
}

func TestRejectedDownstreamJobLeavesNoPass(t *testing.T) {
	env := newGraphEnv(t)
	env.mustRun(besideWeb+"reject 2.1", Passed, "ship;manual")
	env.wantBuild(Canceled, Canceled)
}
