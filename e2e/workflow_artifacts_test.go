package e2e

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// testNativeArtifacts passes files with actions whose own code transfers nothing, and only leaves the file "action-ran".
func (s *workflowSuite) testNativeArtifacts(t *testing.T, r workflowRepo) {
	for _, name := range []string{"actions/upload-artifact", "actions/download-artifact"} {
		action := s.actions.repository(t, name)
		publish(t, action, map[string]string{
			"action.yml": "inputs: {name: {}, path: {}}\nruns: {using: node24, main: main.js}\n",
			"main.js":    "require('fs').writeFileSync('action-ran', '')\n",
		})
		_, err := action.Git("tag", "v4")
		must(t, err)
	}

	b := r.run(`
on: push
jobs:
  build:
    runs-on: ubuntu-latest
    steps:
      - run: mkdir -p dist/sub; echo program >dist/sub/app; echo "<testsuite><testcase name='a'/></testsuite>" >a.xml
      - {uses: actions/upload-artifact@v4, with: {name: dist, path: dist}}
      - {uses: actions/upload-artifact@v4, with: {name: report, path: a.xml}}
      - run: rm a.xml; test ! -e action-ran
      - {uses: actions/upload-artifact@v4, with: {path: none}}
      - run: test -e action-ran
  test:
    needs: build
    runs-on: ubuntu-latest
    steps:
      - {uses: actions/download-artifact@v4, with: {path: all}}
      - run: grep program all/dist/sub/app; test -O all/report/a.xml; test ! -e action-ran
      - {uses: actions/download-artifact@v1}
      - run: test -e action-ran
`, fsm.Passed)

	list, err := s.c.NamedArtifact(t.Context(), job(t, b, "ci/build").ID, 0, "dist")
	if err != nil || len(list.Files) != 1 || list.Files[0].Path != "dist/sub/app" {
		t.Errorf("the artifact has %+v, with the error %v", list.Files, err)
	}

	tests, err := s.c.Tests(t.Context(), b.ID)
	if err != nil || len(tests.Jobs) != 1 || tests.Jobs[0].Name != "ci/build" {
		t.Errorf("the jobs with tests are %+v, with the error %v", tests.Jobs, err)
	}
}
