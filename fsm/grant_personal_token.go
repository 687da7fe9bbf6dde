package fsm

// This file decides where a person's token may stand for the token of a job. GitHub's registries refuse the tokens of
// Apps, so a login there needs one. "permissions" cannot limit such a token, so other steps get it only if the job has
// no other.

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// usesPackages reports whether a job lists the permission packages, and has steps that can read its token.
func (j *Job) usesPackages() bool {
	return j.stepRuntime() != nil && j.Spec.Credentials.ForgePermissions().Of(credential.PackagesScope) > credential.None
}

// limitStoredToken removes the stored secret GITHUB_TOKEN from g, keeps it only for logins, or leaves it as the job's
// token. It reports whether it has done the last.
func (s *State) limitStoredToken(g *grant.Grant, b *Build, j *Job) (isJobToken bool) {
	names := grantedSecrets(g)
	i := slices.IndexFunc(names, isForgeTokenName)
	if i < 0 {
		return false
	}
	name := names[i]
	if j.workflow() == nil && slices.Contains(j.requiredSecrets(), name) { // the file lists it like any other secret
		return true
	}

	asked := j.Spec.Credentials.ForgePermissions()
	switch appToken, _ := s.forgeToken(b); {
	case asked != nil && len(asked.Listed()) == 0:
		withholdAndLog(g, "the stored secret "+name, "the job's permissions allow nothing; list those that it needs")
	case appToken == nil:
		return true
	case j.usesPackages():
		g.RegistryToken = grant.FromSecret
		return false
	default:
		withhold(g, "the stored secret "+name, "the job has a token of the GitHub App; to use a personal token for more "+
			"than a registry's login, store it under another name")
	}

	removeSecret(g, name)
	return false
}

// grantRegistryToken lets the job's login to GitHub's registry use the stored credentials. usesStored says whether the
// job's own token is a personal one, with which the login works too.
func (p policy) grantRegistryToken(g *grant.Grant, b *Build, j *Job, usesStored bool) {
	switch secret, rule := p.registryToken(b, j); {
	case g.RegistryToken != "": // the credentials may be only for pulls
	case secret != nil:
		g.RegistryToken = grant.FromRegistry
	case rule != "" && !usesStored:
		withholdAndLog(g, "the stored login for "+credential.GitHubRegistry, rule)
	}
}

// registryToken returns the stored credentials for the job's login, or the rule that withholds them. Both are zero if
// the job asks for none, or none exist. The steps can read the login and push with it, whichever level they ask for.
func (p policy) registryToken(b *Build, j *Job) (_ *Secret, rule string) {
	if p.version < stateversion.SafeDefaults || !j.usesPackages() || p.isFork(b) {
		return nil, ""
	}
	secret, ok := p.jobSecret(j, RegistrySecret(credential.GitHubRegistry))
	if !ok {
		return nil, ""
	}

	if bot, ok := p.botOf(b); ok && !bot.allows(credential.GitHubRegistry) {
		return nil, p.botRule(j.Repo, bot, credential.GitHubRegistry)
	}
	if reason := p.whyRefused(secret.limit(), b); reason != "" {
		return nil, "it " + reason
	}

	ceiling := p.tokenCeiling(j.Repo)
	refusal := p.whyRefused(capabilityLimit, b)
	switch {
	case ceiling.For(refusal == "").Of(credential.PackagesScope) == credential.Write:
		return secret, ""
	case ceiling.For(true).Of(credential.PackagesScope) == credential.Write:
		return nil, "the permission packages " + refusal
	}
	return nil, fmt.Sprintf("the setting %s is %s; an admin of the cluster can add packages=write",
		settingTokenCeiling, ceiling)
}

// registryTokenLimits returns the limits under which a job gets the result of registryToken.
func (p policy) registryTokenLimits(b *Build, j *Job) (all []limit) {
	secret, _ := p.registryToken(b, j)
	if secret == nil {
		return nil
	}

	if secret.Restriction.Restricts() {
		all = append(all, secret.limit())
	}
	if p.tokenCeiling(j.Repo).Favors(credential.Permissions{credential.PackagesScope: credential.Write}) {
		all = append(all, capabilityLimit)
	}
	return all
}
