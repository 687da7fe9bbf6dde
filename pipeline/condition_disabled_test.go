package pipeline

import "testing"

func TestOnlyConditionsThatNoPushSatisfiesDisableAJob(t *testing.T) {
	const head = `env: {FIXED: "no", TEXT: "${NARWHAL_COMMIT_MESSAGE}"}
jobs:
  test: {steps: [{command: make}]}
  job: {needs: [test], steps: [{command: make}], `

	for keys, want := range map[string]bool{
		"if: false":                            true,
		"if: failure()":                        true,
		"if: vars.REGION == 'us'":              true,
		"if: env.FIXED == 'yes'":               true,
		"if: env.TEXT == 'full'":               false,
		"if: github.sha == 'other'":            false,
		"if: needs.test.outputs.api == 'true'": false,
		"when: on_failure":                     true,
		"when: {env: {FIXED: always}}":         true,
		"when: {env: {TEXT: full}}":            false,
		"when: [on_failure, {env: {TEXT: x}}]": false,
	} {
		if got := planWith(t, head+keys+"}", withContexts()).Jobs[1].Disabled; got != want {
			t.Errorf("%s: disabled is %t", keys, got)
		}
	}
}
