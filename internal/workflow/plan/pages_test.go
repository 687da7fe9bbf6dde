package plan

import (
	"slices"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
)

func TestSiteIsBuiltWithoutPages(t *testing.T) {
	const upload, deploy = "actions/upload-pages-artifact@v3", "actions/deploy-pages@v4"
	for _, tt := range []struct {
		forge, builds, deploys string
		skips                  bool
	}{
		{"gitea", upload, deploy, true},
		{"github", upload, deploy, false},
		{"gitea", upload, "acme/deploy@v1", false},
		{"gitea", "acme/deploy@v1", deploy, false},
	} {
		in := ci("a: {runs-on: linux, steps: [{uses: actions/configure-pages@v5}, {run: hugo}, {uses: "+tt.builds+"}]}",
			"b: {runs-on: linux, needs: a, steps: [{uses: "+tt.deploys+"}]}")
		in.Work.Workflow.Run.Forge = tt.forge

		skipped := mustPlan(t, in).Jobs[0].Workflow.SkippedActions
		if slices.Contains(skipped, workflow.ConfigurePages) != tt.skips {
			t.Errorf("%+v: the job skips %q", tt, skipped)
		}
	}
}
