package fsm

// This file applies restrictions to jobs: their secrets, their environment, their caches and their shells.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// JobSecret returns the secret that a name stands for in a job: that of the job's environment, or else the one that
// Secret returns. The caller must check SecretRefusal before it passes the secret on.
func (s *State) JobSecret(j *Job, name string) (*Secret, bool) { return s.policy().jobSecret(j, name) }

func (p policy) jobSecret(j *Job, name string) (*Secret, bool) {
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
	reason := p.whyRefused(secret.Restriction, b)
	if reason == "" {
		return ""
	}
	_, name := SplitSecretName(secret.Name)
	return "secret " + name + " " + reason
}

// Refusal returns the rule that forbids a job of b to run, or "". A job may not run if its environment refuses the
// build, if a step that is not skipped uses a secret that does, or if it needs a capability that the build lacks. A
// fork's job runs without any secrets.
func (s *State) Refusal(b *Build, j *Job) string { return s.policy().refusal(b, j) }

func (p policy) refusal(b *Build, j *Job) string {
	reason := cmp.Or(p.environmentRefusal(b, j), p.capabilityRefusal(b, j), p.pushRefusal(b, j))
	if reason != "" || j.Spec == nil || b.Commit.Fork {
		return reason
	}
	names := j.Spec.SharedSecretNames()
	for i := range j.Spec.Steps {
		if step := &j.Spec.Steps[i]; step.Skip == "" {
			names = append(names, step.SecretNames()...)
		}
	}
	for _, name := range names {
		if secret, ok := p.jobSecret(j, name); ok {
			if reason := cmp.Or(p.secretRefusal(b, secret), secret.Restriction.imageRefusal(j.Spec, name)); reason != "" {
				return reason
			}
		}
	}
	return ""
}

func (p policy) environmentRefusal(b *Build, j *Job) string {
	name := j.Environment()
	if name == "" {
		return ""
	}
	env, ok := p.environment(j.Repo, name)
	switch {
	case !ok:
		return fmt.Sprintf("%s has no environment %s; an admin can create it with `narwhal environment set %s --repo %s`",
			j.Repo, name, name, j.Repo)
	case b.Commit.Fork:
		return p.withFix("environment "+name+" is not available to pull requests from forks",
			"skip the job in pull requests with when")
	}
	if reason := p.whyRefused(env.Restriction, b); reason != "" {
		return p.withFix("environment "+name+" "+reason, fmt.Sprintf(
			"skip the job in such builds with when, or ask an admin to allow them with `narwhal environment set %s --repo %s`",
			name, j.Repo))
	}
	admitted := j.Status == Queued || j.Status.Placed()
	if admitted && len(env.Approvers) > 0 && (!j.NeedsApprover || j.ApprovedBy == "") {
		return "environment " + name + " has required an approval since the job was queued; retry the job"
	}
	return ""
}

// withFix appends advice to a refusal that has none yet. Apply stores the text, so it depends on the state version.
func (p policy) withFix(refusal, fix string) string {
	if p.version < sinceOutcomes || strings.Contains(refusal, "; ") {
		return refusal
	}
	return refusal + "; " + fix
}

