package credential

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

func TestDifferentNamesHaveDifferentSubjects(t *testing.T) {
	name := rapid.Map(rapid.SliceOfN(rapid.SampledFrom([]string{"a", ":", "%", "3A", "ref"}), 1, 4), func(parts []string) (s string) {
		for _, part := range parts {
			s += part
		}
		return s
	})
	if got := Subject("acme/api:ref:refs/heads/main", "upload"); got != "repo:acme/api%3Aref%3Arefs/heads/main:upload" {
		t.Errorf("got %s", got)
	}
	rapid.Check(t, func(t *rapid.T) {
		a, b := rapid.SliceOfN(name, 1, 3).Draw(t, "a"), rapid.SliceOfN(name, 1, 3).Draw(t, "b")
		if Subject(a[0], a[1:]...) == Subject(b[0], b[1:]...) && !slices.Equal(a, b) {
			t.Fatalf("%q and %q have the same subject", a, b)
		}
	})
}

func TestLimit(t *testing.T) {
	scopes := rapid.SampledFrom([]string{AnyScope, "contents", "issues"})
	permissions := rapid.MapOf(scopes, rapid.SampledFrom([]Level{None, Read, Write}))
	rapid.Check(t, func(t *rapid.T) {
		p, ceiling := Permissions(permissions.Draw(t, "p")), Permissions(permissions.Draw(t, "ceiling"))
		got := p.Limit(ceiling)
		for _, scope := range Scopes {
			if len(got) == 0 || got.Of(scope) != min(p.Of(scope), ceiling.Of(scope)) {
				t.Fatalf("%v has the wrong level for %s", got, scope)
			}
		}
	})
}

func TestAllows(t *testing.T) {
	aws := Token{Audiences: []string{"aws"}, Lifetime: time.Hour}
	listed, open := &Spec{IDTokens: map[string]Token{"A": aws}}, &Spec{AnyAudience: true}
	for _, c := range []struct {
		spec  *Spec
		token Token
		want  bool
	}{
		{nil, Token{}, false},
		{listed, aws, true},
		{listed, Token{}, false},
		{listed, Token{Audiences: []string{"vault"}, Lifetime: time.Hour}, false},
		{listed, Token{Audiences: []string{"aws"}, Lifetime: 24 * time.Hour}, false},
		{open, Token{Audiences: []string{"vault"}}, true},
		{open, aws, false},
	} {
		if got := c.spec.Allows(c.token); got != c.want {
			t.Errorf("%v allows %+v: %t", c.spec, c.token, got)
		}
	}
}
