package fsm

// This file selects the secrets of a workflow's job for JobGrant. As on GitHub, names ignore case, and a secret that is
// missing or forbidden is empty and does not stop the job.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/grant"
)

// namedSecrets returns the upper-case names of the secrets that a workflow's job and its services name.
func (j *Job) namedSecrets() []string {
	names := slices.Concat(j.workflow().Secrets, j.Spec.SecretNames())
	for i, name := range names {
		names[i] = strings.ToUpper(name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// workflowSecrets returns the secrets that a workflow's job asks for, whatever their restrictions are. For each name,
// the narrowest scope wins, and then the spelling in upper case.
func (p policy) workflowSecrets(j *Job, environment string) (secrets []*Secret) {
	named, seen := j.namedSecrets(), make(map[string]bool)
	add := func(scope, prefix string) {
		each(p.secrets, nameKey(scope, prefix), func(s *Secret) {
			name := strings.ToUpper(strings.TrimPrefix(s.Name, prefix))
			if strings.Contains(name, "/") || seen[name] { // with a slash, it is a registry's or an environment's stored name
				return
			}
			seen[name] = true
			if j.workflow().AllSecrets || slices.Contains(named, name) {
				secrets = append(secrets, s)
			}
		})
	}
	if environment != "" {
		add(j.Repo, EnvironmentSecret(environment, ""))
	}
	for _, scope := range SecretScopes(j.Repo) {
		add(scope, "")
	}
	return secrets
}

// workflowSecretRefusal returns the rule that withholds a secret from the workflows of b, or "".
func (p policy) workflowSecretRefusal(b *Build, s *Secret) string {
	if s.Restriction.LimitsImages() {
		return "it is restricted to " + describeImages(s.Restriction.Images) + ", and a workflow has no plugins"
	}
	return p.secretRefusal(b, s)
}

// grantWorkflowSecrets is grantSecrets for a workflow's job. The keys of g.Secrets have the stored spelling, because a
// value is encrypted for its name.
func (p policy) grantWorkflowSecrets(g *grant.Grant, b *Build, j *Job) {
	g.Secrets = make(map[string][]byte)
	named := j.namedSecrets()
	for _, s := range p.workflowSecrets(j, j.Environment()) {
		_, name := SplitSecretName(s.Name)
		switch rule := p.workflowSecretRefusal(b, s); {
		case rule == "":
			g.Secrets[name] = s.Sealed
		case slices.Contains(named, strings.ToUpper(name)): // readers of the job must not learn the other names
			withhold(g, "secret "+name, rule)
		}
	}
}

// withholdWorkflowSecrets lists the secrets that a workflow's job would get if it were not a fork's.
func withholdWorkflowSecrets(g *grant.Grant, j *Job) {
	if j.workflow().AllSecrets {
		withhold(g, "all secrets", forkRule)
		return
	}
	for _, name := range j.workflow().Secrets {
		withholdForkSecret(g, name)
	}
}

// workflowPrivileges returns the limits of the secrets that a workflow's job gets. For a placeholder it adds those of
// all environments that its jobs can deploy to. protected is true if one of these has approvers.
func (p policy) workflowPrivileges(b *Build, j *Job) (all []limit, protected bool) {
	for i, name := range slices.Concat([]string{j.Environment()}, j.workflow().Environments) {
		if env, ok := p.environment(j.Repo, name); ok && i > 0 {
			l := limit{env.Restriction, j.Repo}
			if p.whyEnvironmentRefuses(l, b) != "" {
				continue
			}
			protected = protected || len(env.Approvers) > 0
			if env.Restriction.Restricts() {
				all = append(all, l)
			}
		}
		for _, s := range p.workflowSecrets(j, name) {
			if s.Restriction.Restricts() && p.workflowSecretRefusal(b, s) == "" {
				all = append(all, s.limit())
			}
		}
	}
	return all, protected
}
