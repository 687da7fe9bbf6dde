package api

import (
	"context"
	"net/http"

	"github.com/codepr/narwhal/internal/settings"
)

// checkUnset returns a Problem if the caller may not unset a setting of a scope.
func checkUnset(ctx context.Context, d settings.Definition, repo string) error {
	if callerOf(ctx).ClusterWide() {
		return nil
	}
	if err := d.CheckScopedUnset(stateOf(ctx), repo); err != nil {
		return problem(http.StatusForbidden, CodeForbidden, "%s", err)
	}
	return nil
}

// checkUnsetAll returns a Problem if the caller may not unset all settings of a repository, as removing it does.
func checkUnsetAll(ctx context.Context, repo string) error {
	for s := range stateOf(ctx).SettingsOf(repo) {
		d, _ := settings.Lookup(s.Name)
		if err := checkUnset(ctx, d, repo); err != nil {
			return err
		}
	}
	return nil
}

// checkAllUsable returns a Problem if a setting would have no effect with the repository's recorded clone URL.
func checkAllUsable(ctx context.Context, repo string, names []string) error {
	cloneURL := ""
	if r, ok := stateOf(ctx).Repo(repo); ok {
		cloneURL = r.CloneURL
	}
	for _, name := range names {
		if err := checkUsable(name, cloneURL); err != nil {
			return invalidSetting(err)
		}
	}
	return nil
}
