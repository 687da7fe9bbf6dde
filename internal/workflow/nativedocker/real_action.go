package nativedocker

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
)

var (
	githubCache = lazyregexp.New(`(?m)^(.*[\s,"])?type=gha\b.*\n?`)
	bakeAction  = lazyregexp.New(`(?i)(^|/)docker/bake-action@`)
	bakeCache   = lazyregexp.New(`(?m)^[^=\n]*\.cache-(from|to)\+?=(.*,)?type=gha\b.*\n?`)
)

// WithoutGitHubCache returns the variables that remove type=gha from the inputs of the real build-push-action or
// bake-action, if env has it. BuildKit runs outside the job's network, so it cannot reach the job's cache service, and
// would fail to export.
func WithoutGitHubCache(uses string, env []string) (changed []string) {
	inputs, cache := []string{"INPUT_CACHE-FROM", "INPUT_CACHE-TO"}, githubCache
	if bakeAction.MatchString(uses) {
		inputs, cache = []string{"INPUT_SET"}, bakeCache
	} else if dockerinputs.ActionOf(uses) != dockerinputs.BuildPush {
		return nil
	}

	for _, entry := range env {
		name, value, _ := strings.Cut(entry, "=")
		if slices.Contains(inputs, name) && cache.MatchString(value) {
			changed = append(changed, name+"="+cache.ReplaceAllString(value, ""))
		}
	}
	return changed
}
