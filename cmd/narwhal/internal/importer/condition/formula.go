// Package condition translates the conditions of other CI systems to narwhal's "when" and "if".
//
// A Set describes builds with one Formula for each event. Within one event most variables are constant or empty, so
// most comparisons are decided during the import. Manual and scheduled builds count as builds of a branch.
//
// Invariant: a translation is exact, or it is an error.
//
// Start reading at Set. compare.go creates formulas, and expression.go parses them.
package condition

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/pipeline"
)

// Formula is true if one of its terms is. The zero Formula is false.
type Formula []term

// term is true if all its atoms are.
type term []atom

// atom is true if its subject matches one of the globs, or, if negated, none.
type atom struct {
	subject string // the name of a reference, changedPaths or tooComplex
	globs   []draft.Text
	negated bool
}

const (
	changedPaths = "changed paths"
	tooComplex   = "too complex" // stands for a formula that has more than maxTerms terms
	maxTerms     = 32
)

// Const returns a formula that does not depend on the build.
func Const(value bool) Formula {
	if value {
		return Formula{{}}
	}
	return nil
}

func unknown() Formula { return Formula{{{subject: tooComplex}}} }

// Or returns a formula that is true if f or g is.
func (f Formula) Or(g Formula) Formula {
	all := slices.Clone(f)
	for _, t := range g {
		if !slices.ContainsFunc(all, t.implies) {
			all = append(slices.DeleteFunc(all, func(old term) bool { return old.implies(t) }), t)
		}
	}
	if len(all) > maxTerms {
		return unknown()
	}
	return all
}

// And returns a formula that is true if f and g are.
func (f Formula) And(g Formula) Formula {
	var all Formula
	for _, a := range f {
		for _, b := range g {
			if t, possible := a.and(b); possible {
				all = all.Or(Formula{t})
			}
		}
	}
	return all
}

// Not returns the negation of f.
func (f Formula) Not() Formula {
	all := Const(true)
	for _, t := range f {
		var negation Formula
		for _, a := range t {
			a.negated = !a.negated && a.subject != tooComplex
			negation = append(negation, term{a})
		}
		all = all.And(negation)
	}
	return all
}

func (a atom) equal(b atom) bool {
	return a.subject == b.subject && a.negated == b.negated && slices.Equal(a.globs, b.globs)
}

// contradicts reports whether one atom requires a match with globs that the other forbids.
func (a atom) contradicts(b atom) bool {
	if a.negated {
		a, b = b, a
	}
	if a.subject != b.subject || a.negated || !b.negated {
		return false
	}
	if slices.ContainsFunc(b.globs, func(g draft.Text) bool { return strings.HasPrefix(string(g), "!") }) {
		return slices.Equal(a.globs, b.globs)
	}
	return !slices.ContainsFunc(a.globs, func(g draft.Text) bool { return !slices.Contains(b.globs, g) })
}

// implies reports whether t has every atom of other.
func (t term) implies(other term) bool {
	return !slices.ContainsFunc(other, func(a atom) bool { return !slices.ContainsFunc(t, a.equal) })
}

// and joins two terms. It returns false if they contradict each other.
func (t term) and(other term) (term, bool) {
	if len(t)+len(other) > maxTerms {
		return unknown()[0], true
	}
	all := slices.Clone(t)
	for _, a := range other {
		if slices.ContainsFunc(all, a.contradicts) {
			return nil, false
		}
		if !slices.ContainsFunc(all, a.equal) {
			all = append(all, a)
		}
	}
	for i := 0; i < len(all); i++ {
		for k := 0; k < len(all); k++ {
			if k == i || !all[i].listsValues() || all[k].subject != all[i].subject || !all[k].isLiteral() {
				continue
			}
			// all[i] lists every possible value, so all[k] can be decided for each.
			all[i].globs = slices.DeleteFunc(slices.Clone(all[i].globs), all[k].rejects)
			if len(all[i].globs) == 0 {
				return nil, false
			}
			all, i, k = slices.Delete(all, k, k+1), 0, -1
		}
	}
	return all, true
}

func (a atom) isLiteral() bool {
	return !slices.ContainsFunc(a.globs, func(g draft.Text) bool { return len(g.Refs()) > 0 })
}

func (a atom) listsValues() bool {
	return !a.negated && a.subject != changedPaths && a.subject != tooComplex && a.isLiteral() &&
		!slices.ContainsFunc(a.globs, func(g draft.Text) bool { return strings.ContainsAny(string(g), "*?") })
}

func (a atom) rejects(value draft.Text) bool {
	matches := func(g draft.Text) bool { return pipeline.MatchGlob(g.String(), value.String()) }
	return slices.ContainsFunc(a.globs, matches) == a.negated
}
