package fsm

import (
	"encoding/hex"
	"iter"
	"slices"
	"time"
)

// Profile is a provider's description of a person.
type Profile struct {
	Subject string   `json:"subject"`         // the provider's stable ID
	Login   string   `json:"login"`           // unique at the provider, but it can change
	Email   string   `json:"email,omitempty"` // in lower case; empty unless the provider has verified it
	Groups  []string `json:"groups,omitempty"`
	// OutsideDomain is true if the account is not known to belong to the domain of Email, like a personal Google
	// account with a company's address. Rules for a whole domain then do not match.
	OutsideDomain bool `json:"outside_domain,omitempty" since:"11" optional:"true"`
	// Permissions are the person's roles on the forge, for the repositories that the cluster builds.
	Permissions []RepoPermission `json:"permissions,omitempty"`
}

// RepoPermission is a role on one repository. It refers to the ID, so it follows a rename and does not pass to a
// later repository with the same name.
type RepoPermission struct {
	Repo RepoID `json:"repo"`
	Role Role   `json:"role"`
}

// Person is a user who is signed in through a provider. The record is deleted with the last session.
type Person struct {
	Provider string  `json:"provider"`
	Profile  Profile `json:"profile"`
	// Sealed holds the provider's tokens, with which the leader refreshes Profile. It is empty if the provider does
	// not allow that.
	Sealed  []byte    `json:"sealed,omitempty"`
	Checked time.Time `json:"checked"` // when the provider last confirmed Profile; set by Apply
	Index   uint64    `json:"index"`   // Raft index of the latest sign-in; set by Apply
}

// ID returns the provider's name and its stable ID for the person.
func (p *Person) ID() string { return p.Provider + ":" + p.Profile.Subject }

// Name returns the name for timelines and the audit log. It contains a colon, which a token's name cannot.
func (p *Person) Name() string { return p.Provider + ":" + p.Profile.Login }

// SealedFor returns the name to which the provider's tokens are bound.
func (p *Person) SealedFor() string { return "person:" + p.ID() }

// Session is one sign-in of a person, in a browser or in the CLI. Like an API token, it is stored as a digest.
type Session struct {
	Digest  []byte    `json:"digest"`
	Person  string    `json:"person"` // Person.ID
	CLI     bool      `json:"cli,omitempty"`
	At      time.Time `json:"at"` // set by Apply
	Expires time.Time `json:"expires"`
	// Parent is the ID of the browser session that approved a CLI session. The session is deleted with its parent.
	Parent string `json:"parent,omitempty" since:"11" optional:"true"`
}

// ID returns an identifier derived from the digest. No API token has the same ID.
func (s *Session) ID() string { return hex.EncodeToString(s.Digest[:tokenIDLen]) }

// Limits on the size of the state. A new session above a limit replaces the oldest one.
const (
	maxSessions       = 5000
	maxPersonSessions = 20
)

// Limits of a Profile.
const (
	MaxProfileGroups      = 200
	MaxProfilePermissions = 5000
	MaxProfileText        = 255 // bytes in the subject, login, email address or a group
)

// Limits on how long a change at the provider can go unnoticed.
const (
	// MaxProfileAge is how long sessions stay usable while the leader fails to refresh a person's profile.
	MaxProfileAge = time.Hour
	// MaxUncheckedSession is the longest session of a person whose provider does not allow a refresh.
	MaxUncheckedSession = 8 * time.Hour
)

// Session looks up a session by its digest or its ID's bytes. It also returns expired sessions.
func (s *State) Session(digest []byte) (*Session, bool) {
	if len(digest) < tokenIDLen {
		return nil, false
	}
	it := s.signIn.sessions.Root().Iterator()
	it.SeekPrefix(digest)
	_, session, ok := it.Next()
	return session, ok
}

// Sessions yields all sessions, ordered by ID.
func (s *State) Sessions() iter.Seq[*Session] { return values(s.signIn.sessions) }

// Person looks up a signed-in person by Person.ID.
func (s *State) Person(id string) (*Person, bool) { return s.signIn.people.Get([]byte(id)) }

