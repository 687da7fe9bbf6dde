// Package credential defines the short-lived credentials of jobs: what a plan asks for (Spec), and the messages with
// which a running attempt gets one (Request and Response). A request travels from the supervisor to its node, and from
// there to the leader.
//
// Invariant: any process of a job can send any request, so a request names neither a job nor a claim. The leader
// decides from its state.
//
// Start reading at Spec.
package credential

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Spec lists the credentials that a planned job asks for. It is replicated state.
type Spec struct {
	// Permissions is the requested access to the forge, within that of the jobs that call this one. It is nil if no file
	// has "permissions".
	Permissions Permissions `json:"permissions,omitempty"`
	// AnyAudience lets the steps request ID tokens for any audience.
	AnyAudience bool `json:"any_audience,omitempty"`
	// IDTokens holds the tokens that each step gets, by variable.
	IDTokens map[string]Token `json:"id_tokens,omitempty"`
	// Vault holds the locations of the job's secrets in Vault, by name; see SplitVaultRef.
	Vault map[string]string `json:"vault,omitempty"`
	// VaultRole replaces the setting vault-role.
	VaultRole string `json:"vault_role,omitempty"`
}

// Token describes an ID token.
type Token struct {
	Audiences []string      `json:"audiences,omitempty"`
	Lifetime  time.Duration `json:"lifetime,omitempty"` // 0 means DefaultLifetime
}

// Limits of ID tokens.
const (
	DefaultLifetime = 10 * time.Minute
	MaxLifetime     = time.Hour
	MaxAudience     = 512 // bytes
)

// ForgePermissions returns s.Permissions. s may be nil.
func (s *Spec) ForgePermissions() Permissions {
	if s == nil {
		return nil
	}
	return s.Permissions
}

// WantsIDTokens reports whether the job's steps can ask for ID tokens. s may be nil.
func (s *Spec) WantsIDTokens() bool { return s != nil && (s.AnyAudience || len(s.IDTokens) > 0) }

// InVault reports whether the job reads the secret with that name from Vault. s may be nil.
func (s *Spec) InVault(name string) bool { return s != nil && s.Vault[name] != "" }

// Allows reports whether the job may get a token. s may be nil.
func (s *Spec) Allows(t Token) bool {
	switch {
	case s == nil:
		return false
	case s.AnyAudience && t.Lifetime == 0:
		return true
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(s.IDTokens)), func(own Token) bool {
		return own.Lifetime == t.Lifetime && slices.Equal(own.Audiences, t.Audiences)
	})
}

// Excess describes the first thing that s asks for and limit does not have, or returns "". Either may be nil.
func (s *Spec) Excess(limit *Spec) string {
	if s == nil {
		return ""
	}
	if limit == nil {
		limit = new(Spec)
	}
	for _, scope := range Scopes {
		if level := s.Permissions.Of(scope); level > limit.Permissions.Of(scope) {
			return fmt.Sprintf("the permission %s: %s", scope, level)
		}
	}
	if s.AnyAudience && !limit.AnyAudience {
		return "the permission " + IDTokenScope + ": write"
	}
	for _, name := range slices.Sorted(maps.Keys(s.IDTokens)) {
		if !limit.Allows(s.IDTokens[name]) {
			return "the ID token " + name
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Vault)) {
		if s.Vault[name] != limit.Vault[name] {
			return "the Vault secret " + name
		}
	}
	if s.VaultRole != limit.VaultRole && (s.VaultRole != "" || len(s.Vault) > 0) {
		return "the Vault role " + cmp.Or(s.VaultRole, "of the settings")
	}
	return ""
}

// String describes the requests on one line. s may be nil.
func (s *Spec) String() string {
	if s == nil {
		return ""
	}
	var parts []string
	if s.Permissions != nil {
		parts = append(parts, "forge "+s.Permissions.String())
	}
	if s.AnyAudience {
		parts = append(parts, "ID tokens for any audience")
	}
	for _, name := range slices.Sorted(maps.Keys(s.IDTokens)) {
		parts = append(parts, name+" for "+strings.Join(s.IDTokens[name].Audiences, " and "))
	}
	for _, name := range slices.Sorted(maps.Keys(s.Vault)) {
		parts = append(parts, name+" from Vault "+s.Vault[name])
	}
	if s.VaultRole != "" {
		parts = append(parts, "Vault role "+s.VaultRole)
	}
	return strings.Join(parts, "; ")
}

// Kind is the kind of a credential.
type Kind string

// The kinds.
const (
	IDToken      Kind = "id_token"      // an OIDC token that identifies the job
	VaultSecrets Kind = "vault_secrets" // all secrets that the job reads from Vault
	ForgeToken   Kind = "forge_token"   // a token for the API of the repository's forge
)

// ForgeTokenName is the secret and the variable that hold a ForgeToken. A stored secret can stand for it.
const ForgeTokenName = "GITHUB_TOKEN"

const (
	// GitHubRegistry is the host of GitHub's image registry.
	GitHubRegistry = "ghcr.io"
	// RegistryAdvice says how to make a login to it work.
	RegistryAdvice = "ghcr.io refuses the tokens of GitHub Apps; store a personal access token with " +
		"`narwhal registry set ghcr.io`, and add packages=write to the setting token-permissions"
)

// The names under which a supervisor receives the personal tokens that only logins use. No file can name them.
const (
	RegistryPassword = "login/registry" // the stored password of GitHubRegistry
	PackagesToken    = "login/packages" // the stored secret ForgeTokenName, for all of the forge's registries
)

// Request asks for a credential.
type Request struct {
	Kind Kind `json:"kind"`
	// Token describes an IDToken. Without audiences, it is for the issuer.
	Token Token `json:"token,omitzero"`
}

// Response holds a credential.
type Response struct {
	Value     string            `json:"value,omitempty"`
	ExpiresAt time.Time         `json:"expires_at,omitzero"` // on the clock of its issuer
	Subject   string            `json:"subject,omitempty"`   // of an IDToken
	Secrets   map[string]string `json:"secrets,omitempty"`   // for VaultSecrets, by name

	// Server is the URL of the forge that accepts a ForgeToken.
	Server string `json:"server,omitempty"`
	// RenewIn is the time after which a request for a ForgeToken gets a new one.
	RenewIn time.Duration `json:"renew_in,omitempty"`
	// Permissions describes a new ForgeToken, and Warning names a permission or a secret that was refused.
	Permissions Permissions `json:"permissions,omitempty"`
	Warning     string      `json:"warning,omitempty"`
}
