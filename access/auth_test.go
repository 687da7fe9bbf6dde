package access

import (
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// fixture is an Auth with a fake clock and a state that holds API tokens.
type fixture struct {
	t     *testing.T
	auth  *Auth
	state *fsm.State
	now   time.Time
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{t: t, state: fsm.New(), now: time.Unix(1_800_000_000, 0)}
	var err error
	if f.auth, err = NewAuth([]byte("0123456789abcdef"), func() time.Time { return f.now }); err != nil {
		t.Fatal(err)
	}
	return f
}

func (f *fixture) apply(c fsm.Command) {
	f.t.Helper()
	c.At = f.now
	var results []fsm.Result
	if f.state, results = fsm.Apply(f.state, f.state.Index()+1, 1, []fsm.Command{c}); results[0].Err != nil {
		f.t.Fatal(results[0].Err)
	}
}

// createToken creates an API token.
func (f *fixture) createToken(name string, role fsm.Role, expires time.Time, repos ...string) string {
	f.t.Helper()
	token, digest := f.auth.NewToken(admin(), "")
	f.apply(fsm.Command{AddGrant: &fsm.AddAPIToken{Grant: fsm.APIToken{Digest: digest, Name: name, Role: role,
		Expires: expires, Repos: repos}}})
	return token
}

func (f *fixture) find(_ context.Context, digest []byte) (*fsm.APIToken, error) {
	token, _ := f.state.APIToken(digest)
	return token, nil
}

// caller authenticates a request with the given header names and values.
func (f *fixture) caller(headers ...string) (Caller, error) {
	return f.callerFor(Requirement{}, headers...)
}

func (f *fixture) callerFor(required Requirement, headers ...string) (Caller, error) {
	r, err := http.NewRequestWithContext(f.t.Context(), http.MethodGet, "http://narwhal/", nil)
	if err != nil {
		f.t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	return f.auth.Caller(r, required, f.find)
}

// TestSessionEndsWithItsToken covers each way in which a token can become invalid.
func TestSessionEndsWithItsToken(t *testing.T) {
	f := newFixture(t)
	for name, end := range map[string]func(c Caller){
		"revoked": func(c Caller) { f.apply(fsm.Command{RemoveGrant: &fsm.RemoveAPIToken{ID: c.Grant}}) },
		"expired": func(Caller) { f.now = f.now.Add(time.Hour) },
		// A new token with the same name must not revive the old sessions.
		"renewed": func(c Caller) {
			f.apply(fsm.Command{RemoveGrant: &fsm.RemoveAPIToken{ID: c.Grant}})
			f.createToken(c.Name, c.Role, time.Time{})
		},
	} {
		token := f.createToken(name, fsm.RoleDeveloper, f.now.Add(time.Hour), "acme/api")
		c, err := f.caller("Authorization", "Bearer "+token)
		if err != nil || c.Name != name || c.Role != fsm.RoleDeveloper || !c.CanSee("acme/api") ||
			c.CanSee("acme/web") || c.ClusterWide() || c.Session {
			t.Fatalf("%s: %+v, %v", name, c, err)
		}
		cookie := f.auth.NewSession(c, false).String()
		cookie, _, _ = strings.Cut(cookie, ";")
		if s, err := f.caller("Cookie", cookie); err != nil || s.Name != name || s.Role != fsm.RoleDeveloper ||
			s.CanSee("acme/web") || !s.Session {
			t.Errorf("session of %s: %+v, %v", name, s, err)
		}
		end(c)
		if c, err := f.caller("Authorization", "Bearer "+token); !errors.Is(err, ErrInvalidToken) || c.Authenticated() {
			t.Errorf("token that is %s: %+v, %v", name, c, err)
		}
		if c, err := f.caller("Cookie", cookie); !errors.Is(err, ErrNoCredentials) || c.Authenticated() {
			t.Errorf("session of a token that is %s: %+v, %v", name, c, err)
		}
	}
}

func TestSessionsEndWithTheirGeneration(t *testing.T) {
	f, generation := newFixture(t), uint64(1)
	f.auth.Generation = func() uint64 { return generation }
	for range 2 {
		cookie := sessionCookie + "=" + f.auth.NewSession(admin(), false).Value
		if _, err := f.caller("Cookie", cookie); err != nil {
			t.Errorf("in generation %d: %v", generation, err)
		}
		generation += 10
		if _, err := f.caller("Cookie", cookie); !errors.Is(err, ErrNoCredentials) {
			t.Errorf("a session of the generation before %d: got %v", generation, err)
		}
	}
}

// TestSessionCannotBeForged changes each byte of a reader's session payload.
func TestSessionCannotBeForged(t *testing.T) {
	f := newFixture(t)
	f.createToken("root", fsm.RoleAdmin, time.Time{})
	c, err := f.caller("Authorization", "Bearer "+f.createToken("eve", fsm.RoleReader, time.Time{}))
	if err != nil {
		t.Fatal(err)
	}
	value := f.auth.NewSession(c, false).Value
	for i := range value[:strings.IndexByte(value, '.')] {
		forged := []byte(value)
		forged[i] ^= 1
		if c, err := f.caller("Cookie", sessionCookie+"="+string(forged)); err == nil {
			t.Fatalf("session with byte %d changed was accepted as %+v", i, c)
		}
	}
}

// TestPassword sends a token through HTTP Basic authentication.
func TestPassword(t *testing.T) {
	f := newFixture(t)
	token := f.createToken("tray", fsm.RoleReader, time.Time{})
	for _, pair := range []string{"x:" + token, token + ":"} {
		header := "Basic " + base64.StdEncoding.EncodeToString([]byte(pair))
		if c, err := f.callerFor(Requirement{Password: true}, "Authorization", header); err != nil || c.Name != "tray" {
			t.Errorf("Basic credentials on a route with Password: %+v, %v; want the caller tray", c, err)
		}
		if c, err := f.callerFor(Requirement{}, "Authorization", header); !errors.Is(err, ErrNoCredentials) {
			t.Errorf("Basic credentials on a route without Password: %+v, %v; want ErrNoCredentials", c, err)
		}
	}
}

// TestNewTokenIsIdempotent checks that only the same caller with the same key gets the same token.
func TestNewTokenIsIdempotent(t *testing.T) {
	f := newFixture(t)
	first, _ := f.auth.NewToken(admin(), "k")
	again, _ := f.auth.NewToken(admin(), "k")
	other, _ := f.auth.NewToken(Caller{Grant: "0123456789abcdef"}, "k")
	random, _ := f.auth.NewToken(admin(), "")
	secondRandom, _ := f.auth.NewToken(admin(), "")
	if first != again || first == other || first == random || random == secondRandom || first == f.auth.Token() {
		t.Error("want equal tokens for the same caller and key, and different tokens otherwise")
	}
}

func TestRequirement(t *testing.T) {
	reader, scoped, anonymous := Caller{Name: "r", Role: fsm.RoleReader},
		Caller{Name: "s", Role: fsm.RoleAdmin, Scope: []string{"acme/*"}}, Anonymous([]string{"oss/*"})
	for _, c := range []struct {
		required Requirement
		caller   Caller
		want     string // empty if access is allowed
	}{
		{Requirement{Free: true}, Caller{}, ""},
		{Requirement{Repos: true}, anonymous, ""},
		{Requirement{}, anonymous, "without --repo"}, // the zero value denies access
		{Requirement{Role: fsm.RoleReader, Repos: true}, anonymous, "role reader or developer or admin"},
		{Requirement{Role: fsm.RoleReader}, reader, ""},
		{Requirement{Role: fsm.RoleDeveloper}, reader, "--role developer"},
		{Requirement{Role: fsm.RoleAdmin, Repos: true}, scoped, ""},
		{Requirement{Role: fsm.RoleReader}, scoped, "without --repo"},
		{Requirement{Role: "owner"}, admin(), "owner"}, // an unknown role
	} {
		got := c.required.DenialReason(c.caller)
		if (got == "") != (c.want == "") || !strings.Contains(got, c.want) {
			t.Errorf("caller %+v, requirement %+v: DenialReason = %q, want %q", c.caller, c.required, got, c.want)
		}
	}
	if anonymous.CanSee("acme/api") || !anonymous.CanSee("oss/x") || anonymous.ClusterWide() || Anonymous(nil).CanSee("oss/x") {
		t.Error("an anonymous caller must see exactly the public repositories")
	}
}
