package node_test

// This file has the scenarios of TestSyntaxesFollowTheSameRules.

// laterSteps ends a job with a step for each condition.
const laterSteps = `
  {SCRIPT: mark next},
  {ALWAYS, SCRIPT: mark teardown},
  {if: always(), SCRIPT: mark always},
  {if: failure(), SCRIPT: mark failure},
  {if: cancelled(), SCRIPT: mark cancelled}]}`

var stepScenarios = []syntaxScenario{{
	name: "job timeout",
	jobs: `
a: {TIMEOUT, steps: [{SCRIPT: sleep 600},` + laterSteps,
	want: "failed: always cancelled teardown",
}, {
	name: "step timeout",
	jobs: `
a: {steps: [{TIMEOUT, SCRIPT: sleep 600},` + laterSteps,
	want: "failed: always failure teardown",
}, {
	name: "failed step",
	jobs: `
a: {steps: [{SCRIPT: false | true; mark pipe; false; mark continued},` + laterSteps,
	want: "failed: always failure pipe teardown",
}, {
	name: "killed step",
	jobs: `
a: {steps: [{SCRIPT: kill -KILL $$},` + laterSteps,
	want: "failed: always failure teardown",
}, {
	name: "allowed failure of a step",
	jobs: `
a: {steps: [{id: s, MAY_FAIL, SCRIPT: exit 1},
  {if: steps.s.outcome == 'failure' && steps.s.conclusion == 'success', SCRIPT: mark allowed},` + laterSteps,
	want: "passed: allowed always next teardown",
}, {
	name: "canceled step",
	jobs: `
a: {steps: [{SCRIPT: mark started; sleep 600},` + laterSteps,
	user: (*syntaxBuild).cancel,
	want: "canceled: always cancelled started teardown",
}, {
	name: "signals",
	jobs: `
a: {steps: [{SCRIPT: "trap 'mark INT; exit' INT; trap 'mark TERM; exit' TERM; mark started;
  while true; do sleep 0.1 || true; done"}]}`,
	user: (*syntaxBuild).cancel,
	want: "canceled: TERM started",
	except: []syntaxDifference{{
		in: asWorkflow, want: "canceled: INT started",
		github: "a step gets INT first", released: "a step of narwhal.yml gets TERM first",
	}},
}, {
	name: "masks",
	jobs: `
a: {env: {KEY: "${{ secrets.KEY }}"}, steps: [
  {SCRIPT: 'echo log=$KEY; echo ::add-mask::added-value; echo log=added-value'},
  {SCRIPT: 'echo log=added-value >&2'}]}`,
	want: "passed: log=*** log=*** log=***",
}, {
	name: "outputs with secrets",
	jobs: `
a: {env: {KEY: "${{ secrets.KEY }}"},
  outputs: {plain: "${{ steps.s.outputs.p }}", key: "${{ steps.s.outputs.k }}", added: "${{ steps.s.outputs.a }}"},
  steps: [
    {id: s, SCRIPT: 'echo ::add-mask::added-value; (echo p=1; echo k=$KEY; echo a=added-value) >>$OUTPUT'},
    {env: {V: "${{ steps.s.outputs.k }}"}, SCRIPT: 'mark "step=$V"'}]}
b: {needs: [a], env: {V: "${{ needs.a.outputs.plain }},${{ needs.a.outputs.key }},${{ needs.a.outputs.added }}"},
  steps: [{SCRIPT: 'mark "job=$V"'}]}`,
	want: "passed: job=1,, step=" + hiddenValue,
}}

// laterJobs has a job for each condition. They depend on the job a, and the last two only indirectly.
const laterJobs = `
next: {needs: [a], steps: [{SCRIPT: mark next}]}
always: {needs: [a], if: always(), env: {R: "${{ needs.a.result }}"}, steps: [{SCRIPT: mark a=$R}]}
failure: {needs: [a], if: failure(), steps: [{SCRIPT: mark failure}]}
cancelled: {needs: [a], if: cancelled(), steps: [{SCRIPT: mark cancelled}]}
not-failure: {needs: [a], if: "!failure()", steps: [{SCRIPT: mark not-failure}]}
not-cancelled: {needs: [a], if: "!cancelled()", steps: [{SCRIPT: mark not-cancelled}]}
deploy: {needs: [next], if: "!failure() && !cancelled()", steps: [{SCRIPT: mark deploy}]}
publish: {needs: [next], if: "!cancelled() && !contains(needs.*.result, 'failure')", steps: [{SCRIPT: mark publish}]}`

