package plan

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func followUp(t *testing.T, in Input, placeholder pipeline.Job, state jobspec.States, results ...jobspec.Result) []pipeline.Job {
	t.Helper()
	if placeholder.Deferred == nil {
		t.Fatalf("%s is not a placeholder", placeholder.Name)
	}
	in.Work.Workflow = &jobspec.Assignment{Placeholder: placeholder.Workflow, State: state, Needs: results}
	p, err := FollowUp(in)
	if err != nil {
		t.Fatal(err)
	}
	return p.Jobs
}

func passed(key, output, value string) jobspec.Result {
	return jobspec.Result{Key: key, Result: "success", Outputs: map[string]string{output: value}}
}

func TestMatrixFromOutput(t *testing.T) {
	in := ci("a: {RUNS}", `b: {needs: a, strategy: {matrix: "${{ fromJSON(needs.a.outputs.m) }}"}, environment: prod,
    env: {K: "${{ secrets.K }}"}, RUNS}`, `c: {needs: b, env: {R: "${{ needs.b.result }}"}, RUNS}`)
	first := runnable(t, in)
	equal(t, each(first, edges), "ci/a[]; ci/b[ci/a]; ci/c[ci/b]")
	equal(t, first[2].Deferred, nil) // only its steps read needs
	equal(t, append(first[1].Workflow.Secrets, first[1].Environment), []string{"GITHUB_TOKEN", "K", "prod"})

	jobs := followUp(t, in, first[1], jobspec.Succeeded, passed("a", "m", `{"n": [1, 2]}`))
	equal(t, each(jobs, func(j pipeline.Job) string { return edges(j) + j.Workflow.Key + j.Workflow.Failure }), "ci/b (1)[]b; ci/b (2)[]b")
	jobs = followUp(t, in, first[1], jobspec.Succeeded, passed("a", "m", "{"))
	if len(jobs) != 1 || !strings.Contains(jobs[0].Workflow.Failure, "ci.yml:4:17: strategy:") {
		t.Errorf("got %+v", jobs[0].Workflow)
	}
}

func TestConditionOnResult(t *testing.T) {
	in := ci("a: {RUNS}", `b: {needs: a, if: "always() && needs.a.result == 'failure'", RUNS}`,
		`c: {needs: a, if: "needs.a.outputs.x == 1", RUNS}`, `d: {needs: a, if: "failure() && needs.a.outputs.x == 1", RUNS}`)
	first := runnable(t, in)
	equal(t, []jobspec.States{first[1].Workflow.RunsIf, first[2].Workflow.RunsIf}, []jobspec.States{jobspec.AllStates, jobspec.Succeeded})
	skipped := func(i int, state jobspec.States, r jobspec.Result) bool {
		return followUp(t, in, first[i], state, r)[0].Skip != ""
	}
	equal(t, []bool{
		skipped(1, jobspec.Failed, jobspec.Result{Key: "a", Result: "failure"}), skipped(1, jobspec.Succeeded, passed("a", "x", "1")),
		skipped(2, jobspec.Succeeded, passed("a", "x", "1")), skipped(2, jobspec.Succeeded, passed("a", "x", "2")),
		skipped(3, jobspec.Succeeded, passed("a", "x", "1")),
	}, []bool{false, true, false, true, true})
}

func TestRunnerIsFixedUnlessAnOutputCanSelectIt(t *testing.T) {
	const output, steps = `"${{ needs.a.outputs.v }}"`, `, steps: [{run: make}]`
	const call = usesLib + `, with: {v: ` + output + `}`
	matrix := func(value string) string { return `strategy: {matrix: {v: [` + value + `]}}, ` }

	for _, tt := range []struct {
		job, calledRunner string
		want              bool
	}{
		{`runs-on: host` + steps, "", true},
		{matrix(output) + `runs-on: host` + steps, "", true},
		{matrix("host") + `runs-on: "${{ matrix.v }}"` + steps, "", true},
		{call, "host", true},
		{`runs-on: ` + output + steps, "", false},
		{matrix(output) + `runs-on: "${{ matrix.v }}"` + steps, "", false},
		{call, `"${{ inputs.v }}"`, false},
	} {
		in := push(files{
			"ci.yml":  file("push", "a: {RUNS}", "b: {needs: a, if: needs.a.outputs.v, "+tt.job+"}"),
			"lib.yml": file("{workflow_call: {inputs: {v: {type: string}}}}", "c: {runs-on: "+tt.calledRunner+steps+"}"),
		})

		j := followUp(t, in, runnable(t, in)[1], jobspec.Succeeded, passed("a", "v", "host"))[0]
		if j.Labels["host"] == "" || j.Workflow.FixedRunner != tt.want {
			t.Errorf("%+v: labels %v, fixed = %t", tt, j.Labels, j.Workflow.FixedRunner)
		}
	}
}

