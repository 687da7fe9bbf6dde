package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

// signInEnv is a state with the provider "sso", which admits the group "eng" as readers.
type signInEnv struct {
	*State
	t  *testing.T
	at time.Time
}

func testProvider() SignInProvider {
	return SignInProvider{
		Name: "sso", Kind: SignInOIDC, URL: "https://sso.test", ClientID: "ci", Sealed: []byte("secret"),
		PublicURLs: []string{"https://ci.test"}, Lifetime: 24 * time.Hour,
	}
}

func newSignInEnv(t *testing.T) *signInEnv {
	e := &signInEnv{State: New(), t: t, at: time.Unix(1e9, 0).UTC()}
	e.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	e.must(Command{SetSignInProvider: &SetSignInProvider{Provider: testProvider()}})
	e.allow(AllowRule{Match: MatchGroup, Value: "eng", Role: RoleReader})
	return e
}

// apply applies a command, verifies the state, and continues from its restored snapshot.
func (e *signInEnv) apply(c Command) error {
	e.t.Helper()
	e.at = e.at.Add(time.Second)
	c.At = e.at
	s, results := Apply(e.State, e.Index()+1, 1, []Command{c})
	var snapshot bytes.Buffer
	_, err := s.WriteTo(&snapshot)
	if err == nil {
		e.State, err = Restore(&snapshot)
	}
	if err = errors.Join(err, s.Verify()); err != nil {
		e.t.Fatal(err)
	}
	return results[0].Err
}

func (e *signInEnv) must(c Command) {
	e.t.Helper()
	if err := e.apply(c); err != nil {
		e.t.Fatal(err)
	}
}

func (e *signInEnv) allow(rules ...AllowRule) {
	e.t.Helper()
	e.must(Command{ChangeAllowRules: &ChangeAllowRules{Provider: "sso", Add: rules}})
}

func sessionDigest(name string) []byte {
	sum := sha256.Sum256([]byte(name))
	return sum[:]
}

func (e *signInEnv) open(session string, profile Profile, sealed string) error {
	e.t.Helper()
	person := &Person{Provider: "sso", Profile: profile, Sealed: []byte(sealed)}
	return e.apply(Command{OpenSession: &OpenSession{
		Session: Session{Digest: sessionDigest(session), Person: person.ID(), Expires: e.at.Add(24 * time.Hour)},
		Person:  person, ProviderURL: "https://sso.test",
	}})
}

func (e *signInEnv) signInAs(session string, profile Profile) {
	e.t.Helper()
	if err := e.open(session, profile, "tokens"); err != nil {
		e.t.Fatal(err)
	}
}

// wantRoles checks the roles of a session. "" means that it is not usable.
func (e *signInEnv) wantRoles(session, want string) {
	e.t.Helper()
	got := ""
	if token, ok := e.Credential(sessionDigest(session)); ok && !token.Expired(e.at) {
		got = fmt.Sprint(token.Holder.Roles)
	}
	if got != want {
		e.t.Errorf("session %s has the roles %q, want %q", session, got, want)
	}
}

func engineer(subject string, groups ...string) Profile {
	return Profile{Subject: subject, Login: "user" + subject, Groups: append(groups, "eng")}
}

func TestSignInIsClosed(t *testing.T) {
	e := newSignInEnv(t)
	e.allow(AllowRule{Match: MatchEmail, Value: "*@acme.test", Role: RoleReader}, AllowRule{Match: MatchID, Value: "7"})
	for _, c := range []struct {
		profile Profile
		want    error
	}{
		{Profile{Subject: "1", Login: "eng"}, ErrNotAdmitted},
		{Profile{Subject: "1", Login: "7", Groups: []string{"engineers"}}, ErrNotAdmitted},
		{Profile{Subject: "1", Login: "a", Email: "a@notacme.test"}, ErrNotAdmitted},
		{Profile{Subject: "1", Login: "a", Email: `"a@acme.test"@other.test`}, ErrNotAdmitted},
		{Profile{Subject: "1", Login: "a", Email: "a@acme.test"}, nil},
		{Profile{Subject: "7", Login: "b"}, nil},
	} {
		if err := e.open(c.profile.Login, c.profile, ""); !errors.Is(err, c.want) {
			t.Errorf("%+v: got %v, want %v", c.profile, err, c.want)
		}
	}
	e.wantRoles("b", "") // admitted, but without a role
}