// privileges returns the restrictions under which a job gets its environment, secrets and capabilities. privileged is
// also true for an environment that only has approvers. A job that is skipped or refused has no privileges.
func (p policy) privileges(b *Build, j *Job) (all []*Restriction, privileged bool) {
	j = j.declared() // the jobs that a follow-up plan job is about to add count already
	if j.Spec == nil || j.Spec.Skip != "" || b.Commit.Fork {
		return nil, false
	}
	if env, ok := p.environment(j.Repo, j.Environment()); ok {
		if privileged = len(env.Approvers) > 0; env.Restriction.Restricts() {
			all = append(all, env.Restriction)
		}
	}
	for _, name := range j.Spec.SecretNames() {
		if secret, ok := p.jobSecret(j, name); ok && secret.Restriction.Restricts() && p.secretRefusal(b, secret) == "" {
			all = append(all, secret.Restriction)
		}
	}
	all = append(all, p.pushRestrictions(b, j)...)
	if p.usesRestrictedCapability(j) && p.whyRefused(protectedOnly, b) == "" {
		all = append(all, protectedOnly)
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

// barredFromRefCache reports whether a build of a branch or tag must not write that ref's caches, because it has failed
// its verification, or lacks one in a repository where restrictions rely on it.
func (p policy) barredFromRefCache(b *Build) bool {
	c := &b.Commit
	r, ok := p.repos.Get(nameKey(c.Repo))
	if !ok || r.AddedBy == "" || c.Event == EventPullRequest || c.Bundle != "" {
		return false
	}
	if b.Verification != "" {
		return b.Verification != Verified || !p.fromRecordedURL(c)
	}
	return len(p.restrictions(c.Repo)) > 0
}

// manualCacheScope returns the scope that b writes instead of its ref's, or "". That applies if a user chose the
// inputs, the commit or the time of a verified build, and a restriction admits the ref. A build with privileges gets a
// scope of its own, so that it does not restore caches from builds with other users' inputs.
func (s *State) manualCacheScope(b *Build) string {
	c, p := &b.Commit, s.policy()
	chosen := b.CountsAsManual || b.RefState != RefCurrent || c.Event == EventManual && len(b.Inputs) > 0
	admitsRef := func(r *Restriction) bool { return p.admitsRef(r, c.Repo, c.Ref) }
	if !chosen || c.Event == EventPullRequest || p.whyUnverified(b) != "" ||
		!slices.ContainsFunc(p.restrictions(c.Repo), admitsRef) {
		return ""
	}
	const prefix = "bundle/manual/" // saveCache limits the size of scopes that start with "bundle/"
	for j := range s.Jobs(b.ID) {
		if _, privileged := p.privileges(b, j); privileged {
			return fmt.Sprintf("%s%d/%s", prefix, b.ID, c.Ref)
		}
	}
	return prefix + c.Ref
}

// trustedCacheScopes removes the scopes that builds with fewer privileges than b can write. It does so for all jobs of
// b, because their artifacts can reach the job that has the privileges.
func (s *State) trustedCacheScopes(b *Build, scopes []string) []string {
	c, p := &b.Commit, s.policy()
	if b.Verification != Verified || len(scopes) == 1 || len(p.restrictions(c.Repo)) == 0 {
		return scopes
	}
	own, fallbacks := scopes[0], scopes[1:]
	for j := range s.Jobs(b.ID) {
		restrictions, _ := p.privileges(b, j)
		for _, r := range restrictions {
			fallbacks = slices.DeleteFunc(fallbacks, func(ref string) bool {
				return !strings.HasPrefix(ref, "refs/") || !p.admitsRef(r, c.Repo, ref)
			})
			if c.Event == EventPullRequest { // an unverified build can claim the same pull request
				own = "pull/verified/" + c.Ref
			}
		}
	}
	return append([]string{own}, fallbacks...)
}

// ShellRestriction returns the reason why only an admin may open a shell in a job, or "". A shell can read the job's
// secrets, and change the artifacts and caches that other jobs use.
func (s *State) ShellRestriction(b *Build, j *Job) string {
	p := s.policy()
	if _, privileged := p.privileges(b, j); privileged || j.Privileged {
		return "it has a restricted secret or capability, or a protected environment"
	}
	for other := range s.Jobs(b.ID) {
		if _, privileged := p.privileges(b, other); privileged {
			return fmt.Sprintf("job %s of its build has a restricted secret or capability, or a protected environment", other.Name)
		}
		if p.triggersAsProtected(b, other) {
			return fmt.Sprintf("job %s of its build can trigger protected refs of other repositories", other.Name)
		}
	}
	if p.writesRestrictedCaches(b) {
		return "it can write the caches of " + b.Commit.Ref + ", which builds with restricted secrets or environments restore"
	}
	return ""
}

// writesRestrictedCaches reports whether b writes the caches of a ref that a restriction admits, whatever b's event is.
// A restriction without refs counts only for tags and protected branches, because any developer can push the others.
func (p policy) writesRestrictedCaches(b *Build) bool {
	c := &b.Commit
	if c.Event == EventPullRequest || p.whyUnverified(b) != "" {
		return false
	}
	return slices.ContainsFunc(p.restrictions(c.Repo), func(r *Restriction) bool {
		return p.admitsRef(r, c.Repo, c.Ref) && (len(r.Refs) > 0 || c.Tag() != "" || p.trust(b) == TrustProtected)
	})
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
