package fsm

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// SignInProvider is an OIDC provider or a forge through which people sign in.
type SignInProvider struct {
	Name     string     `json:"name"` // the prefix of its people's names
	Kind     SignInKind `json:"kind"`
	URL      string     `json:"url"` // the issuer, or the forge's base URL
	ClientID string     `json:"client_id"`
	Sealed   []byte     `json:"sealed"` // the client secret
	// PublicURLs are the base URLs of the cluster that are registered at the provider. The first is the default.
	PublicURLs  []string      `json:"public_urls"`
	Scopes      []string      `json:"scopes,omitempty"`       // empty selects the default
	GroupsClaim string        `json:"groups_claim,omitempty"` // OIDC only
	Allow       []AllowRule   `json:"allow,omitempty"`        // if empty, sign-in is disabled
	Lifetime    time.Duration `json:"lifetime"`               // of a session
	By          string        `json:"by"`
	At          time.Time     `json:"at"` // set by Apply
}

// SignInKind is the protocol of a sign-in provider.
type SignInKind string

// The kinds of sign-in providers.
const (
	SignInOIDC   SignInKind = "oidc"
	SignInGitHub SignInKind = "github"
	SignInGitLab SignInKind = "gitlab"
	SignInGitea  SignInKind = "gitea" // also Forgejo
)

// AllowRule lets the people who match it sign in, and can give them a role.
type AllowRule struct {
	Match AllowMatch `json:"match"`
	Value string     `json:"value"`
	// Login is the forge account from which the ID in Value was resolved. It is for display only.
	Login string   `json:"login,omitempty"`
	Role  Role     `json:"role,omitempty"`  // empty if the person has only their permissions on the forge
	Repos []string `json:"repos,omitempty"` // limits Role, like APIToken.Repos
}

// AllowMatch is the attribute of a person that an AllowRule compares.
type AllowMatch string

// The attributes that a rule can match.
const (
	MatchGroup AllowMatch = "group" // one of Profile.Groups
	MatchID    AllowMatch = "id"    // Profile.Subject
	MatchEmail AllowMatch = "email" // Profile.Email, or its domain as in *@example.com
)

// Matches reports whether the rule applies to a person.
func (r AllowRule) Matches(p *Profile) bool {
	switch r.Match {
	case MatchGroup:
		return slices.Contains(p.Groups, r.Value)
	case MatchID:
		return p.Subject == r.Value
	case MatchEmail:
		at := strings.LastIndexByte(p.Email, '@')
		return at > 0 && (p.Email == r.Value || !p.OutsideDomain && "*"+p.Email[at:] == r.Value)
	}
	return false
}

// Who returns the people that the rule matches, as users write it, such as "group:ops" or "user:alice".
func (r AllowRule) Who() string {
	if r.Login != "" {
		return "user:" + r.Login
	}
	return string(r.Match) + ":" + r.Value
}

// describe returns the rule for the audit log.
func (r AllowRule) describe(provider string) string {
	text := provider + " " + r.Who()
	if r.Role != "" {
		text += " as " + string(r.Role)
	}
	if len(r.Repos) > 0 {
		text += " on " + strings.Join(r.Repos, ",")
	}
	return text
}

// Admits reports whether any rule lets a person sign in.
func (p *SignInProvider) Admits(profile *Profile) bool {
	return slices.ContainsFunc(p.Allow, func(r AllowRule) bool { return r.Matches(profile) })
}

// SealedFor returns the name to which the client secret is bound. It includes the URL, so that a changed record
// cannot send the secret to another host.
func (p *SignInProvider) SealedFor() string { return "sign-in:" + p.Name + ":" + p.URL }

// SetSignInProvider adds a provider or changes its settings. It keeps the provider's rules, and ignores Allow. The kind
// and URL cannot change, because the IDs in the rules would then mean other people. A new client ID ends all sessions.
type SetSignInProvider struct {
	Provider SignInProvider `json:"provider"`
}

// ChangeAllowRules removes and adds rules of a provider, and ends the sessions of people who are no longer admitted.
// A rule replaces the one with the same Key.
type ChangeAllowRules struct {
	Provider string      `json:"provider"`
	Remove   []string    `json:"remove,omitempty"` // keys
	Add      []AllowRule `json:"add,omitempty"`
	By       string      `json:"by"`
}

// Key identifies a rule among those of a provider. It depends on the people and the repositories, but not on the role.
func (r AllowRule) Key() string {
	parts := append([]string{string(r.Match), r.Value}, slices.Sorted(slices.Values(r.Repos))...)
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:6])
}

// RemoveSignInProvider removes a provider and ends its sessions. It is not an error if the provider does not exist.
type RemoveSignInProvider struct {
	Name string `json:"name"`
	By   string `json:"by"`
}

const (
	maxSignInProviders = 10
	maxAllowRules      = 200
)

var providerNamePattern = lazyregexp.New(`^[a-z][a-z0-9-]{0,29}$`)

// reservedProviderNames are the prefixes that lists of principals use.
var reservedProviderNames = []string{"id", "group", "user", "token", "role"}

// CheckProviderName returns an error that wraps ErrInvalid if a sign-in provider cannot have the name.
func CheckProviderName(name string) error {
	switch {
	case !providerNamePattern.MatchString(name):
		return fmt.Errorf("%w: a provider's name must have 1 to 30 lower-case letters, digits or hyphens, "+
			"and start with a letter", ErrInvalid)
	case slices.Contains(reservedProviderNames, name):
		return fmt.Errorf("%w: the name %s is reserved; choose another", ErrInvalid, name)
	}
	return nil
}

func (p *SignInProvider) validate() error {
	switch {
	case !slices.Contains([]SignInKind{SignInOIDC, SignInGitHub, SignInGitLab, SignInGitea}, p.Kind):
		return fmt.Errorf("%w: unknown kind of provider %q", ErrInvalid, p.Kind)
	case p.URL == "" || p.ClientID == "" || len(p.Sealed) == 0 || len(p.PublicURLs) == 0 || p.Lifetime <= 0:
		return fmt.Errorf("%w: a provider requires a URL, a client, a public URL and a session lifetime", ErrInvalid)
	case len(p.Allow) > maxAllowRules:
		return fmt.Errorf("%w: a provider can have at most %d rules", ErrInvalid, maxAllowRules)
	}
	for _, r := range p.Allow {
		if r.Value == "" || r.Role != "" && !slices.Contains(Roles, r.Role) || len(r.Repos) > maxTokenRepos ||
			slices.ContainsFunc(r.Repos, func(repo string) bool { return !ValidScope(repo) }) {
			return fmt.Errorf("%w: the rule for %s %q is malformed", ErrInvalid, r.Match, r.Value)
		}
	}
	return CheckProviderName(p.Name)
}

// SignInProvider looks up a provider.
func (s *State) SignInProvider(name string) (*SignInProvider, bool) {
	return s.signIn.providers.Get([]byte(name))
}

// SignInProviders yields all providers, ordered by name.
func (s *State) SignInProviders() iter.Seq[*SignInProvider] { return values(s.signIn.providers) }
