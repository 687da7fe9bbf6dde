package fsm

// This file has the facts that the conditions of narwhal.yml read in a plan job.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// pipelineNeeds is WorkflowNeeds for a job of narwhal.yml. The results are in the order of their jobs' matrices.
func (s *State) pipelineNeeds(j *Job) (state jobspec.States, results []jobspec.Result) {
	needs := slices.Collect(s.visibleNeeds(j))
	// The jobs that replace placeholders are appended in any order, so their position is that of the placeholder.
	slices.SortStableFunc(needs, func(a, b *Job) int { return cmp.Compare(cmp.Or(a.Parent, a.ID.Seq), cmp.Or(b.Parent, b.ID.Seq)) })
	own := j.declared().Spec
	for _, need := range needs {
		name := need.declared().Spec.DeclaredName()
		if generator, ok := s.Job(JobID{Build: j.ID.Build, Seq: need.Parent}); ok && plansGeneratedFile(need.declared().Spec) {
			name = generator.Spec.DeclaredName()
		}
		if own.GeneratedBy != "" {
			var inSameFile bool
			if name, inSameFile = strings.CutPrefix(name, own.GeneratedBy+"/"); !inSameFile {
				continue // the generator may have the name of one of its jobs
			}
		}
		result := jobspec.Result{Key: name, Result: need.needsResult(), Indirect: !j.needs(need.ID.Seq)}
		if !result.Indirect {
			result.Outputs = need.Outputs
		}
		switch {
		case need.Cause == CauseNeeds:
			result.Result = resultSkipped
		case need.Status == Canceled: // as for on_failure, a rejection is no failure
			result.Result = resultCanceled
		}
		results = append(results, result)
	}
	return s.pipelineState(j), results
}

// pipelineState returns the state of the dependencies of a job of narwhal.yml.
func (s *State) pipelineState(j *Job) jobspec.States {
	if need, state := canceledNeed(s.jobs.Get, j, s.version); need != nil {
		return state
	}
	if s.NeedFailed(j) {
		return jobspec.Failed
	}
	if unmet, _ := unmetNeed(s.jobs.Get, j, pipeline.OnSuccess, s.version); unmet != nil {
		return jobspec.Skipped
	}
	return jobspec.Succeeded
}

// grantSecretNames tells a plan job which secrets the jobs of b would get.
func (s *State) grantSecretNames(g *grant.Grant, b, afterPlan *Build) {
	g.SecretNames = s.secretNames(b)
	if afterPlan != b && len(g.SecretNames) > 0 {
		g.VerifiedSecretNames = s.secretNames(afterPlan)
	}
}

// secretNames reports for each stored name of a secret of b's repository whether b may use it. It is nil for a fork.
func (s *State) secretNames(b *Build) map[string]bool {
	p := s.policy()
	if p.isFork(b) {
		return nil
	}
	names, scopes := make(map[string]bool), SecretScopes(b.Commit.Repo)
	for _, scope := range scopes {
		if setting, ok := p.settings.Get(nameKey(scope, settingVaultSecrets)); ok {
			for entry := range strings.FieldsSeq(setting.Value) {
				name, _, _ := strings.Cut(entry, "=")
				names[name] = p.identityRefusal(b) == ""
			}
		}
	}
	for _, scope := range slices.Backward(scopes) { // a stored secret wins, and then the narrowest scope
		each(p.secrets, nameKey(scope, ""), func(secret *Secret) { names[secret.Name] = p.secretRefusal(b, secret) == "" })
	}
	if bot, ok := p.botOf(b); ok {
		for stored, granted := range names {
			_, name := SplitSecretName(stored)
			names[stored] = granted && bot.allows(name)
		}
	}
	if token, _ := s.forgeToken(b); token != nil {
		names[credential.ForgeTokenName] = true
	}
	return names
}
