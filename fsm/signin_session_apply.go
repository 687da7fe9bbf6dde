package fsm

import (
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// ErrNotAdmitted is returned when no rule of the provider lets a person sign in.
var ErrNotAdmitted = errors.New("the person is not allowed to sign in")

// The audit actions of sign-in.
const (
	AuditProviderSet     AuditAction = "sign_in_provider_set"
	AuditProviderRemoved AuditAction = "sign_in_provider_removed"
	AuditRuleAdded       AuditAction = "sign_in_rule_added"
	AuditRuleRemoved     AuditAction = "sign_in_rule_removed"
	AuditSignedIn        AuditAction = "signed_in" // AuditEvent.On is the person's stable ID
	AuditSessionRevoked  AuditAction = "session_revoked"
)

// OpenSession creates a session. It fails with ErrNotAdmitted, or with ErrTokenConflict if the digest is in use.
// Opening the same session again changes nothing.
type OpenSession struct {
	Session Session `json:"session"`
	// Person is set if the provider has just authenticated the person, at ProviderURL. Otherwise the person must have
	// another session, which must be Session.Parent if that is set.
	Person      *Person `json:"person,omitempty"`
	ProviderURL string  `json:"provider_url,omitempty"`
}

// RefreshPerson stores the result of a check at the provider. It does nothing if the person has signed in again since
// Index. It ends the person's sessions if Rejected is set or no rule admits the new profile.
type RefreshPerson struct {
	Person   string   `json:"person"`
	Index    uint64   `json:"index"`
	Profile  *Profile `json:"profile,omitempty"` // nil if the check failed
	Sealed   []byte   `json:"sealed,omitempty"`  // empty if the tokens are unchanged
	Rejected bool     `json:"rejected,omitempty"`
}

// EndSessions deletes the session with the given ID, all sessions of Person, and all expired sessions. It also
// deletes the CLI sessions that those approved. It is not an error if there are none.
type EndSessions struct {
	ID     string `json:"id,omitempty"`
	Person string `json:"person,omitempty"`
	By     string `json:"by,omitempty"`
}

func (tx *txn) applySignIn(c *Command) error {
	switch {
	case tx.version < stateversion.Trust:
		return ErrVersionTooNew // the snapshot format has no place for the result
	case c.SetSignInProvider != nil:
		return tx.setSignInProvider(c.SetSignInProvider)
	case c.RemoveSignInProvider != nil:
		tx.removeSignInProvider(c.RemoveSignInProvider)
	case c.ChangeAllowRules != nil:
		return tx.changeAllowRules(c.ChangeAllowRules)
	case c.OpenSession != nil:
		return tx.openSession(c.OpenSession)
	case c.RefreshPerson != nil:
		return tx.refreshPerson(c.RefreshPerson)
	case c.EndSessions != nil:
		tx.endSessions(c.EndSessions)
	}
	return nil
}

func (p *Profile) validate() error {
	texts := append([]string{p.Subject, p.Login, p.Email}, p.Groups...)
	if p.Subject == "" || p.Login == "" || len(p.Groups) > MaxProfileGroups || len(p.Permissions) > MaxProfilePermissions ||
		slices.ContainsFunc(texts, func(text string) bool { return len(text) > MaxProfileText }) {
		return fmt.Errorf("%w: the profile lacks an ID or a name, or is too large", ErrInvalid)
	}
	return nil
}

func (tx *txn) openSession(c *OpenSession) error {
	session := c.Session
	if len(session.Digest) != tokenDigestLen || session.Expired(tx.at) {
		return fmt.Errorf("%w: a session requires a SHA-256 digest and an expiry in the future", ErrInvalid)
	}
	old, exists := tx.Session(session.Digest[:tokenIDLen])
	if exists && old.Person == session.Person && slices.Equal(old.Digest, session.Digest) {
		return nil
	}
	if exists || len(collect(&tx.apiTokens, session.Digest[:tokenIDLen])) > 0 {
		return fmt.Errorf("%w: its ID is in use", ErrTokenConflict)
	}
	person, err := tx.personOf(c)
	if err != nil {
		return err
	}
	tx.makeRoomForSession(&session)
	session.At = tx.at
	if limit := person.Checked.Add(MaxUncheckedSession); len(person.Sealed) == 0 && limit.Before(session.Expires) {
		session.Expires = limit
	}
	tx.signIn.putPerson(person)
	tx.signIn.putSession(&session)
	tx.audit(AuditEvent{Did: AuditSignedIn, By: person.Name(), On: person.ID()})
	return nil
}

// personOf returns the record to store for the person who opens a session.
func (tx *txn) personOf(c *OpenSession) (*Person, error) {
	if c.Person == nil {
		if person, ok := tx.Person(c.Session.Person); ok && !tx.parentEnded(&c.Session) {
			return person, nil
		}
		return nil, ErrNotAdmitted
	}
	person := *c.Person
	if err := person.Profile.validate(); err != nil {
		return nil, err
	}
	provider, ok := tx.SignInProvider(person.Provider)
	if !ok || provider.URL != c.ProviderURL || person.ID() != c.Session.Person || !provider.Admits(&person.Profile) {
		return nil, ErrNotAdmitted
	}
	person.Checked, person.Index = tx.at, tx.index
	if old, ok := tx.Person(person.ID()); ok && len(person.Sealed) == 0 {
		person.Sealed = old.Sealed // some providers send a refresh token only at the first sign-in
	}
	return &person, nil
}

// parentEnded reports whether the session that approved s was revoked or has expired.
func (tx *txn) parentEnded(s *Session) bool {
	id, _ := hex.DecodeString(s.Parent) // a malformed ID finds no session
	parent, ok := tx.Session(id)
	return s.Parent != "" && (!ok || parent.Expired(tx.at))
}

// makeRoomForSession deletes expired sessions, and the oldest one if the person or the cluster is at its limit. It
// keeps the parent of the new session.
func (tx *txn) makeRoomForSession(next *Session) {
	tx.endSessions(&EndSessions{})
	all := slices.Collect(tx.Sessions())
	own := slices.DeleteFunc(slices.Clone(all), func(s *Session) bool { return s.Person != next.Person })
	switch {
	case len(own) >= maxPersonSessions:
		all = own
	case len(all) < maxSessions:
		return
	}
	all = slices.DeleteFunc(all, func(s *Session) bool { return s.ID() == next.Parent })
	oldest := slices.MinFunc(all, func(a, b *Session) int { return a.At.Compare(b.At) })
	tx.signIn.deleteSessions(func(s *Session, _ *Person) bool { return s == oldest })
}

func (tx *txn) refreshPerson(c *RefreshPerson) error {
	old, ok := tx.Person(c.Person)
	if !ok || old.Index != c.Index {
		return nil
	}
	person := *old
	if len(c.Sealed) > 0 {
		person.Sealed = c.Sealed
	}
	if c.Profile != nil {
		if err := c.Profile.validate(); err != nil {
			return err
		}
		person.Profile, person.Checked = *c.Profile, tx.at
	}
	provider, _ := tx.SignInProvider(person.Provider)
	if c.Rejected || person.ID() != old.ID() || !provider.Admits(&person.Profile) {
		tx.endSessions(&EndSessions{Person: old.ID()})
		return nil
	}
	tx.signIn.putPerson(&person)
	return nil
}

func (tx *txn) endSessions(c *EndSessions) {
	revoked := ""
	tx.signIn.deleteSessions(func(s *Session, person *Person) bool {
		named := s.Person == c.Person || c.ID != "" && s.ID() == c.ID
		if named {
			revoked = person.Name()
		}
		return named || s.Expired(tx.at.Add(-tx.unsettled))
	})
	if revoked != "" {
		tx.audit(AuditEvent{Did: AuditSessionRevoked, By: c.By, On: revoked})
	}
}

// Expired reports whether the session has expired at the given time.
func (s *Session) Expired(now time.Time) bool { return !now.Before(s.Expires) }
