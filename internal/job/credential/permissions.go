package credential

import (
	"maps"
	"slices"
	"strings"
)

// Level is the access to one scope. Its numbers are replicated state.
type Level int8

// The levels. Each includes the lower ones.
const (
	None Level = iota
	Read
	Write
)

// LevelNames holds the name of each Level.
var LevelNames = []string{"none", "read", "write"}

// String returns GitHub's name for the level.
func (l Level) String() string { return LevelNames[min(max(l, None), Write)] }

// ParseLevel reverses Level.String. It also accepts read-all and write-all, and returns None for any other text.
func ParseLevel(text string) Level {
	return Level(max(slices.Index(LevelNames, strings.TrimSuffix(text, "-all")), 0))
}

const (
	// AnyScope is the key of Permissions for the scopes that have no entry.
	AnyScope = "*"
	// IDTokenScope is the key of a file's "permissions" that sets Spec.AnyAudience. It is not one of Scopes.
	IDTokenScope = "id-token"
	// ActionsScope is the scope of runs, their artifacts, and dispatches.
	ActionsScope = "actions"
	// PackagesScope is the scope of the forge's registries.
	PackagesScope = "packages"
)

// Scopes lists the scopes of the forge that "permissions" can name.
var Scopes = strings.Fields(`actions artifact-metadata attestations checks code-quality contents copilot-requests
	deployments discussions drives issues models packages pages pull-requests repository-projects security-events statuses
	vulnerability-alerts`)

// Permissions holds the access to a forge, by GitHub's names for the scopes. A value that is not nil is not empty, so
// that an encoding keeps the difference.
type Permissions map[string]Level

// Split takes the levels of a file's "permissions", which may be empty, and returns the two fields of Spec.
func Split(levels map[string]Level) (p Permissions, anyAudience bool) {
	p = maps.Clone(Permissions(levels))
	anyAudience = p.Of(IDTokenScope) == Write
	delete(p, IDTokenScope)
	if len(p) == 0 {
		p = Permissions{AnyScope: None}
	}
	return p, anyAudience
}

// Of returns the access to a scope.
func (p Permissions) Of(scope string) Level {
	if level, ok := p[scope]; ok {
		return level
	}
	return p[AnyScope]
}

// Without returns the permissions with no access to one scope.
func (p Permissions) Without(scope string) Permissions {
	return p.Limit(Permissions{AnyScope: Write, scope: None})
}

// Limit returns the lower level of p and ceiling for each scope. The result is not nil.
func (p Permissions) Limit(ceiling Permissions) Permissions {
	rest := min(p[AnyScope], ceiling[AnyScope])
	lower := Permissions{}
	for _, scope := range Scopes {
		if level := min(p.Of(scope), ceiling.Of(scope)); level != rest {
			lower[scope] = level
		}
	}
	if rest != None || len(lower) == 0 {
		lower[AnyScope] = rest
	}
	return lower
}

// String returns a form such as "contents: read, issues: write".
func (p Permissions) String() string {
	var entries []string
	for _, scope := range slices.Sorted(maps.Keys(p)) {
		entries = append(entries, scope+": "+p[scope].String())
	}
	return strings.Join(entries, ", ")
}
