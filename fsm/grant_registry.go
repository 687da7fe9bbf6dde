package fsm

// This file decides which builds may push with registry credentials. A restriction on credentials does not limit pulls.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// RegistryHosts returns the sorted hosts of all registries for which a repository has credentials.
func (s *State) RegistryHosts(repo string) []string { return s.policy().registryHosts(repo) }

func (p policy) registryHosts(repo string) (hosts []string) {
	for _, scope := range SecretScopes(repo) {
		each(p.secrets, nameKey(scope, RegistrySecret("")), func(secret *Secret) {
			hosts = append(hosts, strings.TrimPrefix(secret.Name, RegistrySecret("")))
		})
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// pushLimits returns the limits under which a job of b, or a job that it adds, can push images.
func (p policy) pushLimits(b *Build, j *Job) (all []limit) {
	hosts := j.Spec.PushRegistries()
	if hasUnknownPushes(j.Spec) {
		hosts = p.registryHosts(j.Repo)
	}
	for _, host := range hosts {
		secret, ok := p.jobSecret(j, RegistrySecret(host))
		if ok && secret.Restriction.Restricts() && p.whyRefused(secret.limit(), b) == "" {
			all = append(all, secret.limit())
		}
	}
	return all
}

// hasUnknownPushes reports whether a job leads to image builds whose tags are not known yet.
func hasUnknownPushes(spec *pipeline.Job) bool {
	return spec.Deferred != nil && spec.BuildsImages() || spec.Generate.AllowsPushes()
}

// pushRefusal returns the rule that forbids one of a job's pushes, or "".
func (p policy) pushRefusal(b *Build, j *Job) string {
	for _, host := range j.Spec.PushRegistries() {
		if secret, ok := p.jobSecret(j, RegistrySecret(host)); ok {
			if reason := p.whyRefused(secret.limit(), b); reason != "" {
				return "pushing to " + host + " " + reason
			}
		}
	}
	return ""
}