func TestRolesFollowRulesAndRepositories(t *testing.T) {
	e := newSignInEnv(t)
	for _, name := range []string{"acme/api", "acme/web"} {
		e.must(Command{AddRepo: &AddRepo{Name: name, CloneURL: "https://git.test/" + name, By: "admin"}})
	}
	api, _ := e.Repo("acme/api")
	profile := engineer("1", "web")
	profile.Permissions = []RepoPermission{{api.ID, RoleAdmin}}
	e.signInAs("a", profile)
	e.allow(AllowRule{Match: MatchGroup, Value: "web", Role: RoleDeveloper, Repos: []string{"acme/web"}})
	e.wantRoles("a", "[{admin [acme/api]} {developer [acme/web]} {reader []}]")

	e.must(Command{RenameRepo: &RenameRepo{From: "acme/web", To: "acme/site", By: "admin"}})
	e.must(Command{RemoveRepo: &RemoveRepo{Name: "acme/api", By: "admin"}})
	e.must(Command{AddRepo: &AddRepo{Name: "acme/api", CloneURL: "https://other.test/acme/api", By: "admin"}})
	e.wantRoles("a", "[{developer [acme/site]} {reader []}]")

	provider, _ := e.SignInProvider("sso")
	e.must(Command{ChangeAllowRules: &ChangeAllowRules{Provider: "sso", Remove: []string{provider.Allow[0].Key()}}})
	e.wantRoles("a", "[{developer [acme/site]}]")
	if token, _ := e.Credential(sessionDigest("a")); token.Role != RoleReader || !slices.Equal(token.Repos, []string{"acme/site"}) {
		t.Errorf("a node that ignores Holder would grant %s on %v", token.Role, token.Repos)
	}
	e.must(Command{ChangeAllowRules: &ChangeAllowRules{Provider: "sso", Remove: []string{provider.Allow[1].Key()}}})
	e.allow(provider.Allow...)
	e.wantRoles("a", "") // restoring the rules does not restore the session
}

func TestProfileMustBeRefreshed(t *testing.T) {
	e := newSignInEnv(t)
	e.signInAs("a", engineer("1"))
	if err := e.open("unchecked", engineer("2"), ""); err != nil {
		t.Fatal(err)
	}
	person, _ := e.Person("sso:1")
	refresh := func(index uint64, profile Profile) {
		e.must(Command{RefreshPerson: &RefreshPerson{Person: "sso:1", Index: index, Profile: &profile}})
	}
	e.at = e.at.Add(MaxProfileAge)
	e.wantRoles("a", "")
	e.wantRoles("unchecked", "[{reader []}]")
	e.at = e.at.Add(MaxUncheckedSession - MaxProfileAge)
	refresh(person.Index, engineer("1"))
	e.wantRoles("a", "[{reader []}]")
	e.wantRoles("unchecked", "")

	refresh(person.Index-1, Profile{Subject: "1", Login: "a"}) // the result of a check before the last sign-in
	e.wantRoles("a", "[{reader []}]")
	refresh(person.Index, Profile{Subject: "1", Login: "a"})
	if n := e.signIn.people.Len() + e.signIn.sessions.Len(); n != 0 {
		t.Errorf("%d records remain of people who left the group or whose sessions expired", n)
	}
}

func TestSessionsAreBounded(t *testing.T) {
	e := newSignInEnv(t)
	e.signInAs("other", engineer("2"))
	for i := range maxPersonSessions + 1 {
		e.signInAs(fmt.Sprint(i), engineer("1"))
	}
	e.wantRoles("0", "")
	e.wantRoles("1", "[{reader []}]")
	e.wantRoles("other", "[{reader []}]")

	for i := e.signIn.sessions.Len(); i < maxSessions; i++ {
		person := &Person{Provider: "sso", Profile: engineer(fmt.Sprint("p", i))}
		e.signIn.putPerson(person)
		e.signIn.putSession(&Session{Digest: sessionDigest(person.ID()), Person: person.ID(), At: e.at, Expires: e.at.Add(time.Hour)})
	}
	e.signInAs("last", engineer("3"))
	e.wantRoles("other", "")
	e.wantRoles("last", "[{reader []}]")
}