// exclusiveSteps ends a job that fails if another one with these steps runs at the same time.
const exclusiveSteps = `steps: [{SCRIPT: mkdir $DIR/lock; sleep 0.3; rmdir $DIR/lock; mark alone}]}`

var jobScenarios = []syntaxScenario{{
	name: "failed job",
	jobs: `
a: {steps: [{SCRIPT: exit 1}]}` + laterJobs,
	want: "failed: a=failure failure not-cancelled",
}, {
	name: "allowed failure of a job",
	jobs: `
a: {MAY_FAIL, steps: [{SCRIPT: exit 1}]}` + laterJobs,
	want: "passed: a=success deploy next not-cancelled not-failure publish",
}, {
	name: "skipped job",
	jobs: `
a: {if: github.event_name == 'schedule', steps: [{SCRIPT: exit 1}]}` + laterJobs,
	want: "passed: a=skipped deploy not-cancelled not-failure publish",
}, {
	name: "canceled job",
	jobs: `
a: {steps: [{SCRIPT: mark started; sleep 600}]}` + laterJobs,
	user: (*syntaxBuild).cancelFirstJob,
	want: "canceled: a=cancelled cancelled started",
	except: []syntaxDifference{{
		in: asWorkflow, want: "canceled: a=cancelled cancelled not-failure started",
		github: "!failure() holds after a cancellation",
	}},
}, {
	name: "rejected job",
	jobs: `
a: {environment: production, steps: [{SCRIPT: mark started}]}` + laterJobs,
	user: (*syntaxBuild).rejectFirstJob,
	want: "canceled: a=cancelled cancelled",
	except: []syntaxDifference{{
		in: asWorkflow, want: "canceled: a=failure failure not-cancelled",
		github: "a rejection fails the job", released: "in narwhal.yml, it starts no job that handles failures",
	}},
}, {
	name: "canceled build",
	jobs: `
a: {steps: [{SCRIPT: mark started; sleep 600}]}` + laterJobs,
	user: (*syntaxBuild).cancel,
	want: "canceled: started",
	except: []syntaxDifference{{
		in: asWorkflow, want: "canceled: a=cancelled cancelled not-failure started",
		github: "a canceled run tests each condition again", released: "no job of narwhal.yml starts in a canceled build",
	}},
}, {
	name: "failure before a job that passed",
	jobs: `
first: {steps: [{SCRIPT: exit 1}]}
a: {needs: [first], ALWAYS, steps: [{SCRIPT: exit 0}]}` + laterJobs,
	want: "failed: a=success failure next not-cancelled",
	except: []syntaxDifference{{
		in: asWorkflow, want: "failed: a=success failure not-cancelled",
		github:   "success() covers all indirect dependencies",
		released: "in narwhal.yml, a job that has passed satisfies its dependents",
	}},
}, {
	name: "failed combination",
	jobs: `
a: {FAIL_FAST, env: {N: "${{ matrix.n }}"}, steps: [{SCRIPT: test $N = 2; sleep 600}]}` + laterJobs,
	want: "failed: a=failure failure not-cancelled",
}, {
	name: "skipped combination",
	jobs: `
a: {MATRIX, if: matrix.n == 2, steps: [{SCRIPT: mark combination}]}` + laterJobs,
	want:   "passed: a=success combination deploy next not-cancelled not-failure publish",
	except: []syntaxDifference{{in: asWorkflow, want: "errored:", github: "a job's condition cannot read matrix"}},
}, {
	name: "output of one combination",
	jobs: `
a: {MATRIX, outputs: {v: "${{ steps.s.outputs.v }}"}, steps: [{id: s, if: matrix.n == 1, SCRIPT: echo v=1 >>$OUTPUT}]}
b: {needs: [a], if: needs.a.outputs.v == 1, steps: [{SCRIPT: mark received}]}`,
	want: "passed: received",
}, {
	name: "group",
	jobs: `
a: {concurrency: $DIR, ` + exclusiveSteps + `
b: {concurrency: $DIR, ` + exclusiveSteps + `
c: {concurrency: $DIR, ` + exclusiveSteps,
	want:   "passed: alone alone alone",
	except: []syntaxDifference{{in: asWorkflow, want: "canceled: alone alone", github: "only the newest job waits"}},
}, {
	name: "group in both kinds of file",
	jobs: `
a: {concurrency: $DIR, ` + exclusiveSteps,
	beside: `
b: {concurrency: $DIR, ` + exclusiveSteps,
	want: "passed: alone alone",
}}
