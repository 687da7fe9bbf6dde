package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// resultDirective parses the script lines for jobs with "reuse".
func (env *scriptEnv) resultDirective(f []string) (func() string, bool) {
	switch f[0] {
	case "protect": // protect REPO: adds a repository whose protected ref is main
		add := &AddRepo{Name: f[1], CloneURL: "git://" + f[1], DefaultBranch: "main", By: "admin"}
		return func() string { return env.apply([]Command{{At: env.at, AddRepo: add}}) }, true
	case "reusable":
		// reusable REPO SHA [options of push] [verify=RESULT]: adds a build with one job that has "reuse", and places
		// that job on n1. It prints only the job's result scopes.
		return func() string { return env.startReusable(f[1:]) }, true
	case "ran":
		// ran JOB STATUS KEY [scope=S] [step=STATUS] [summary=BYTES] [options of finish]: the job reports its own result
		return func() string { return env.finishReusable(f) }, true
	case "take": // take JOB KEY: the job reuses the result for KEY, or prints why it cannot
		return func() string { return env.takeResult(env.job(f[1]), f[2]) }, true
	case "results": // prints the stored results
		return func() string {
			var b strings.Builder
			for r := range values(env.state.results) {
				fmt.Fprintf(&b, "%s %s %s: job %s, failed: %v\n", r.Repo, r.Scope, r.Key, r.Job, r.Failed)
			}
			return b.String()
		}, true
	}
	return nil, false
}

func (env *scriptEnv) startReusable(args []string) string {
	id := env.state.nextBuild
	env.block(fmt.Sprintf("push %s\nassign %d.0 n1", strings.Join(args, " "), id))
	finish := env.command(strings.Fields(fmt.Sprintf("finish %d.0 passed jobs=a;reuse;retry=1/failure/3 cpu=1 head=%s", id, args[1])))
	finish.At = env.at
	if b, _ := env.state.Build(id); env.state.NeedsVerification(b) {
		result := Verification(options(args).get("verify", string(Verified)))
		finish.FinishAttempt.Outcome.Verification = &RefVerification{Result: result, Head: args[1]}
	}
	env.apply([]Command{finish})
	env.block(fmt.Sprintf("assign %d.1 n1", id))
	b, _ := env.state.Build(id)
	return fmt.Sprintf("job %d.1 reads %s\n", id, strings.Join(env.state.ResultScopes(b), " "))
}

func (env *scriptEnv) finishReusable(f []string) string {
	c, opt := env.command(slices.Concat([]string{"finish"}, f[1:])), options(f)
	b, _ := env.state.Build(c.FinishAttempt.Ref.Job.Build)
	o := &c.FinishAttempt.Outcome
	o.Reuse = &ReuseReport{Scope: opt.get("scope", env.state.ResultScopes(b)[0]), Key: f[3]}
	o.Steps = []StepResult{{Name: "s", Status: Status(opt.get("step", f[2]))}}
	o.Outputs, o.Summary = map[string]string{"by": f[1]}, strings.Repeat("x", int(opt.num(env, "summary", 0)))
	c.At = env.at
	if out := env.apply([]Command{c}); strings.HasPrefix(out, "rejected") {
		return out
	}
	return ""
}

// takeResult does what a node does for a job with "reuse".
func (env *scriptEnv) takeResult(id JobID, key string) string {
	j, _ := env.state.Job(id)
	b, _ := env.state.Build(id.Build)
	r, ok := env.state.JobResult(j.Repo, env.state.ResultScopes(b), j.Name, key)
	switch {
	case env.state.MustRun(j):
		return "must run\n"
	case !ok:
		return "no result\n"
	case r.Key != key:
		return fmt.Sprintf("job %s had the key %s\n", r.Job, r.Key)
	case r.Failed:
		return fmt.Sprintf("job %s failed\n", r.Job)
	}
	env.apply([]Command{{At: env.at, FinishAttempt: &FinishAttempt{Ref: env.ref(id.String(), nil), Outcome: Outcome{
		Status: Passed, Outputs: r.Outputs, Artifacts: r.Artifacts, Reuse: &ReuseReport{Scope: r.Scope, Key: key, From: &r.Job},
	}}}})
	j, _ = env.state.Job(id)
	return fmt.Sprintf("job %s: %s, reused from %s, outputs %v\n", id, j.Status, j.ReusedFrom, j.Outputs)
}

// A pull request that stores many results evicts only its own, and a repository's oldest results go first.
func TestResultsAreBounded(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	store := func(key, push string) {
		id := env.state.nextBuild
		env.block(fmt.Sprintf("pass 1s\nreusable acme/api %04d %s\nran %d.1 passed %s summary=100000", id, push, id, key))
	}
	has := func(scope, key string) bool {
		r, ok := env.state.JobResult("acme/api", []string{scope}, "a", key)
		return ok && r.Key == key
	}
	const main, fork = "repository:refs/heads/main", "fork:pull/fork/refs/pull/7/head#7"
	env.block("node n1")
	store("first", "")
	for i := range 100 {
		store(fmt.Sprint("fork", i), "pr=7 fork=1")
	}
	if !has(main, "first") || has(fork, "fork0") || !has(fork, "fork99") {
		t.Errorf("after the pull request's builds:\n%s", env.block("results"))
	}
	for i := range 100 { // each command also runs Verify, which checks the limits
		store(fmt.Sprint("main", i), "")
	}
	if has(main, "first") || !has(main, "main99") {
		t.Errorf("after the branch's builds:\n%s", env.block("results"))
	}
}

func TestResultsFollowTheirRepository(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState()}
	env.block("node n1\nprotect acme/api\nreusable acme/api aaaa\nran 1.1 passed k")
	env.apply([]Command{{RenameRepo: &RenameRepo{From: "acme/api", To: "acme/web", By: "admin"}}})
	if got, want := env.block("results"), "acme/web protected:refs/heads/main k: job 1.1, failed: false\n"; got != want {
		t.Errorf("after the rename: %q, want %q", got, want)
	}
	env.apply([]Command{{RemoveRepo: &RemoveRepo{Name: "acme/web", By: "admin"}}})
	if got := env.block("results"); got != "" {
		t.Errorf("after the removal: %q", got)
	}
}

func TestNoResultScopesBeforeAllNodesSupportThem(t *testing.T) {
	env := &scriptEnv{t: t, state: New()}
	if got := env.block(fmt.Sprintf("raise to=%d\nnode n1\nreusable acme/api aaaa", stateversion.Reuse-1)); !strings.HasSuffix(got, "reads \n") {
		t.Errorf("got %q, want no scopes", got)
	}
}
