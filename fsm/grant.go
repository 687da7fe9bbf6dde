package fsm

// This file is the one place that answers what a job may use. Start at JobGrant.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// The settings that a grant depends on. Package internal/settings defines them.
const (
	settingAllowInclude      = "allow-include"
	settingAllowIncludeForks = "allow-include-forks"
	settingVariablePrefix    = "var."
)

const forkRule = "the build has the trust level fork"

// JobGrant returns everything that a job of b may use under the current settings. Apply enforces the parts that take
// effect before a node gets the job with the same rules: refusal, reservation, mayCancel and triggerRefusal.
func (s *State) JobGrant(b *Build, j *Job) grant.Grant {
	p := s.policy()
	level := p.trust(b)
	g := grant.Grant{
		Level: string(level), Reason: p.explainTrust(b), SubmoduleCredentials: level != TrustFork,
		Reservation: s.currentReservation(j), Shell: s.shellRequirement(b, j), Variables: s.Variables(j.Repo),
	}
	bot, isBot := p.botOf(b)
	if isBot {
		g.Bot = bot.login
		g.Reason += ", and " + bot.reason()
	}

	planned := s.afterPlan(b, j)
	if j.Kind == KindPlan || j.stepRuntime() != nil {
		g.NoEngine = p.whyNotGranted(planned, j, pipeline.CapDocker)
		g.NoBuilder = p.whyNotGranted(planned, j, pipeline.CapImageBuild)
	}
	switch {
	case j.Kind == KindPlan:
		g.Includes = p.includes(b)
		s.grantSecretNames(&g, b, planned)
		s.grantEngine(&g, planned, j)
		return g
	case j.Spec == nil || j.Spec.Skip != "":
		return g
	case j.IsTrigger():
		g.Refusal = p.triggerRefusal(b, j)
		return g
	}
	// During a rolling upgrade, Apply does not refuse the jobs of bots yet.
	if g.Refusal = cmp.Or(p.refusal(b, j), p.botRefusal(b, j)); g.Refusal != "" {
		return g
	}
	s.grantEngine(&g, b, j)
	s.grantScopes(&g, b, j)
	g.Includes = p.actionRepos(b, j)
	p.grantIdentity(&g, b, j)
	if level == TrustFork { // anyone can write a fork's pipeline file
		s.grantForgeToken(&g, b, j)
		p.withholdFromFork(&g, j)
		return g
	}
	if j.workflow() != nil {
		p.grantWorkflowSecrets(&g, b, j)
	} else {
		p.grantSecrets(&g, b, j)
	}
	p.grantRegistries(&g, j)
	if isBot {
		p.withholdFromBot(&g, j, bot)
	}
	s.grantForgeToken(&g, b, j)
	return g
}

// afterPlan returns b as its jobs will see it, if j is a plan job that has yet to verify the commit. If that fails, the
// jobs that were planned with a capability for protected refs are refused.
func (s *State) afterPlan(b *Build, j *Job) *Build {
	if j.Kind != KindPlan || b.Verification != "" || !s.NeedsVerification(b) {
		return b
	}

	verified := *b
	verified.Verification = Verified
	return &verified
}

func withhold(g *grant.Grant, what, rule string) {
	g.Withheld = append(g.Withheld, grant.Withheld{What: what, Rule: rule})
}

// withholdAndLog is withhold for a rule that the job's log states too, because the file's author may not expect it.
func withholdAndLog(g *grant.Grant, what, rule string) {
	withhold(g, what, rule)
	g.Notices = append(g.Notices, grant.Withheld{What: what, Rule: rule}.Notice())
}

// currentReservation returns the entry of Node.ReservedFor that admits a job's current attempt, or "".
func (s *State) currentReservation(j *Job) (entry string) {
	if a, ok := j.Current(); ok {
		if n, ok := s.Node(a.Node); ok {
			entry, _ = s.Reservation(n, j)
		}
	}
	return entry
}

// Variables returns the environment variables that the settings define for a repository's jobs.
func (s *State) Variables(repo string) map[string]string { return s.policy().variables(repo) }

// variables returns the variables of a scope, including those that it inherits.
func (p policy) variables(scope string) map[string]string {
	all := make(map[string]string)
	for _, wider := range slices.Backward(SecretScopes(scope)) {
		each(p.settings, nameKey(wider, settingVariablePrefix), func(s *Setting) {
			all[strings.TrimPrefix(s.Name, settingVariablePrefix)] = s.Value
		})
	}
	return all
}

