package sched

// This file copies the decision of fsm.State.JobGrant into a node's work. It decides nothing.

import (
	"maps"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// copyGrant adds what the job may use to w, whose Spec and Prefetch must be set.
func copyGrant(w *link.Work, s *fsm.State, b *fsm.Build, g *grant.Grant) {
	w.Commit.Fork = fsm.TrustLevel(g.Level) == fsm.TrustFork
	w.Refusal = g.Refusal
	w.Reservation = g.Reservation
	w.Engine = g.PrivateEngine
	w.Variables, w.PluginVariables = nilIfEmpty(g.Variables), g.PluginVariables
	w.Scopes, w.ResultScopes, w.PackageScope = g.CacheScopes, g.ResultScopes, g.PackageScope
	w.Secrets, w.PluginSecrets, w.WithheldSecrets = nilIfEmpty(g.Secrets), g.PluginSecrets, g.WithheldSecrets
	w.VaultSecrets, w.ForgeToken = sortedKeys(g.Vault), g.ForgeToken != nil
	w.RegistryToken = g.RegistryToken
	w.Notices = g.Notices
	if w.Access = s.CloneAccess(w.Commit.Repo, w.Commit.CloneURL); w.Access != nil {
		w.Access.NoSubmodules = !g.SubmoduleCredentials
	}
	for _, in := range g.Includes {
		w.Includes = append(w.Includes, includeRepo(s, in))
	}
	if w.Workflow != nil {
		addDockerGrants(&w.Workflow.Actions, s, b, g, w.Kind)
		w.Workflow.Run.FromBot = g.Bot != ""
		w.Workflow.Secrets, w.Workflow.VerifiedSecrets = nilIfEmpty(g.SecretNames), g.VerifiedSecretNames
	}
	if w.Spec == nil {
		return
	}
	for _, name := range g.UnusedSecrets {
		w.Spec = withoutSecret(w.Spec, name)
	}
	if g.NoIDTokens != "" { // the variables stay unset; a step that requests a token gets the reason
		w.Spec = new(*w.Spec)
		w.Spec.Credentials = new(*w.Spec.Credentials)
		w.Spec.Credentials.IDTokens = nil
	}
	w.Registries = neededLogins(w, g.Registries)
}

func includeRepo(s *fsm.State, in grant.Include) link.IncludeRepo {
	r, _ := s.Repo(in.Repo)
	bundle, _ := settings.For(s, r.Name).Text(settings.CABundle)
	return link.IncludeRepo{
		Name: r.Name, CloneURL: r.CloneURL, Access: s.CloneAccess(r.Name, r.CloneURL), CABundle: bundle, Forks: in.Forks,
	}
}

// withoutSecret returns a copy of spec in which no variable needs the secret.
func withoutSecret(spec *pipeline.Job, name string) *pipeline.Job {
	next := *spec
	shared := pipeline.Step{Secrets: spec.Secrets, SecretEnv: spec.SecretEnv}.WithoutSecret(name)
	next.Secrets = shared.Secrets
	next.SecretEnv = shared.SecretEnv

	next.Services = slices.Clone(spec.Services)
	for i := range next.Services {
		service := &next.Services[i]
		service.SecretEnv = pipeline.Step{SecretEnv: service.SecretEnv}.WithoutSecret(name).SecretEnv
	}

	next.Steps = slices.Clone(spec.Steps)
	for i := range next.Steps {
		next.Steps[i] = next.Steps[i].WithoutSecret(name)
	}
	return &next
}

// neededLogins reduces logins to those for the registries of the job's images and of those that it prefetches.
func neededLogins(w *link.Work, logins map[string][]byte) map[string][]byte {
	// A Dockerfile or a docker command can name any registry.
	if w.Engine || slices.Contains(w.Spec.Capabilities(), pipeline.CapImageBuild) {
		return nilIfEmpty(logins)
	}
	hosts := Registries(w.Spec)
	if w.RegistryToken == grant.FromRegistry {
		hosts = append(hosts, credential.GitHubRegistry)
	}
	for _, image := range w.Prefetch {
		hosts = append(hosts, registryOf(image))
	}
	if spec := w.Spec.StepRuntime(); spec != nil && spec.NodeJS {
		hosts = append(hosts, registryOf(w.Workflow.Actions.NodeImage))
	}
	maps.DeleteFunc(logins, func(host string, _ []byte) bool { return !slices.Contains(hosts, host) })
	return nilIfEmpty(logins)
}
