package nativedocker

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
)

var githubCache = lazyregexp.New(`(?m)^(.*[\s,"])?type=gha\b.*\n?`)

// WithoutGitHubCache returns the variables that remove type=gha from the inputs of the real build-push-action, if env has it.
// BuildKit runs outside the job's network, so it cannot reach the job's cache service, and would fail to export.
func WithoutGitHubCache(uses string, env []string) (changed []string) {
	if dockerinputs.ActionOf(uses) != dockerinputs.BuildPush {
		return nil
	}
	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		if (name == "INPUT_CACHE-FROM" || name == "INPUT_CACHE-TO") && githubCache.MatchString(value) {
			changed = append(changed, name+"="+githubCache.ReplaceAllString(value, ""))
		}
	}
	return changed
}
