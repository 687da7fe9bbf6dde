package fsm

// This file selects the variables of isolated plugins for JobGrant. A variable such as PATH or HTTPS_PROXY can reveal
// the plugin's restricted secret, so it must come from that secret's scope or a wider one.

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/grant"
)

// isolatePlugins limits the variables of the steps that name one of g.PluginSecrets.
func (p policy) isolatePlugins(g *grant.Grant, j *Job) {
	if len(g.PluginSecrets) == 0 {
		return
	}
	jobOwner := j.Repo
	for i := range j.Spec.Steps {
		step, owner, isolated := &j.Spec.Steps[i], j.Repo, false
		for _, name := range step.SecretNames() {
			if secret, ok := p.jobSecret(j, name); ok && slices.Contains(g.PluginSecrets, name) {
				owner, isolated = widerScope(owner, secret.Repo), true
			}
		}
		if isolated && step.Skip == "" {
			p.withholdPluginSecrets(g, j, i, owner)
		}
		jobOwner = widerScope(jobOwner, owner)
	}
	p.grantPluginVariables(g, jobOwner)
}

// withholdPluginSecrets selects the entries of "secrets" that step i does not get, because it has a restricted secret
// of the scope owner.
func (p policy) withholdPluginSecrets(g *grant.Grant, j *Job, i int, owner string) {
	step := &j.Spec.Steps[i]
	for _, name := range slices.Compact(slices.Sorted(slices.Values(slices.Concat(j.Spec.Secrets, step.Secrets)))) {
		secret, stored := p.jobSecret(j, name)
		var origin string
		switch {
		case strings.HasPrefix(name, "PLUGIN_"): // "settings" can set such a variable anyway
			continue
		case g.Vault[name] != "": // the file's author may choose its value
			origin = "is in Vault"
		case stored && isNarrower(secret.Repo, owner):
			origin = "has a narrower scope"
		default:
			continue
		}
		if g.WithheldSecrets == nil {
			g.WithheldSecrets = make(map[int][]string)
		}
		g.WithheldSecrets[i] = append(g.WithheldSecrets[i], name)
		withhold(g, "variable "+name+" in step "+step.Name, fmt.Sprintf(
			`the plugin has a restricted secret of %s, and secret %s %s; pass it in "settings"`,
			describeScope(owner), name, origin))
	}
}

// grantPluginVariables selects the settings' variables for plugins that receive a secret of the scope owner.
func (p policy) grantPluginVariables(g *grant.Grant, owner string) {
	trusted := p.variables(owner)
	for _, name := range slices.Sorted(maps.Keys(g.Variables)) {
		if value, ok := trusted[name]; ok && value == g.Variables[name] {
			g.PluginVariables = append(g.PluginVariables, name)
			continue
		}
		withhold(g, "variable "+name+" in plugins with a restricted secret",
			fmt.Sprintf("the secret belongs to %s, and the variable is set in a narrower scope", describeScope(owner)))
	}
}
