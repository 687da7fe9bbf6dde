package fsm

import (
	"encoding/hex"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// APIToken describes an API token and its permissions. The state stores only the token's SHA-256. That is safe
// because a token is 32 random bytes and cannot be guessed.
type APIToken struct {
	Digest []byte `json:"digest"`
	Name   string `json:"name"` // unique; shown in timelines and the audit log
	Role   Role   `json:"role"`
	// Repos limits the token to these repositories. An entry is a name, or all repositories of an owner as "acme/*"
	// or "acme/**", which both include subgroups. If Repos is empty, the token is valid for all repositories and for
	// cluster operations.
	Repos   []string  `json:"repos,omitempty"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`               // set by Apply
	Expires time.Time `json:"expires,omitzero"` // zero means never
	// RemovedRepos lists the entries of Repos that this token has removed, and whose names are still free. Apply sets it.
	RemovedRepos []string `json:"removed_repos,omitempty" since:"12"`
	// Holder is set only in a result of State.Credential, if the token is a person's session. It is never stored.
	Holder *TokenHolder `json:"holder,omitempty" since:"8"`
}

// AddAPIToken creates an API token. It fails with ErrTokenConflict if the name is in use or the token limit is
// reached. Adding the same token again changes nothing and sets Result.Known.
type AddAPIToken struct {
	Grant APIToken `json:"grant"`
}

// RemoveAPIToken revokes a token and all sessions opened with it. It is not an error if the token does not exist.
type RemoveAPIToken struct {
	ID string `json:"id"`
	By string `json:"by"`
}

// Role is a permission level. Each role includes the permissions of the roles before it.
type Role string

// The roles.
const (
	RoleReader    Role = "reader"    // views builds, logs and nodes
	RoleDeveloper Role = "developer" // starts, cancels and approves builds
	RoleAdmin     Role = "admin"     // manages secrets, tokens and nodes
)

// Roles lists all roles, least privileged first.
var Roles = []Role{RoleReader, RoleDeveloper, RoleAdmin}

// Allows reports whether r includes the permissions of want. It returns false if either role is unknown.
func (r Role) Allows(want Role) bool {
	need := slices.Index(Roles, want)
	return need >= 0 && slices.Index(Roles, r) >= need
}

// ID returns an identifier derived from the token's digest. A later token with the same name has a different ID.
func (t *APIToken) ID() string { return hex.EncodeToString(t.Digest[:tokenIDLen]) }

const (
	tokenIDLen     = 8 // bytes of the digest
	tokenDigestLen = 32
	maxAPITokens   = 1000
	maxTokenRepos  = 100 // entries in APIToken.Repos
)

// Covers reports whether the token is valid for a repository.
func (t *APIToken) Covers(repo string) bool { return Covers(t.Repos, repo) }

// Covers reports whether scope includes a repository. An empty scope includes all repositories.
func Covers(scope []string, repo string) bool {
	return len(scope) == 0 || slices.ContainsFunc(scope, func(s string) bool {
		owner := strings.TrimRight(s, "*")
		return s == repo || owner != s && strings.HasPrefix(repo, owner)
	})
}

// Expired reports whether the token has expired at the given time.
func (t *APIToken) Expired(now time.Time) bool { return !t.Expires.IsZero() && !now.Before(t.Expires) }

var (
	tokenNamePattern  = lazyregexp.New(`^[A-Za-z0-9][A-Za-z0-9._@+-]{0,62}$`)
	tokenScopePattern = lazyregexp.New(`^[^\x00-\x20*]+(/\*\*?)?$`)
)

// reservedTokenNames are the names that the audit log uses for actors other than API tokens.
var reservedTokenNames = []string{ByAdmin, ByCluster, ByClock, ByWebhook, ByCatchUp}

// validationMessage returns a message for the user if the token is invalid, and "" otherwise.
func (t *APIToken) validationMessage() string {
	switch {
	case len(t.Digest) != tokenDigestLen:
		return "a token requires a SHA-256 digest"
	case t.Holder != nil:
		return "a token cannot belong to a person"
	case !tokenNamePattern.MatchString(t.Name):
		return "a token name must have 1 to 63 letters, digits or . _ @ + - and start with a letter or digit"
	case slices.Contains(reservedTokenNames, t.Name):
		return "the name " + t.Name + " is reserved for the audit log"
	case !slices.Contains(Roles, t.Role):
		return "the role must be reader, developer or admin"
	case len(t.Repos) > maxTokenRepos:
		return "a token can list at most 100 repositories; use an owner pattern such as acme/*"
	}
	for _, repo := range t.Repos {
		if !ValidScope(repo) {
			return "a token's repository must be a name such as acme/api or an owner pattern such as acme/*"
		}
	}
	return ""
}

// ValidScope reports whether text is a repository name or a pattern for all repositories of an owner.
func ValidScope(text string) bool { return len(text) <= 200 && tokenScopePattern.MatchString(text) }

// APIToken looks up a token by its SHA-256, or by the first 8 bytes of it, which are the token's ID. It also returns
// expired tokens.
func (s *State) APIToken(digest []byte) (*APIToken, bool) {
	if len(digest) < tokenIDLen {
		return nil, false
	}
	it := s.apiTokens.Root().Iterator()
	it.SeekPrefix(digest)
	_, t, ok := it.Next()
	return t, ok
}

// APITokenByName looks up a token by its name.
func (s *State) APITokenByName(name string) (*APIToken, bool) {
	for t := range s.APITokens() {
		if t.Name == name {
			return t, true
		}
	}
	return nil, false
}

// APITokens yields all tokens in unspecified order.
func (s *State) APITokens() iter.Seq[*APIToken] { return values(s.apiTokens) }
