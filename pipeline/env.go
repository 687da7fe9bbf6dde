package pipeline

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// variables reads the "env" entry among all, if there is one.
func (r *reader) variables(all []entry) []*variable {
	for _, e := range all {
		if e.key == "env" {
			return r.env(e.value)
		}
	}
	return nil
}

// env reads variables without expanding them. A variable without a value is the empty string.
func (r *reader) env(n *yaml.Node) []*variable {
	if isNull(n) {
		return nil
	}
	all, _ := r.entries(n, "env")
	var vs []*variable
	for _, e := range all {
		v := &variable{name: e.key, at: e.value}
		overrides := hasExpression(e.value.Value) && isLateName(e.key)
		if !isEnvName(e.key) && !overrides {
			r.errorf(e.at, "env: invalid name %s; use letters, digits and _, and do not start with a digit", quote(e.key))
			continue
		}
		if isReserved(e.key) && !overrides {
			r.errorf(e.at, "env: %s: %s", short(e.key), reservedHint)
			continue
		}
		if len(e.value.Value) > maxEnvValue {
			r.errorf(e.value, "env: the value of %s is longer than %d bytes", e.key, maxEnvValue)
			continue
		}
		if v.secret = r.fromSecret(e.value, "env."+e.key); v.secret == nil && !isNull(e.value) {
			var ok bool
			if v.text, ok = r.rawScalar(e.value, "env."+e.key, "a string or {from_secret: NAME}"); !ok {
				continue
			}
			v.late = hasExpression(v.text)
		}
		if isBuiltIn(e.key) && !overrides && !isCommitVariable(e.key) && !slices.Contains(valueFileVariables, e.key) {
			r.warnf(e.at, "env: %s is set by narwhal, so this value has no effect", e.key)
		}
		vs = append(vs, v)
	}
	return vs
}

// isLateName reports whether a variable with an expression may have a name. As in a workflow, that includes CI, the
// reserved prefixes, "-" and ".". The supervisor sets such a variable last.
func isLateName(name string) bool {
	return name == "CI" || !isBuiltIn(name) && isEnvName(strings.NewReplacer("-", "0", ".", "0").Replace(name))
}

// valueFileVariables name the files in which a step passes values on. Like the commit's variables, "env" overrides them.
var valueFileVariables = []string{"NARWHAL_ENV", "NARWHAL_OUTPUT", "NARWHAL_SUMMARY", "NARWHAL_SPLIT"}

// isBuiltIn reports whether narwhal sets the variable itself.
func isBuiltIn(name string) bool {
	return name == "CI" || name == "NARWHAL" || strings.HasPrefix(name, "NARWHAL_")
}

// isReserved reports whether name could collide with the variables that pass ${matrix.x} and ${inputs.x} to the
// shell.
func isReserved(name string) bool {
	return strings.HasPrefix(name, matrixPrefix) || strings.HasPrefix(name, inputPrefix)
}

const reservedHint = "the prefixes MATRIX_ and INPUT_ are reserved for matrix values and inputs; choose another name"

// secrets reads a list of secret names and removes duplicates.
func (r *reader) secrets(n *yaml.Node) []string {
	items, ok := r.items(n, "secrets")
	if ok && len(items) > maxSecrets {
		r.errorf(items[maxSecrets], "secrets: too many entries; the limit is %d", maxSecrets)
		return nil
	}
	var all []string
	for _, s := range r.lines(items, "secrets", maxNameLen) {
		if r.checkSecretVariable(s, "secrets") {
			all = append(all, s.text)
		}
	}
	return union(nil, all)
}

// checkSecretVariable reports whether a variable of that name can hold a secret.
func (r *reader) checkSecretVariable(s posString, keyPath string) bool {
	switch {
	case !isEnvName(s.text):
		r.errorf(s.at, "%s: invalid name %s; use letters, digits and _, and do not start with a digit", keyPath, quote(s.text))
	case isBuiltIn(s.text):
		r.errorf(s.at, "%s: %s is set by narwhal; choose another name", keyPath, s.text)
	case isReserved(s.text):
		r.errorf(s.at, "%s: %s: %s", keyPath, s.text, reservedHint)
	default:
		return true
	}
	return false
}

// union concatenates two lists and removes duplicates, keeping the first occurrence.
func union(first, second []string) []string {
	var all []string
	seen := make(map[string]bool, len(first)+len(second))
	for _, list := range [][]string{first, second} {
		for _, s := range list {
			if !seen[s] {
				seen[s] = true
				all = append(all, s)
			}
		}
	}
	return all
}
