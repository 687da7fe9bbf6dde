package credential

import (
	"fmt"
	"slices"
	"strings"
)

// The parts of a Ceiling.
const (
	// NoToken is the ceiling with which jobs get no token.
	NoToken = "none"
	// DefaultCeiling applies if no admin has set one.
	DefaultCeiling  = "read"
	protectedSuffix = ":protected"
)

// Ceiling is an admin's limit for the tokens of jobs. Each of its comma-separated entries allows a level, and has the
// form [SCOPE=]LEVEL[:protected].
type Ceiling string

// ceilingEntry is a parsed entry of a Ceiling.
type ceilingEntry struct {
	scope, level  string
	protectedOnly bool
}

func (c Ceiling) entries() (all []ceilingEntry) {
	for text := range strings.SplitSeq(string(c), ",") {
		e := ceilingEntry{scope: AnyScope}
		e.level, e.protectedOnly = strings.CutSuffix(text, protectedSuffix)
		if scope, level, ok := strings.Cut(e.level, "="); ok {
			e.scope, e.level = scope, level
		}
		all = append(all, e)
	}
	return all
}

// Check returns an error if c is invalid.
func (c Ceiling) Check() error {
	for _, e := range c.entries() {
		switch {
		case c == NoToken:
		case e.level != Read.String() && e.level != Write.String():
			return fmt.Errorf("invalid level %.40q: use only none, or entries such as read,contents=write%s", e.level, protectedSuffix)
		case e.scope != AnyScope && !slices.Contains(Scopes, e.scope):
			return fmt.Errorf("unknown scope %.40q: use one of %s", e.scope, strings.Join(Scopes, ", "))
		}
	}
	return nil
}

// For returns the most that a job may get. protected says whether its build is of a protected ref.
func (c Ceiling) For(protected bool) Permissions {
	most := make(Permissions)
	for _, e := range c.entries() {
		for _, scope := range Scopes {
			if (protected || !e.protectedOnly) && (e.scope == AnyScope || e.scope == scope) {
				most[scope] = max(most[scope], ParseLevel(e.level))
			}
		}
	}
	return most
}

// Favors reports whether a job that asks for p gets more in a build of a protected ref than in others.
func (c Ceiling) Favors(p Permissions) bool {
	return strings.Contains(string(c), protectedSuffix) && len(p.Limit(c.For(true)).Above(c.For(false))) > 0
}

// Above returns the scopes in which p has a higher level than limit, with p's levels.
func (p Permissions) Above(limit Permissions) Permissions {
	above := make(Permissions)
	for _, scope := range Scopes {
		if level := p.Of(scope); level > limit.Of(scope) {
			above[scope] = level
		}
	}
	return above
}

// Listed returns the scopes that p allows, each with an entry of its own.
func (p Permissions) Listed() Permissions { return p.Above(nil) }