func TestCallThatReadsNeeds(t *testing.T) {
	in := withLib("a: {RUNS}", `c: {needs: a, strategy: {matrix: {to: [eu, us]}}, `+usesLib+`, secrets: inherit,
    with: {target: "${{ matrix.to }}", count: "${{ needs.a.outputs.n }}"}}`, "z: {needs: c, RUNS}")
	first := runnable(t, in)
	equal(t, first[1].Workflow.Environments, []string{"eu", "us"})
	equal(t, first[1].Workflow.Secrets, []string{"GITHUB_TOKEN", "KEY"})
	equal(t, programOf(t, first[2]).Needs[0].Jobs[0].Key, "c/build")

	jobs := followUp(t, in, first[1], jobspec.Succeeded, passed("a", "n", "5"))
	equal(t, each(jobs, func(j pipeline.Job) string { return edges(j) + j.Environment + j.Workflow.Failure }),
		"ci/c (eu)/build[]; ci/c (eu)/publish[ci/c (eu)/build]eu; ci/c (us)/build[]; ci/c (us)/publish[ci/c (us)/build]us")
	if !strings.Contains(jobs[0].Workflow.Contexts, `"count":5`) {
		t.Errorf("contexts %s", jobs[0].Workflow.Contexts)
	}
}

func TestOutputThatReadsALateInputIsAMistake(t *testing.T) {
	in := push(files{
		"ci.yml":  file("push", "a: {RUNS}", `c: {needs: a, `+usesLib+`, with: {x: "${{ needs.a.outputs.n }}"}}`),
		"lib.yml": file(`{workflow_call: {inputs: {x: {type: string}}, outputs: {y: {value: "${{ inputs.x }}"}}}}`, "b: {RUNS}"),
	})
	data, _ := in.Tree.ReadFile(".github/workflows/ci.yml")
	w, _ := workflow.Read(".github/workflows/ci.yml", data)
	errs, _ := Check(w, in.Tree, jobspec.Runners{})
	if failure := mustPlan(t, in).Jobs[1].Workflow.Failure; failure == "" || errs.Error() != failure {
		t.Errorf("the job fails with %q, and Check reports %q", failure, errs)
	}
}

func TestPlaceholderInsideACall(t *testing.T) {
	in := push(files{
		"ci.yml": file("push", "a: {RUNS}", "c: {needs: a, "+usesLib+`, with: {v: "${{ needs.a.outputs.v }}"}}`),
		"lib.yml": file("{workflow_call: {inputs: {v: {type: string}}}}",
			"a: {RUNS}", `b: {needs: a, name: "${{ inputs.v }} ${{ needs.a.outputs.v }}", RUNS}`),
	})
	outer := passed("a", "v", "outer")
	called := followUp(t, in, runnable(t, in)[1], jobspec.Succeeded, outer)
	jobs := followUp(t, in, called[1], jobspec.Succeeded, passed("c/a", "v", "inner"), outer)
	equal(t, each(jobs, name)+": "+each(jobs, title), "ci/c/b: c / outer inner")
	equal(t, jobs[0].Workflow.Calls, called[0].Workflow.Calls)
}

func TestOutputCannotWidenAccess(t *testing.T) {
	for job, output := range map[string]string{
		`{needs: a, ` + usesLib + `, with: {target: "${{ needs.a.outputs.v }}"}}`:      "prod",
		`{needs: a, container: {image: a, options: "${{ needs.a.outputs.v }}"}, RUNS}`: "--privileged",
	} {
		in := withLib("a: {RUNS}", "b: "+job)
		jobs := followUp(t, in, runnable(t, in)[1], jobspec.Succeeded, passed("a", "v", output))
		j := jobs[len(jobs)-1]
		if !strings.Contains(j.Workflow.Failure, "cannot depend on") || j.Environment != "" || j.Host != nil || j.Services != nil {
			t.Errorf("%s: failure %q, environment %q, host %v", job, j.Workflow.Failure, j.Environment, j.Host)
		}
	}
}

func TestImageFromOutputKeepsItsAccess(t *testing.T) {
	in := ci("a: {RUNS}", `b: {needs: a, container: {image: "${{ needs.a.outputs.v }}", options: --privileged},
    services: {s: {image: "app:${{ needs.a.outputs.v }}", env: {K: "${{ secrets.K }}"}}}, RUNS}`)
	placeholder := runnable(t, in)[1]
	j := followUp(t, in, placeholder, jobspec.Succeeded, passed("a", "v", "built"))[0]
	equal(t, j.Workflow.Failure+j.Image+" "+j.Services[0].Image, "built app:built")
	equal(t, placeholder.Workflow.Secrets, []string{"GITHUB_TOKEN", "K"})
	for _, job := range []pipeline.Job{placeholder, j} {
		equal(t, job.Capabilities(), []pipeline.Capability{pipeline.CapPrivileged})
	}
}

func TestOnlyTheConditionSeesIndirectNeeds(t *testing.T) {
	in := ci("a: {RUNS}", "b: {needs: a, RUNS}",
		`c: {needs: b, if: "needs.a.outputs.x == 1", name: "c${{ needs.a.outputs.x }}", RUNS}`)
	job := followUp(t, in, runnable(t, in)[2], jobspec.Succeeded, passed("a", "x", "1"), passed("b", "x", "2"))[0]
	equal(t, []string{job.Skip, job.Workflow.Title}, []string{"", "c"})
	equal(t, len(programOf(t, job).Needs), 1)
}
