package api

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

// Limits of the stored settings. Every voter keeps them in memory, and a job's variables must fit into its environment.
const (
	maxVariables     = 200       // of one scope
	maxVariableBytes = 128 << 10 // of one scope
	maxSettingBytes  = 32 << 20  // of all scopes together
	maxChangeBytes   = 192 << 10 // of one encoded command; a Raft entry holds 256 KiB
	settingOverhead  = 256       // bytes counted for each setting in addition to its text
)

// SettingChanges is a change to the settings of one scope.
type SettingChanges struct {
	Set   map[string]string `json:"set,omitempty" maxProperties:"250" doc:"New values as text, by setting name; a variable is named var.NAME"`
	Unset []string          `json:"unset,omitempty" maxItems:"250" doc:"Names of the settings to unset"`
}

// prepareSettings checks that the caller may make the changes, validates the values and encrypts the secret ones. repo
// is a repository, a group, or empty for the cluster; it need not exist. The error is a Problem.
func prepareSettings(ctx context.Context, sealer Sealer, repo string, changes SettingChanges) (*fsm.ChangeSettings, error) {
	if err := checkSettingScope(ctx, repo); err != nil {
		return nil, err
	}
	command := &fsm.ChangeSettings{Repo: repo, Unset: changes.Unset, By: callerOf(ctx).Name}
	for _, name := range changes.Unset {
		if _, both := changes.Set[name]; both {
			return nil, problem(http.StatusUnprocessableEntity, CodeInvalid, "%.60s is both set and unset", name)
		}
		d, err := findSetting(name, repo)
		if err == nil {
			err = checkUnset(ctx, d, repo)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, name := range slices.Sorted(maps.Keys(changes.Set)) {
		value, err := prepareSetting(ctx, sealer, repo, name, changes.Set[name])
		if err != nil {
			return nil, err
		}
		command.Set = append(command.Set, value)
	}
	if err := cmp.Or(checkSettingLimits(stateOf(ctx), command), checkBackupSettings(stateOf(ctx), changes)); err != nil {
		return nil, err
	}
	return command, nil
}

func prepareSetting(ctx context.Context, sealer Sealer, repo, name, value string) (fsm.SettingValue, error) {
	out := fsm.SettingValue{Name: name}
	d, err := findSetting(name, repo)
	if err != nil {
		return out, err
	}
	if value, err = d.Parse(value); err != nil {
		return out, invalidSetting(err)
	}
	if name == settings.BuildForks && value == fsm.ApproveForks && !stateOf(ctx).SupportsForkApproval() {
		return out, problem(http.StatusConflict, CodeConflict, "%s: upgrade all nodes before you set it to %s", name, value)
	}
	if name == settings.Capabilities && !stateOf(ctx).SupportsCapabilities() {
		return out, problem(http.StatusConflict, CodeConflict, "%s: upgrade all nodes before you set it", name)
	}
	grantsEngine := name == settings.Capabilities && strings.Contains(value, string(pipeline.CapEngine))
	if grantsEngine && stateOf(ctx).Version() < stateversion.SafeDefaults {
		return out, problem(http.StatusConflict, CodeConflict, "%s: upgrade all nodes before you grant engine", name)
	}
	if !callerOf(ctx).ClusterWide() {
		if err := d.CheckScopedAdmin(value, settings.For(stateOf(ctx), repo)); err != nil {
			return out, problem(http.StatusForbidden, CodeForbidden, "%s", err)
		}
	}
	if err := checkProtectionChange(ctx, name, repo); err != nil {
		return out, err
	}
	if definesProtection(name) || name == settings.AllowTriggers {
		out.AdminOf = widestAdminScope(ctx, repo)
	}
	if !d.Secret {
		out.Value = value
	} else if out.Sealed, err = sealer.Seal(repo, fsm.SealedSetting(name), value); err != nil {
		return out, problem(http.StatusUnprocessableEntity, CodeInvalid, "%s: %s", name, err)
	}
	return out, nil
}

// findSetting returns the definition of a setting that can be set in a scope. The error is a Problem.
func findSetting(name, repo string) (settings.Definition, error) {
	d, err := settings.Find(name)
	if err == nil {
		err = d.CheckScope(repo)
	}
	if err != nil {
		return d, invalidSetting(err)
	}
	return d, nil
}

func invalidSetting(err error) *Problem {
	return problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err)
}

// settingScope matches the name of a repository or group.
var settingScope = lazyregexp.New(`^[\pL\pM\pN_.+~@-]+(/[\pL\pM\pN_.+~@-]+)*(/\*\*)?$`)

// checkSettingScope returns a Problem if a scope is malformed or outside the caller's repositories.
func checkSettingScope(ctx context.Context, repo string) error {
	if repo != "" && !settingScope.MatchString(repo) {
		return problem(http.StatusUnprocessableEntity, CodeInvalid,
			"repo %.80q: use a repository such as acme/api, or a group such as acme/**", repo)
	}
	if !callerOf(ctx).CanSee(repo) {
		return outOfScope(ctx, repo)
	}
	return nil
}

// checkSettingLimits returns a Problem if a command is too large, or would store too much.
func checkSettingLimits(state *fsm.State, c *fsm.ChangeSettings) error {
	if len(c.Set) == 0 {
		return nil
	}
	sizes, total := make(map[string]int), 0 // sizes describes the scope after the change
	for s := range state.Settings() {
		if size := len(s.Name) + len(s.Value) + len(s.Sealed); s.Repo == c.Repo {
			sizes[s.Name] = size
		} else {
			total += settingOverhead + len(s.Repo) + size
		}
	}
	for _, name := range c.Unset {
		delete(sizes, name)
	}
	for _, v := range c.Set {
		sizes[v.Name] = len(v.Name) + len(v.Value) + len(v.Sealed)
	}
	variables, variableBytes := 0, 0
	for name, size := range sizes {
		total += settingOverhead + len(c.Repo) + size
		if strings.HasPrefix(name, settings.VariablePrefix) {
			variables, variableBytes = variables+1, variableBytes+size
		}
	}
	tooLarge := func(format string, args ...any) error {
		return problem(http.StatusRequestEntityTooLarge, CodeTooLarge, format, args...)
	}
	switch encoded, _ := json.Marshal(c); { // encoding strings cannot fail
	case len(encoded) > maxChangeBytes:
		return tooLarge("the change has %d bytes as JSON; the limit is %d: set fewer or shorter values",
			len(encoded), maxChangeBytes)
	case variables > maxVariables || variableBytes > maxVariableBytes:
		return tooLarge("the scope would have %d variables with %d bytes; the limits are %d and %d: unset some first",
			variables, variableBytes, maxVariables, maxVariableBytes)
	case total > maxSettingBytes:
		return tooLarge("all settings together would exceed %d MiB: unset some first", maxSettingBytes>>20)
	}
	return nil
}
