package fsm

// This file applies restrictions to jobs: their secrets, their environment and their shells.

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// JobSecret returns the secret that a name stands for in a job: that of the job's environment, or else the one that
// Secret returns. The caller must check SecretRefusal before it passes the secret on.
func (s *State) JobSecret(j *Job, name string) (*Secret, bool) { return s.policy().jobSecret(j, name) }

func (p policy) jobSecret(j *Job, name string) (*Secret, bool) {
	if j.Spec != nil && j.Spec.Credentials.InVault(name) {
		return nil, false
	}
	if env := j.Environment(); env != "" {
		if secret, ok := p.secrets.Get(nameKey(j.Repo, EnvironmentSecret(env, name))); ok {
			return secret, true
		}
	}
	for _, scope := range SecretScopes(j.Repo) {
		if secret, ok := p.secrets.Get(nameKey(scope, name)); ok {
			return secret, true
		}
	}
	return nil, false
}

// SecretRefusal returns the rule that withholds a secret from a build, or "".
func (s *State) SecretRefusal(b *Build, secret *Secret) string {
	return s.policy().secretRefusal(b, secret)
}

func (p policy) secretRefusal(b *Build, secret *Secret) string {
	reason := p.whyRefused(secret.limit(), b)
	if reason == "" {
		return ""
	}
	_, name := SplitSecretName(secret.Name)
	return "secret " + name + " " + reason
}

// Refusal returns the rule that forbids a job of b to run, or "". A job may not run if its environment refuses the
// build, if a step that is not skipped uses a secret that does, or if it needs a capability that the build lacks. A
// fork's job runs without any secrets, and a workflow's job without those that refuse the build.
func (s *State) Refusal(b *Build, j *Job) string { return s.policy().refusal(b, j) }

func (p policy) refusal(b *Build, j *Job) string {
	reason := cmp.Or(p.environmentRefusal(b, j), p.capabilityRefusal(b, j), p.pushRefusal(b, j))
	if p.version >= stateversion.SafeDefaults {
		reason = cmp.Or(reason, p.botRefusal(b, j))
	}
	if reason != "" || j.Spec == nil || p.isFork(b) || j.workflow() != nil {
		return reason
	}
	for _, name := range j.requiredSecrets() {
		if secret, ok := p.jobSecret(j, name); ok {
			if reason := cmp.Or(p.secretRefusal(b, secret), secret.Restriction.imageRefusal(j.Spec, name)); reason != "" {
				return reason
			}
		}
	}
	return ""
}

// requiredSecrets returns the secrets of a job of narwhal.yml, except those that only skipped steps or expressions use.
func (j *Job) requiredSecrets() []string {
	names := j.Spec.SharedSecretNames()
	for i := range j.Spec.Steps {
		if step := &j.Spec.Steps[i]; step.Skip == "" {
			names = append(names, step.SecretNames()...)
		}
	}
	return names
}

func (p policy) environmentRefusal(b *Build, j *Job) string {
	name := j.Environment()
	if name == "" {
		return ""
	}
	env, ok := p.environment(j.Repo, name)
	key := "when"
	if j.workflow() != nil {
		key = "if"
	}
	switch {
	case !ok:
		return fmt.Sprintf("%s has no environment %s; an admin can create it with `narwhal environment set %s --repo %s`",
			j.Repo, name, name, j.Repo)
	case p.isFork(b):
		return p.withFix("environment "+name+" is not available to pull requests from forks",
			"skip the job in pull requests with "+key)
	}

	if reason := p.whyEnvironmentRefuses(limit{env.Restriction, j.Repo}, b); reason != "" {
		return p.withFix("environment "+name+" "+reason, fmt.Sprintf(
			"skip the job in such builds with %s, or ask an admin to allow them with `narwhal environment set %s --repo %s`",
			key, name, j.Repo))
	}
	admitted := j.Status == Queued || j.Status.Placed()
	if admitted && len(env.Approvers) > 0 && (!j.NeedsApprover || j.ApprovedBy == "") {
		return "environment " + name + " has required an approval since the job was queued; retry the job"
	}
	return ""
}

// withFix appends advice to a refusal that has none yet. Apply stores the text, so it depends on the state version.
func (p policy) withFix(refusal, fix string) string {
	if p.version < stateversion.Outcomes || strings.Contains(refusal, "; ") {
		return refusal
	}
	return refusal + "; " + fix
}

