package pipeline

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// axis is one key of a matrix with its list of values.
type axis struct {
	key    string
	values []string
}

// combination maps matrix keys to values.
type combination map[string]string

// matrix reads a matrix and returns its jobs in order. If the matrix has errors, it returns a single job so that the
// rest of the job is still checked.
func (r *reader) matrix(job string, n *yaml.Node) []instance {
	before := len(r.errs)
	all, ok := r.entries(n, "matrix")
	if !ok {
		return []instance{{name: job}}
	}
	var axes []axis
	var include, exclude []combination
	var includeKeys, excludeKeys []string
	for _, e := range all {
		switch e.key {
		case "include":
			include, includeKeys = r.combinations(e.value, "matrix.include")
		case "exclude":
			exclude, excludeKeys = r.combinations(e.value, "matrix.exclude")
		default:
			axes = append(axes, r.axis(e))
		}
	}
	keys := r.matrixKeys(n, axes, includeKeys, excludeKeys)
	if len(r.errs) == before {
		combinations := expandMatrix(axes, include, exclude)
		switch {
		case len(combinations) == 0:
			r.errorf(n, `matrix: "exclude" removes every combination`)
		case len(combinations) > maxJobs:
			r.errorf(n, "matrix: too many combinations (%d); the limit is %d", len(combinations), maxJobs)
		default:
			return r.instances(job, n, keys, combinations)
		}
	}
	inst := instance{name: job, values: make(map[string]string, len(keys))}
	for _, k := range keys {
		inst.values[k] = ""
	}
	return []instance{inst}
}

func (r *reader) axis(e entry) axis {
	a := axis{key: e.key}
	items, ok := r.items(e.value, "matrix."+short(e.key))
	if ok && len(items) == 0 {
		r.errorf(e.value, "matrix.%s: must not be empty", short(e.key))
	}
	if len(items) > maxJobs {
		r.errorf(e.value, "matrix.%s: too many values (%d); the limit is %d", short(e.key), len(items), maxJobs)
		return a
	}
	for _, item := range items {
		s, ok := r.matrixValue(item, "matrix."+short(e.key))
		if ok && slices.Contains(a.values, s) {
			r.errorf(item, "matrix.%s: duplicate value %s", short(e.key), quote(s))
		}
		a.values = append(a.values, s)
	}
	return a
}

// matrixValue reads a matrix value. It becomes part of a job name, so it must be one short line.
func (r *reader) matrixValue(n *yaml.Node, keyPath string) (string, bool) {
	s, ok := r.scalar(n, keyPath, "a string, a number or a boolean")
	if !ok || s == "" {
		return s, ok
	}
	return s, r.oneLine(n, keyPath, s, maxNameLen)
}

// combinations reads "include" or "exclude". It also returns the keys that the entries use.
func (r *reader) combinations(n *yaml.Node, keyPath string) (all []combination, keys []string) {
	items, _ := r.items(n, keyPath)
	if len(items) > maxMatrixItems {
		r.errorf(items[maxMatrixItems], "%s: too many entries; the limit is %d", keyPath, maxMatrixItems)
		return nil, nil
	}
	seen := make(map[string]bool)
	for _, item := range items {
		entries, ok := r.entries(item, keyPath)
		if ok && len(entries) == 0 {
			r.errorf(item, "%s: an entry must not be empty", keyPath)
		}
		c := combination{}
		for _, e := range entries {
			if !seen[e.key] {
				seen[e.key] = true
				keys = append(keys, e.key)
			}
			if s, ok := r.matrixValue(e.value, keyPath+"."+short(e.key)); ok {
				c[e.key] = s
			}
		}
		all = append(all, c)
	}
	return all, keys
}

