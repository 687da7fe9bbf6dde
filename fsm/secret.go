package fsm

import (
	"iter"
	"time"
)

// Secret is a value that jobs can reference by name. It is encrypted with the cluster key; the state never contains
// the plaintext.
type Secret struct {
	Repo   string    `json:"repo,omitempty"` // a repository, a group such as "acme/**", or empty for all
	Name   string    `json:"name"`           // an environment variable name, or RegistrySecret(host)
	Sealed []byte    `json:"sealed"`
	By     string    `json:"by"`
	At     time.Time `json:"at"` // set by Apply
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