// People yields all signed-in people, ordered by ID.
func (s *State) People() iter.Seq[*Person] { return values(s.signIn.people) }

// RoleBinding is a role on some repositories.
type RoleBinding struct {
	Role  Role     `json:"role" enum:"reader,developer,admin"`
	Repos []string `json:"repos,omitempty" doc:"Names or patterns; if absent, all repositories and the cluster"`
}

// RolesOf returns a person's roles, highest first, with at most one binding for each role. They combine the
// provider's current rules with the person's permissions on the forge.
func (s *State) RolesOf(p *Person) []RoleBinding {
	provider, ok := s.SignInProvider(p.Provider)
	if !ok || !provider.Admits(&p.Profile) {
		return nil
	}
	repos, everywhere := s.permittedRepos(p.Profile.Permissions), make(map[Role]bool)
	for _, rule := range provider.Allow {
		if rule.Matches(&p.Profile) {
			repos[rule.Role] = append(repos[rule.Role], rule.Repos...)
			everywhere[rule.Role] = everywhere[rule.Role] || len(rule.Repos) == 0
		}
	}
	var bindings []RoleBinding
	for _, role := range slices.Backward(Roles) {
		if everywhere[role] {
			return append(bindings, RoleBinding{Role: role}) // it includes all lower roles
		}
		if len(repos[role]) > 0 {
			bindings = append(bindings, RoleBinding{role, slices.Compact(slices.Sorted(slices.Values(repos[role])))})
		}
	}
	return bindings
}

// permittedRepos returns the names of the repositories in permissions, by role.
func (s *State) permittedRepos(permissions []RepoPermission) map[Role][]string {
	names := make(map[Role][]string)
	if len(permissions) == 0 {
		return names
	}
	roles := make(map[RepoID]Role, len(permissions))
	for _, p := range permissions {
		roles[p.Repo] = p.Role
	}
	for r := range s.Repos() {
		if role, ok := roles[r.ID]; ok {
			names[role] = append(names[role], r.Name)
		}
	}
	return names
}

// TokenHolder describes the person whose session an APIToken represents.
type TokenHolder struct {
	ID     string        `json:"id"`
	Groups []string      `json:"groups,omitempty"` // with the provider's name as a prefix
	Roles  []RoleBinding `json:"roles"`
}

// Credential is like APIToken, but also finds a session and returns it as a token with a Holder. The token's Role
// and Repos then describe only the person's read access, so a node that does not know Holder grants too little
// rather than too much. A session whose person has no role is not found.
func (s *State) Credential(digest []byte) (*APIToken, bool) {
	if token, ok := s.APIToken(digest); ok {
		return token, true
	}
	session, ok := s.Session(digest)
	if !ok {
		return nil, false
	}
	person, _ := s.Person(session.Person)
	holder := &TokenHolder{ID: person.ID(), Roles: s.RolesOf(person)}
	readable, ok := MergeBindings(holder.Roles, RoleReader)
	if !ok {
		return nil, false
	}
	for _, group := range person.Profile.Groups {
		holder.Groups = append(holder.Groups, person.Provider+":"+group)
	}
	token := &APIToken{
		Digest: session.Digest, Name: person.Name(), Role: RoleReader, Repos: readable.Repos, By: person.Name(),
		At: session.At, Expires: session.Expires, Holder: holder,
	}
	if stale := person.Checked.Add(MaxProfileAge); len(person.Sealed) > 0 && stale.Before(token.Expires) {
		token.Expires = stale
	}
	return token, true
}

// MergeBindings returns the repositories on which bindings give at least the role want, and the highest role that holds on
// all of them. bindings must be ordered like the result of RolesOf. ok is false if there is no such repository.
func MergeBindings(bindings []RoleBinding, want Role) (scope RoleBinding, ok bool) {
	for _, b := range bindings {
		if !b.Role.Allows(want) {
			break
		}
		if len(b.Repos) == 0 {
			return b, true
		}
		scope, ok = RoleBinding{b.Role, append(scope.Repos, b.Repos...)}, true
	}
	return scope, ok
}