// privileges returns the limits under which a job gets its environment, secrets and capabilities. privileged is
// also true for an environment that only has approvers. A job that is skipped or refused has no privileges.
func (p policy) privileges(b *Build, j *Job) (all []limit, privileged bool) {
	j = j.declared() // the jobs that a follow-up plan job is about to add count already
	if j.Spec == nil || j.Spec.Skip != "" || p.isFork(b) {
		return nil, false
	}
	if env, ok := p.environment(j.Repo, j.Environment()); ok {
		if privileged = len(env.Approvers) > 0; env.Restriction.Restricts() {
			all = append(all, limit{env.Restriction, j.Repo})
		}
	}
	for _, name := range j.Spec.SecretNames() {
		if secret, ok := p.jobSecret(j, name); ok && secret.Restriction.Restricts() && p.secretRefusal(b, secret) == "" {
			all = append(all, secret.limit())
		}
	}
	if j.workflow() != nil {
		limits, protected := p.workflowPrivileges(b, j)
		all, privileged = append(all, limits...), privileged || protected
	}
	all = append(all, p.pushLimits(b, j)...)
	all = append(all, p.registryTokenLimits(b, j)...)
	if p.hasProtectedIdentity(b, j) {
		all = append(all, limit{protectedOnly, j.Repo})
	}
	if (p.usesRestrictedCapability(j) || p.usesRestrictedToken(b, j)) && p.whyRefused(capabilityLimit, b) == "" {
		all = append(all, capabilityLimit)
	}
	if len(all) == 0 && !privileged || p.certainlyRefused(b, j) {
		return nil, false
	}
	return all, true
}

// certainlyRefused reports whether a job is refused regardless of the outputs of other jobs. Outputs can change the
// images and the skipped steps of a placeholder, but not its environment.
func (p policy) certainlyRefused(b *Build, j *Job) bool {
	if j.Spec.Deferred != nil {
		return p.environmentRefusal(b, j) != ""
	}
	return p.refusal(b, j) != ""
}

// ShellRestriction returns the reason why only an admin may open a shell in a job, or "".
func (s *State) ShellRestriction(b *Build, j *Job) string { return s.shellRequirement(b, j).Reason }

// shellRequirement returns who may open a shell in a job. A shell can read the job's secrets, and change the artifacts
// and caches that other jobs use, so it needs an admin of the widest scope whose limits it could bypass.
func (s *State) shellRequirement(b *Build, j *Job) grant.Shell {
	const privilege = "has a restricted secret or capability, or a protected environment or identity"
	p, shell := s.policy(), grant.Shell{Scope: j.Repo}
	require := func(owner, reason string) {
		if shell.Reason == "" || isNarrower(shell.Scope, owner) {
			shell = grant.Shell{Reason: reason, Scope: widerScope(shell.Scope, owner)}
		}
	}
	requireFor := func(job *Job, reason string) {
		limits, privileged := p.privileges(b, job)
		if privileged {
			require(j.Repo, reason)
		}
		for _, l := range limits {
			require(l.owner, reason)
		}
	}
	if j.Privileged {
		require(j.Repo, "it "+privilege)
	}
	requireFor(j, "it "+privilege)
	limits, protected := p.limits(j.Repo), p.trust(b) == TrustProtected
	if len(limits) == 0 && !protected {
		return shell
	}
	for other := range s.Jobs(b.ID) {
		if len(limits) > 0 {
			requireFor(other, "job "+other.Name+" of its build "+privilege)
		}
		if protected && other.declaresTrigger() {
			require(j.Repo, "job "+other.Name+" of its build can trigger protected refs of other repositories")
		}
	}
	const caches = "it can write the caches of %s, which builds %s restore"
	for _, l := range limits {
		if p.writesCachesOf(l, b) {
			require(l.owner, fmt.Sprintf(caches, b.Commit.Ref, "with restricted secrets or environments"))
		}
	}
	if protected && p.isTriggerSource(j.Repo) {
		require(j.Repo, fmt.Sprintf(caches, b.Commit.Ref, "that trigger other repositories"))
	}
	return shell
}

const environmentSecretPrefix = "environment/"

// EnvironmentSecret returns the Secret.Name of an environment's secret.
func EnvironmentSecret(environment, name string) string {
	return environmentSecretPrefix + environment + "/" + name
}

// SplitSecretName reverses EnvironmentSecret. For any other secret, environment is empty.
func SplitSecretName(stored string) (environment, name string) {
	if rest, ok := strings.CutPrefix(stored, environmentSecretPrefix); ok {
		environment, name, _ = strings.Cut(rest, "/")
		return environment, name
	}
	return "", stored
}
