package e2e

import (
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// testDetectedTests checks each source of tests, and the setting that turns them off.
func (s *workflowSuite) testDetectedTests(t *testing.T, r workflowRepo) {
	const text = `
on: push
jobs:
  upload:
    runs-on: ubuntu-latest
    steps:
      - run: for n in kept deleted local; do echo "<testsuite><testcase name='$n'/></testsuite>" >$n.xml; done
      - {uses: acme/actions/artifact@v1, with: {upload: kept.xml}}
      - {uses: acme/actions/artifact@v1, with: {upload: deleted.xml}}
      - run: rm deleted.xml
  download:
    needs: upload
    runs-on: ubuntu-latest
    steps:
      - {uses: acme/actions/artifact@v1, with: {download: kept.xml}}
  print:
    runs-on: ubuntu-latest
    steps:
      - run: printf '1..2\nok 1 - empty\nnot ok 2 - total\n'; false
`
	expect := func(text string, want ...string) {
		t.Helper()
		tests, err := s.c.Tests(t.Context(), r.run(text, fsm.Failed).ID)
		must(t, err)

		var got []string
		for _, j := range tests.Jobs {
			got = append(got, fmt.Sprintf("%s: %d passed, %d failed", j.Name, j.Report.Passed, j.Report.Failed))
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("tests: %q, want %q", got, want)
		}
	}

	expect(text, "ci/print: 1 passed, 1 failed", "ci/upload: 3 passed, 0 failed")

	r.set("detect-reports", "false")
	expect(text + "# another commit\n")
}
