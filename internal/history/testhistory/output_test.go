package testhistory

import "testing"

// Without -v, go test prints no test that passes, so a job that passes has no report.
func TestPassWithoutReport(t *testing.T) {
	checkScenarios(t, failing, map[string]scenario{
		"ends a failure":   {"main a|t: -x; main b|t: =test", ""},
		"is the last pass": {"main a|t: =test; main b|t: -x", "x [t] since 2, not_failed 1, 0 untested"},
		"failed job":       {"main a|t: -x; main b|t: !lint", "x [t] since 1"},
	})
	checkScenarios(t, flaky(mainRef), map[string]scenario{
		"at the same commit": {"main a|t: -x; retry 1|t: =test", "x failed 1 cost 1"},
		"at another commit":  {"main a|t: -x; main b|t: =test", ""},
	})
}
