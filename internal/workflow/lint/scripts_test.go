package lint

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
)

func TestScriptsThatMissTheServicesOfAJob(t *testing.T) {
	for script, want := range map[string]string{
		"curl https://api.github.com/repos/${{ github.repository }}/actions/runs":  "$GITHUB_API_URL",
		"curl ${{ github.api_url }}/repos/$GITHUB_REPOSITORY/actions/artifacts":    "$GITHUB_API_URL",
		"curl ${{ github.event.workflow_run.artifacts_url }}":                      "$GITHUB_API_URL",
		"echo ${{ github.event.workflow_run.url }}":                                "",
		"docker buildx build --cache-to type=gha .":                                "type=registry",
		"curl $GITHUB_API_URL/repos/$GITHUB_REPOSITORY/actions/runs":               "",
		"curl https://api.github.com/repos/other/tool/actions/runs; echo type=gha": "",
	} {
		c := checker{warnings: make(byFile)}
		c.scripts("ci.yml", []workflow.Step{{Run: script}})

		got := fmt.Sprint(c.warnings)
		if strings.Contains(got, "run:") != (want != "") || !strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %q", script, got, want)
		}
	}
}
