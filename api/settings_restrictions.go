package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/codepr/narwhal/fsm"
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
	return checkProtectionChange(ctx, d.Name, repo)
}

// definesProtection reports whether a setting decides which refs are protected.
func definesProtection(name string) bool {
	return name == settings.ProtectedRefs || name == settings.DefaultBranch
}

// checkProtectionChange returns a Problem if the caller would replace or unset the protected refs that the limit of a
// wider scope relies on. Any other value of the caller's is stored, but does not count for that limit.
func checkProtectionChange(ctx context.Context, name, scope string) error {
	if !definesProtection(name) {
		return nil
	}
	state := stateOf(ctx)
	old, ok := state.Setting(scope, name)
	if !ok || old.Repo != scope || administers(ctx, old.AdminOf) {
		return nil
	}
	for r := range state.Repos() {
		if owner := state.LimitOwner(r.Name); slices.Contains(fsm.SecretScopes(r.Name), scope) && !administers(ctx, owner) {
			return problem(http.StatusForbidden, CodeForbidden,
				"changing %s of %s requires %s, because a secret, capability or trigger of that scope is limited to some refs",
				name, scope, describeAdmin(owner))
		}
	}
	return nil
}

// checkNameRelease returns a Problem if the admin of only this repository removes it while a wider scope
// limits it to some refs. That admin could add the name again, with a remote whose branches they control.
func checkNameRelease(ctx context.Context, repo string) error {
	if owner := stateOf(ctx).LimitOwnerAfterRemoval(repo); owner != repo && widestAdminScope(ctx, repo) == repo {
		return problem(http.StatusForbidden, CodeForbidden,
			"removing %s requires %s, because a secret, capability or trigger of that scope is limited to its refs",
			repo, describeAdmin(owner))
	}
	return nil
}

// administers reports whether the caller is an admin of a repository, a group, or the cluster if scope is empty.
func administers(ctx context.Context, scope string) bool {
	return callerOf(ctx).RoleOn(scope).Allows(fsm.RoleAdmin)
}

// widestAdminScope returns the widest scope around a repository or group that the caller administers, or else scope.
func widestAdminScope(ctx context.Context, scope string) string {
	for _, wider := range slices.Backward(fsm.SecretScopes(scope)) {
		if administers(ctx, wider) {
			return wider
		}
	}
	return scope
}

func describeAdmin(scope string) string {
	if scope == "" {
		return "the role admin for all repositories"
	}
	return "the role admin for " + scope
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
