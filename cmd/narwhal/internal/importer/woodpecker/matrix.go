package woodpecker

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const maxCombinations = 64

type matrix struct {
	draft.Matrix
	combinations [][]draft.Pair
}

func (c *converter) readMatrix(r source.Reader, n *source.Node) matrix {
	var m matrix
	value := func(n *source.Node) draft.Text { return draft.Lit(c.substitutions.unmask(r.String(n))) }
	for _, entry := range n.Get("include").List() {
		var pairs []draft.Pair
		for _, v := range r.Entries(entry) {
			pairs = append(pairs, draft.Pair{Name: v.Key, Value: value(v)})
		}
		m.Include = append(m.Include, pairs)
	}
	m.combinations = m.Include
	for _, entry := range r.Entries(n) {
		switch {
		case entry.Key == "include" || len(entry.List()) == 0:
		case m.Include != nil:
			r.Note(entry.At(), "the matrix key "+draft.Quote(entry.Key)+` is left out: "include" overrides it`)
		case len(m.combinations)*len(entry.List()) <= maxCombinations*maxCombinations:
			axis := draft.Axis{Name: entry.Key}
			for _, item := range entry.List() {
				axis.Values = append(axis.Values, value(item))
			}
			m.Axes, m.combinations = append(m.Axes, axis), axis.Multiply(m.combinations)
		default:
			r.Problem(entry.At(), "the matrix is too large", "split it")
		}
	}
	if len(m.combinations) > maxCombinations {
		r.Problem(n.At(), "the matrix is too large", "split it")
	}
	return m
}

// references returns the matrix variables as references to narwhal's matrix.
func (m matrix) references() draft.Env {
	var env draft.Env
	for _, pair := range slices.Concat(m.combinations...) {
		env.Set(pair.Name, draft.Ref("matrix."+pair.Name))
	}
	return env
}

// plain reports whether a shell treats each value the same, whether it is pasted into a command or is in a variable.
func (m matrix) plain() bool {
	return !slices.ContainsFunc(slices.Concat(m.combinations...), func(pair draft.Pair) bool {
		return strings.ContainsAny(pair.Value.String(), "\"'`$&|;<>()\\~#=\n")
	})
}
