package fsm

// This file decides which builds may push with registry credentials. A restriction on credentials does not limit pulls.

import (
	"slices"
	"strings"
)

// RegistryHosts returns the sorted hosts of all registries for which a repository has credentials.
func (s *State) RegistryHosts(repo string) (hosts []string) {
	for _, scope := range SecretScopes(repo) {
		each(s.secrets.Root(), nameKey(scope, RegistrySecret("")), func(secret *Secret) {
			hosts = append(hosts, strings.TrimPrefix(secret.Name, RegistrySecret("")))
		})
	}
	slices.Sort(hosts)
	return slices.Compact(hosts)
}

// pushRestrictions returns the restrictions of the credentials that a job pushes images with.
func (p policy) pushRestrictions(j *Job) (all []*Restriction) {
	for _, host := range j.Spec.PushRegistries() {
		if secret, ok := p.jobSecret(j, RegistrySecret(host)); ok && secret.Restriction.Restricts() {
			all = append(all, secret.Restriction)
		}
	}
	return all
}

// pushRefusal returns the rule that forbids one of a job's pushes, or "".
func (p policy) pushRefusal(b *Build, j *Job) string {
	for _, host := range j.Spec.PushRegistries() {
		if secret, ok := p.jobSecret(j, RegistrySecret(host)); ok {
			if reason := p.whyRefused(secret.Restriction, b); reason != "" {
				return "pushing to " + host + " " + reason
			}
		}
	}
	return ""
}
