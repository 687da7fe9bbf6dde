package testhistory

import "testing"

// Without -v, go test prints no test that passes, so a job that passes has no report.
func TestPassWithoutReport(t *testing.T) {
	checkScenarios(t, failing, map[string]scenario{
		"ends a failure":   {"main a|t: -x printed; main b|t: =test", ""},
		"is the last pass": {"main a|t: =test; main b|t: -x printed", "x [t] since 2, not_failed 1, 0 untested"},
		"job with reports": {"main a|t: -x; main b|t: =test", "x [t] since 1"},
		"failed job":       {"main a|t: -x printed; main b|t: !lint", "x [t] since 1"},
	})
	checkScenarios(t, flaky(mainRef), map[string]scenario{
		"at the same commit": {"main a|t: -x printed; retry 1|t: =test", "x failed 1 cost 1"},
		"in a shard":         {"main a|test (1/2): -x printed > =test|test (2/2): =test", "x failed 1 cost 0"},
		"moved to another shard": {
			"main a|test (1/2): -x printed|test (2/2): =test; retry 1|test (1/2): =test|test (2/2): -x printed", "",
		},
		"at another commit": {"main a|t: -x printed; main b|t: =test", ""},
	})
}
