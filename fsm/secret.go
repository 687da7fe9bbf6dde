package fsm

import (
	"iter"
	"time"
)

// Secret is a value that jobs can reference by name. It is encrypted with the cluster key; the state never contains
// the plaintext.
type Secret struct {
	Repo   string    `json:"repo,omitempty"` // a repository, a group such as "acme/**", or empty for all
	Name   string    `json:"name"`           // a variable name, or from RegistrySecret or EnvironmentSecret
	Sealed []byte    `json:"sealed"`
	By     string    `json:"by"`
	At     time.Time `json:"at"` // set by Apply
	// Restriction limits the builds that get the secret. It is nil if there is no limit.
	Restriction *Restriction `json:"restriction,omitempty" since:"8"`
}

// RestrictSecret replaces the restriction of a secret and keeps its value. An empty restriction removes the existing
// one. It fails with ErrUnknownSecret.
type RestrictSecret struct {
	Repo        string      `json:"repo,omitempty"`
	Name        string      `json:"name"`
	Restriction Restriction `json:"restriction"`
	By          string      `json:"by"`
}

// RegistrySecret returns the name of the secret that holds an image registry's credentials.
func RegistrySecret(host string) string { return "registry/" + host }

// Secret returns the secret that a repository's jobs get for a name. It tries the repository's
// SecretScopes in order.
func (s *State) Secret(repo, name string) (*Secret, bool) {
	for _, scope := range SecretScopes(repo) {
		if secret, ok := s.secrets.Get(nameKey(scope, name)); ok {
			return secret, true
		}
	}
	return nil, false
}

// Secrets yields all secrets: those for all repositories, then the others by
// repository and name.
func (s *State) Secrets() iter.Seq[*Secret] { return values(s.secrets) }
