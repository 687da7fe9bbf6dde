package lint

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
)

// forgeRunsURL matches a URL of the repository's own runs that does not start with the variable GITHUB_API_URL.
var forgeRunsURL = lazyregexp.New(`(api\.github\.com|github\.api_url *\}\})/repos/` +
	`(\$\{\{ *github\.repository *\}\}|\$\{?GITHUB_REPOSITORY\}?)/actions/(runs|jobs|artifacts|workflows)\b|` +
	`\b(curl|wget)\b.*github\.event\.workflow_run\.(artifacts_|jobs_)?url\b`)

// scripts warns about commands that cannot reach the services that narwhal runs inside a job.
func (c *checker) scripts(file string, steps []workflow.Step) {
	for i := range steps {
		step := &steps[i]
		if forgeRunsURL.MatchString(step.Run) && !strings.Contains(step.Run, "gh api") {
			c.warnings.add(atStep(file, step, "run: this request goes to the forge, which does not know narwhal's runs; "+
				"start its URL with $GITHUB_API_URL, or use gh"))
		}
		if strings.Contains(step.Run, "type=gha") && workflow.EngineCommand(step.Run) != "" {
			c.warnings.add(atStep(file, step, "run: BuildKit cannot reach the cache type=gha; use type=registry"))
		}
	}
}