// The CLI chooses the digest of its session, so it must not be able to take the ID of another credential.
func TestRestoreEndsSessions(t *testing.T) {
	e := newSignInEnv(t)
	e.signInAs("a", engineer("1"))
	e.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	e.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 2}})
	e.wantRoles("a", "")
}

func TestSessionIDsAreUnique(t *testing.T) {
	e := newSignInEnv(t)
	e.must(Command{AddGrant: &AddAPIToken{Grant: APIToken{Digest: sessionDigest("token"), Name: "t", Role: RoleAdmin}}})
	e.signInAs("a", engineer("1"))
	for _, name := range []string{"token", "a"} {
		digest := sessionDigest(name)
		digest[tokenDigestLen-1]++
		err := e.apply(Command{OpenSession: &OpenSession{Session: Session{Digest: digest, Person: "sso:1", Expires: e.at.Add(time.Hour)}}})
		if !errors.Is(err, ErrTokenConflict) {
			t.Errorf("the ID of %s: got %v, want ErrTokenConflict", name, err)
		}
	}
}

func TestProviderChanges(t *testing.T) {
	e := newSignInEnv(t)
	e.signInAs("a", engineer("1"))
	for v := range e.SealedValues() {
		e.must(Command{Reseal: &Reseal{Kind: v.Kind, Name: v.Name, Was: v.Sealed, Sealed: []byte("resealed")}})
	}
	provider, _ := e.SignInProvider("sso")
	if person, _ := e.Person("sso:1"); string(provider.Sealed) != "resealed" || string(person.Sealed) != "resealed" {
		t.Errorf("after a key rotation: %q and %q", provider.Sealed, person.Sealed)
	}
	next := testProvider()
	e.must(Command{SetSignInProvider: &SetSignInProvider{Provider: next}})
	e.wantRoles("a", "[{reader []}]")
	next.ClientID = "other"
	e.must(Command{SetSignInProvider: &SetSignInProvider{Provider: next}})
	e.wantRoles("a", "")
	next.URL = "https://other.test"
	if err := e.apply(Command{SetSignInProvider: &SetSignInProvider{Provider: next}}); !errors.Is(err, ErrInvalid) {
		t.Errorf("a new URL: got %v, want ErrInvalid", err)
	}
	e.signInAs("b", engineer("1"))
	e.must(Command{RemoveSignInProvider: &RemoveSignInProvider{Name: "sso"}})
	e.wantRoles("b", "")
}

func (e *signInEnv) approveCLI(session, browser string) error {
	e.t.Helper()
	parent := Session{Digest: sessionDigest(browser)}
	return e.apply(Command{OpenSession: &OpenSession{Session: Session{
		Digest: sessionDigest(session), Person: "sso:1", CLI: true, Parent: parent.ID(), Expires: e.at.Add(time.Hour),
	}}})
}

func TestCLISessionEndsWithItsBrowserSession(t *testing.T) {
	const reader = "[{reader []}]"
	e := newSignInEnv(t)
	revoke := func(name string) {
		e.must(Command{EndSessions: &EndSessions{ID: (&Session{Digest: sessionDigest(name)}).ID()}})
	}
	e.signInAs("a", engineer("1"))
	e.signInAs("b", engineer("1"))
	if err := errors.Join(e.approveCLI("a1", "a"), e.approveCLI("b1", "b"), e.approveCLI("b2", "b")); err != nil {
		t.Fatal(err)
	}
	revoke("a")
	revoke("b2")
	e.wantRoles("a1", "")
	e.wantRoles("b", reader)
	e.wantRoles("b1", reader)
	if err := e.approveCLI("late", "a"); !errors.Is(err, ErrNotAdmitted) {
		t.Errorf("an approval by a revoked session: got %v, want ErrNotAdmitted", err)
	}

	for i := range maxPersonSessions { // the approving session is the oldest, but is not replaced
		if err := e.approveCLI(fmt.Sprint(i), "b"); err != nil {
			t.Fatal(err)
		}
	}
	e.wantRoles("b", reader)
	e.wantRoles("1", reader)
	e.signInAs("c", engineer("1")) // replaces b
	e.wantRoles("1", "")
}