// matrixKeys returns all keys of a matrix, axes first. It checks that each key maps to a distinct variable name,
// that exclude refers only to axes, and that the matrix is within its limits.
func (r *reader) matrixKeys(n *yaml.Node, axes []axis, includeKeys, excludeKeys []string) []string {
	var keys []string
	isAxis := make(map[string]bool, len(axes))
	count := 1
	for _, a := range axes {
		isAxis[a.key] = true
		keys = append(keys, a.key)
		count = min(count*len(a.values), maxMatrixValues+1)
	}
	for _, k := range includeKeys {
		if len(keys) <= maxMatrixKeys && !slices.Contains(keys, k) {
			keys = append(keys, k)
		}
	}
	for _, k := range excludeKeys {
		if !isAxis[k] {
			r.errorf(n, "matrix.exclude: unknown key %s; only keys that have a list of values can be excluded", quote(k))
		}
	}
	variables := make(map[string]string)
	for _, k := range keys {
		variable := variableOf(matrixPrefix, k)
		switch {
		case !matrixNames.valid(k, maxJobName):
			r.errorf(n, "matrix: invalid name %s; use up to %d letters, digits and _ . -, starting with a letter or _",
				quote(k), maxJobName)
		case variables[variable] != "":
			r.errorf(n, "matrix: %s and %s both map to the variable %s; rename one", quote(variables[variable]), quote(k), variable)
		}
		variables[variable] = k
	}
	switch {
	case len(keys) == 0:
		r.errorf(n, "matrix: must not be empty; add a key with a list of values")
	case len(keys) > maxMatrixKeys:
		r.errorf(n, "matrix: too many keys; the limit is %d", maxMatrixKeys)
	case count > maxMatrixValues:
		r.errorf(n, `matrix: too many combinations before "exclude"; the limit is %d`, maxMatrixValues)
	}
	return keys
}

// expandMatrix returns the Cartesian product of the axes, with the last axis varying fastest, minus the combinations
// that match an exclude. Each include is then merged into every remaining combination that has the same values for
// the axes it names. An include that matches none is appended as a new combination.
func expandMatrix(axes []axis, include, exclude []combination) []combination {
	var all []combination
	if len(axes) > 0 {
		all = []combination{{}}
	}
	isAxis := make(map[string]bool, len(axes))
	for _, a := range axes {
		isAxis[a.key] = true
		var longer []combination
		for _, c := range all {
			for _, v := range a.values {
				extended := maps.Clone(c)
				extended[a.key] = v
				longer = append(longer, extended)
			}
		}
		all = longer
	}
	all = slices.DeleteFunc(all, func(c combination) bool {
		return slices.ContainsFunc(exclude, func(ex combination) bool {
			return len(ex) > 0 && agrees(c, ex, nil)
		})
	})
	baseCount := len(all)
	for _, in := range include {
		merged := false
		for _, c := range all[:baseCount] {
			if agrees(c, in, isAxis) {
				maps.Copy(c, in)
				merged = true
			}
		}
		if !merged {
			all = append(all, maps.Clone(in))
		}
	}
	return all
}

// agrees reports whether c has the values in want. If keys is not nil, only those keys are compared.
func agrees(c, want combination, keys map[string]bool) bool {
	for k, v := range want {
		if have, ok := c[k]; (keys == nil || keys[k]) && (!ok || have != v) {
			return false
		}
	}
	return true
}

// instances returns one job per combination, named after its values. If those names are not unique, they include the
// keys too.
func (r *reader) instances(job string, n *yaml.Node, keys []string, all []combination) []instance {
	for _, withKeys := range []bool{false, true} {
		seen := make(map[string]bool, len(all))
		var result []instance
		for _, c := range all {
			inst := instance{name: instanceName(job, keys, c, withKeys), values: make(map[string]string, len(keys)), combination: c}
			for _, k := range keys {
				inst.values[k] = c[k]
			}
			seen[inst.name] = true
			result = append(result, inst)
		}
		if len(seen) == len(all) {
			return result
		}
	}
	r.errorf(n, `matrix: "include" adds a duplicate combination`)
	return []instance{{name: job, values: all[0]}}
}

func instanceName(job string, keys []string, c combination, withKeys bool) string {
	var parts []string
	for _, k := range keys {
		v, ok := c[k]
		switch {
		case !ok:
			continue
		case v == "":
			v = `""`
		}
		if withKeys {
			v = k + " " + v
		}
		parts = append(parts, v)
	}
	return fmt.Sprintf("%s (%s)", job, strings.Join(parts, ", "))
}
