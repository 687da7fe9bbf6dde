package fsm

import (
	"encoding/hex"
	"iter"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Grant is what the holder of an API token may do. The state never has the token, but its
// SHA-256: it is 32 random bytes, which nobody finds by trying.
type APIToken struct {
	Digest []byte `json:"digest"`
	Name   string `json:"name"` // one grant a name: it is what timelines and the audit log tell
	Role   Role   `json:"role"`
	// Repos are the repositories that it is good for: names, or all of an owner's, as
	// "acme/*" or "acme/**", which both include subgroups. If it is empty, the grant
	// is for all repositories and for the cluster.
	Repos   []string  `json:"repos,omitempty"`
	By      string    `json:"by"`
	At      time.Time `json:"at"`               // Apply's
	Expires time.Time `json:"expires,omitzero"` // zero is never
}

// AddGrant makes an API token good. Refused with ErrTaken where its name is another's, or
// there are too many; the same one once more is Known, and changes nothing.
type AddAPIToken struct {
	Grant APIToken `json:"grant"`
}

// RemoveGrant makes a token, and all sessions that were opened with it, good for nothing.
// One that is not there is no error.
type RemoveAPIToken struct {
	ID string `json:"id"`
	By string `json:"by"`
}

// Role is how much may be done. Each may do what the one before it may.
type Role string

// The roles.
const (
	RoleReader    Role = "reader"    // sees builds, logs and nodes
	RoleDeveloper Role = "developer" // starts, stops and decides on builds
	RoleAdmin     Role = "admin"     // secrets, tokens, nodes
)

// Roles are all there are, from the least.
var Roles = []Role{RoleReader, RoleDeveloper, RoleAdmin}

// May reports whether a role may do what wants another one. One that is not known may
// nothing, and nothing is enough for one that is not known.
func (r Role) Allows(want Role) bool {
	need := slices.Index(Roles, want)
	return need >= 0 && slices.Index(Roles, r) >= need
}

// ID names a grant for as long as its token is good: another token of the same name has
// another one.
func (g *APIToken) ID() string { return hex.EncodeToString(g.Digest[:tokenIDLen]) }

const (
	tokenIDLen     = 8 // bytes of a digest
	tokenDigestLen = 32
	maxAPITokens   = 1000
	maxTokenRepos  = 100 // repositories of a grant
)

// Covers reports whether a grant is good for a repository.
func (g *APIToken) Covers(repo string) bool { return Covers(g.Repos, repo) }

// Covers reports whether a repository is among those that a scope names; all are where it
// names none.
func Covers(scope []string, repo string) bool {
	return len(scope) == 0 || slices.ContainsFunc(scope, func(s string) bool {
		owner := strings.TrimRight(s, "*")
		return s == repo || owner != s && strings.HasPrefix(repo, owner)
	})
}

// Expired reports whether a grant is good no more at a time.
func (g *APIToken) Expired(now time.Time) bool { return !g.Expires.IsZero() && !now.Before(g.Expires) }

var (
	tokenNamePattern  = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._@+-]{0,62}$`)
	tokenScopePattern = regexp.MustCompile(`^[^\x00-\x20*]+(/\*\*?)?$`)
)

// reserved are the names of those who do what no grant's holder did.
var reservedTokenNames = []string{ByAdmin, ByCluster, ByClock, ByWebhook, ByCatchUp}

// wrong says what is wrong with a grant, in words for whoever asked for it; empty where
// nothing is.
func (g *APIToken) problem() string {
	switch {
	case len(g.Digest) != tokenDigestLen:
		return "a grant wants the SHA-256 of its token"
	case !tokenNamePattern.MatchString(g.Name):
		return "a name is of 1 to 63 letters, digits and . _ @ + -, and begins with a letter or digit"
	case slices.Contains(reservedTokenNames, g.Name):
		return "the name " + g.Name + " means somebody else in the audit log"
	case !slices.Contains(Roles, g.Role):
		return "a role is reader, developer or admin"
	case len(g.Repos) > maxTokenRepos:
		return "a token is for 100 repositories at most: name their owner, as acme/*"
	}
	for _, repo := range g.Repos {
		if !ValidScope(repo) {
			return "a token is for repositories such as acme/api, or for all of an owner's, as acme/*"
		}
	}
	return ""
}

// ScopeOf reports whether a text names a repository, or all of an owner's.
func ValidScope(text string) bool { return len(text) <= 200 && tokenScopePattern.MatchString(text) }

// Grant finds what a token may do by its SHA-256, or by the first 8 bytes of that, which
// are the grant's ID; whether it has expired or not.
func (s *State) APIToken(digest []byte) (*APIToken, bool) {
	if len(digest) < tokenIDLen {
		return nil, false
	}
	it := s.apiTokens.Root().Iterator()
	it.SeekPrefix(digest)
	_, g, ok := it.Next()
	return g, ok
}

// GrantNamed finds a grant by its name.
func (s *State) APITokenByName(name string) (*APIToken, bool) {
	for g := range s.APITokens() {
		if g.Name == name {
			return g, true
		}
	}
	return nil, false
}

// Grants yields all grants, in no order that means something.
func (s *State) APITokens() iter.Seq[*APIToken] { return values(s.apiTokens) }
