package plan

import "testing"

func TestOnlyConditionsThatNoPushSatisfiesDisableAJob(t *testing.T) {
	for keys, want := range map[string]bool{
		"if: false":               true,
		"if: vars.DEPLOY == 'on'": true,
		"if: inputs.deploy":       true,
		"if: github.event.pull_request.draft == true":                        true,
		"if: github.event.head_commit.message == 'full'":                     false,
		"needs: test, if: needs.test.outputs.api == 'true'":                  false,
		"needs: test, if: failure()":                                         true,
		"needs: test, if: always() && needs.test.result != 'success'":        true,
		"needs: test, if: always() && needs.test.result == 'skipped'":        false,
		`needs: test, if: "always() && contains(needs.*.result, 'failure')"`: true,
		`needs: test, if: "contains(needs.*.outputs.api, 'true')"`:           false,
		"needs: never": true,
		"needs: after": true,
		"needs: [test, never], if: always() && needs.test.outputs.api":  false,
		"needs: [test, never], if: always() && needs.never.outputs.api": true,
	} {
		jobs := mustPlan(t, ci("test: {RUNS}", "never: {if: false, RUNS}", "after: {needs: never, if: always(), RUNS}",
			"job: {"+keys+", RUNS}")).Jobs
		if got := jobs[3].Disabled; got != want {
			t.Errorf("%s: disabled is %t", keys, got)
		}
	}
}

func TestInputsOfACallCanDependOnThePush(t *testing.T) {
	const on = "{workflow_call: {inputs: {list: {type: string}}}}"
	for value, isDynamic := range map[string]bool{"[1]": false, "${{ github.sha && '[1]' }}": true} {
		jobs := mustPlan(t, push(files{
			"ci.yml": file("push", `call: {uses: ./`+dir+`/called.yml, with: {list: "`+value+`"}}`),
			"called.yml": file(on, "skipped: {if: inputs.list == '', RUNS}",
				`matrix: {strategy: {matrix: {n: "${{ fromJSON(inputs.list) }}"}}, RUNS}`),
		})).Jobs

		if jobs[0].Disabled == isDynamic || jobs[1].Workflow.DynamicMatrix != isDynamic {
			t.Errorf("%s: disabled is %t, and dynamic %t", value, jobs[0].Disabled, jobs[1].Workflow.DynamicMatrix)
		}
	}
}
