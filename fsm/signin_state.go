package fsm

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm/internal/radix"
)

// signInState is the part of a State that holds providers, people and sessions. Changes are rare, so a txn replaces
// the trees directly and needs no transaction for them.
//
// Every session has a person, and every person has a session and a provider.
type signInState struct {
	providers *radix.Tree[*SignInProvider] // by name
	people    *radix.Tree[*Person]         // by ID
	sessions  *radix.Tree[*Session]        // by digest
}

func newSignInState() signInState {
	return signInState{radix.New[*SignInProvider](), radix.New[*Person](), radix.New[*Session]()}
}

func (s *signInState) putProvider(p *SignInProvider) {
	s.providers, _, _ = s.providers.Insert([]byte(p.Name), p)
}

func (s *signInState) putPerson(p *Person) { s.people, _, _ = s.people.Insert([]byte(p.ID()), p) }

func (s *signInState) putSession(v *Session) { s.sessions, _, _ = s.sessions.Insert(v.Digest, v) }

// deleteSessions deletes the sessions that match, the CLI sessions that they approved, and the people who then have
// none.
func (s *signInState) deleteSessions(match func(*Session, *Person) bool) {
	matched, signedIn := make(map[string]bool), make(map[string]bool)
	for session := range values(s.sessions) {
		if person, _ := s.people.Get([]byte(session.Person)); match(session, person) {
			matched[session.ID()] = true
		}
	}
	for session := range values(s.sessions) {
		if matched[session.ID()] || matched[session.Parent] {
			s.sessions, _, _ = s.sessions.Delete(session.Digest)
		} else {
			signedIn[session.Person] = true
		}
	}
	for person := range values(s.people) {
		if !signedIn[person.ID()] {
			s.people, _, _ = s.people.Delete([]byte(person.ID()))
		}
	}
}

// signInSnapshot is the form of signInState in a snapshot.
type signInSnapshot struct {
	Providers []*SignInProvider `json:"providers"`
	People    []*Person         `json:"people,omitempty"`
	Sessions  []*Session        `json:"sessions,omitempty"`
}

// snapshot returns nil if the state is empty.
func (s *signInState) snapshot() *signInSnapshot {
	if s.providers.Len() == 0 {
		return nil
	}
	return &signInSnapshot{
		slices.Collect(values(s.providers)), slices.Collect(values(s.people)), slices.Collect(values(s.sessions)),
	}
}

func (s *signInState) restore(from *signInSnapshot) {
	if from == nil {
		return
	}
	for _, p := range from.Providers {
		s.putProvider(p)
	}
	for _, p := range from.People {
		s.putPerson(p)
	}
	for _, session := range from.Sessions {
		s.putSession(session)
	}
}

// The kinds of sealed values of sign-in.
const (
	SealedInProvider SealedKind = "sign-in-provider"
	SealedInPerson   SealedKind = "person"
)

// sealedValues yields the client secrets and the providers' tokens. It returns false if yield did.
func (s *signInState) sealedValues(yield func(SealedValue) bool) bool {
	for p := range values(s.providers) {
		if !yield(SealedValue{SealedInProvider, "", p.Name, p.SealedFor(), p.Sealed}) {
			return false
		}
	}
	for p := range values(s.people) {
		if len(p.Sealed) > 0 && !yield(SealedValue{SealedInPerson, "", p.ID(), p.SealedFor(), p.Sealed}) {
			return false
		}
	}
	return true
}

func (s *signInState) reseal(c *Reseal) {
	if old, ok := s.providers.Get([]byte(c.Name)); ok && bytes.Equal(old.Sealed, c.Was) {
		next := *old
		next.Sealed = c.Sealed
		s.putProvider(&next)
	}
	if old, ok := s.people.Get([]byte(c.Name)); ok && bytes.Equal(old.Sealed, c.Was) {
		next := *old
		next.Sealed = c.Sealed
		s.putPerson(&next)
	}
}

func (s *State) verifySignIn() error {
	counts := make(map[string]int)
	for session := range s.Sessions() {
		counts[session.Person]++
	}
	for p := range s.People() {
		provider, ok := s.SignInProvider(p.Provider)
		if n := counts[p.ID()]; !ok || !provider.Admits(&p.Profile) || n == 0 || n > maxPersonSessions {
			return fmt.Errorf("person %s has %d sessions, or is not admitted by a provider", p.ID(), n)
		}
	}
	if len(counts) != s.signIn.people.Len() || s.signIn.sessions.Len() > maxSessions {
		return fmt.Errorf("%d sessions of %d people, but %d people are stored",
			s.signIn.sessions.Len(), len(counts), s.signIn.people.Len())
	}
	return nil
}