// includes returns the repositories whose files the pipeline of b may include.
func (p policy) includes(b *Build) (all []grant.Include) {
	each(p.settings, nil, func(s *Setting) {
		if s.Name != settingAllowInclude || s.Value == "" || !Covers(strings.Split(s.Value, ","), b.Commit.Repo) {
			return
		}
		r, ok := p.repos.Get(nameKey(s.Repo))
		if !ok || r.CloneURL == "" || r.AddedBy == "" { // otherwise a webhook could change the URL
			return
		}
		forks, isSet := p.settings.Get(nameKey(r.Name, settingAllowIncludeForks))
		if in := (grant.Include{Repo: r.Name, Forks: isSet && forks.Value == "true"}); in.Forks || !p.isFork(b) {
			all = append(all, in)
		}
	})
	return all
}

// actionRepos returns the repositories of a job's private actions that still allow b to use them.
func (p policy) actionRepos(b *Build, j *Job) (used []grant.Include) {
	spec := j.stepRuntime()
	if spec == nil || !slices.ContainsFunc(spec.Actions, func(a jobspec.Action) bool { return a.Repo != "" }) {
		return nil
	}
	return slices.DeleteFunc(p.includes(b), func(in grant.Include) bool {
		return !slices.ContainsFunc(spec.Actions, func(a jobspec.Action) bool { return a.Repo == in.Repo })
	})
}

// grantScopes adds the scopes of caches, results and package images.
func (s *State) grantScopes(g *grant.Grant, b *Build, j *Job) {
	g.CacheScopes, g.PackageScope = s.BuildCacheScopes(b), string(s.WorkerTrust(b))+":"+j.Repo
	if g.Bot != "" {
		g.PackageScope = g.Bot + ":" + g.PackageScope
	}
	if j.Spec.Reuse != nil {
		g.ResultScopes = s.ResultScopes(b)
	}
	if g.Bot != "" || len(j.Spec.Cache) == 0 && len(s.BuildCacheTools(j)) == 0 {
		return
	}
	if usual := s.CacheScopes(b.Commit); usual[0] != g.CacheScopes[0] && b.Commit.Event != EventPullRequest {
		withhold(g, "saving the caches of "+b.Commit.Ref, cmp.Or(s.policy().whyUnverified(b),
			"a user chose the commit, inputs or time of this build, and more trusted builds restore those caches"))
	}
}

// withholdFromFork lists the credentials that the job would get if it were not a fork's.
func (p policy) withholdFromFork(g *grant.Grant, j *Job) {
	for _, name := range j.Spec.SecretNames() {
		withholdForkSecret(g, name)
	}
	if j.workflow() != nil {
		withholdWorkflowSecrets(g, j)
	}
	if len(p.registryHosts(j.Repo)) > 0 {
		withhold(g, "registry logins", forkRule)
	}
	if j.Spec.Clone.Submodules {
		withhold(g, "credentials for submodules", forkRule)
	}
}

// withholdForkSecret lists a secret, unless the fork's read-only token takes its place.
func withholdForkSecret(g *grant.Grant, name string) {
	if name != credential.ForgeTokenName || g.ForgeToken == nil {
		withhold(g, "secret "+name, forkRule)
	}
}

// grantSecrets adds the secrets that the job references. If a restriction refuses the use of a secret, only skipped
// steps and expressions use it, or the job would have been refused.
func (p policy) grantSecrets(g *grant.Grant, b *Build, j *Job) {
	g.Secrets = make(map[string][]byte)
	required := j.requiredSecrets()
	for _, name := range j.Spec.SecretNames() {
		secret, ok := p.jobSecret(j, name)
		if !ok && !slices.Contains(required, name) {
			g.UnusedSecrets = append(g.UnusedSecrets, name)
		}
		if !ok || strings.Contains(name, "/") { // with a slash, it is a registry's or an environment's stored name
			continue
		}
		rule := p.secretRefusal(b, secret)
		if rule == "" && secret.Restriction.LimitsImages() && !slices.Contains(required, name) {
			rule = "it is restricted to plugins, and only skipped steps or expressions use it"
		}
		if rule != "" {
			g.UnusedSecrets = append(g.UnusedSecrets, name)
			withhold(g, "secret "+name, rule)
			continue
		}
		g.Secrets[name] = secret.Sealed
		if secret.Restriction.LimitsImages() {
			g.PluginSecrets = append(g.PluginSecrets, name)
		}
	}
	p.isolatePlugins(g, j)
}

// grantRegistries adds the repository's registry logins.
func (p policy) grantRegistries(g *grant.Grant, j *Job) {
	g.Registries = make(map[string][]byte)
	for _, host := range p.registryHosts(j.Repo) {
		if secret, ok := p.jobSecret(j, RegistrySecret(host)); ok {
			g.Registries[host] = secret.Sealed
		}
	}
}
