package expr

import (
	"slices"
	"strings"
)

// Reference is a use of a context: its name in lower case, and then the keys that are constants. secrets.TOKEN is
// ["secrets", "TOKEN"]. secrets[matrix.name] and toJSON(secrets) are ["secrets"], which may read any member.
type Reference []string

// References is a list of uses, in the order of the text.
type References []Reference

// Reads reports whether a reference may read the value at a path, or a part of it.
func (refs References) Reads(path ...string) bool {
	return slices.ContainsFunc(refs, func(r Reference) bool {
		n := min(len(r), len(path))
		return slices.EqualFunc(r[:n], path[:n], strings.EqualFold)
	})
}

// References returns the template's uses of contexts.
func (t *Template) References() (refs References) {
	for _, part := range t.parts {
		refs = part.appendReferences(refs)
	}
	return refs
}

// ReferencesIn returns the uses of contexts in all strings and keys of the values. It skips invalid expressions.
func ReferencesIn(values ...Value) (refs References) {
	for _, v := range values {
		if t, err := ParseTemplate(v.text, nil); err == nil {
			refs = append(refs, t.References()...)
		}
		for key := range v.Fields() {
			if !IsInsert(key) {
				refs = append(refs, ReferencesIn(Str(key))...)
			}
		}
		refs = append(refs, ReferencesIn(v.Items()...)...)
	}
	return refs
}

func (e *Expr) appendReferences(refs References) References {
	if path := e.path(); path != nil {
		return append(refs, path)
	}
	for _, arg := range e.args {
		refs = arg.appendReferences(refs)
	}
	return refs
}

// path returns e as a Reference, or nil unless it is a context with constant keys.
func (e *Expr) path() Reference {
	if e.op == opContext {
		return Reference{e.name}
	}
	if e.op == opIndex && e.args[1].op == opLiteral {
		if parent := e.args[0].path(); parent != nil {
			return append(parent, e.args[1].value.String())
		}
	}
	return nil
}
