package checkout

import (
	"bytes"
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
)

// ref is a name and the object that it points to. For an annotated tag, target is the tagged
// object; otherwise it equals oid.
type ref struct{ name, oid, target string }

// clonedRefs returns the mirror's branches and tags, sorted, under the names that they have in a clone. The result
// is cached until the next fetch.
func (m *mirror) clonedRefs(ctx context.Context) ([]ref, error) {
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	if m.refs != nil {
		return m.refs, nil
	}
	var out bytes.Buffer
	err := m.git.run(ctx, invocation{gitDir: m.dir, stdout: &out},
		"for-each-ref", "--format=%(objectname) %(*objectname) %(refname)", "refs/heads/", "refs/tags/")
	if err != nil {
		return nil, localError(err)
	}
	refs := []ref{}
	for line := range strings.Lines(out.String()) {
		oid, rest, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		target, name, _ := strings.Cut(rest, " ")
		if branch, found := strings.CutPrefix(name, "refs/heads/"); found {
			name = "refs/remotes/origin/" + branch
		}
		refs = append(refs, ref{name, oid, cmp.Or(target, oid)})
	}
	m.refs = refs
	return refs, nil
}

// invalidateRefs clears the cache of clonedRefs.
func (m *mirror) invalidateRefs() {
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	m.refs = nil
}

// packRefs returns the contents of a packed-refs file. A ref in overrides replaces a known ref with the same name.
// It also removes the known refs that conflict with it, because a name cannot be both a ref and a directory of refs.
func packRefs(known []ref, overrides map[string]string) string {
	all := make(map[string]string, len(known)+len(overrides))
	for _, r := range known {
		all[r.name] = r.oid
	}
	for name := range overrides {
		maps.DeleteFunc(all, func(other, _ string) bool {
			return strings.HasPrefix(other, name+"/") || strings.HasPrefix(name, other+"/")
		})
	}
	maps.Copy(all, overrides)
	var b strings.Builder
	b.WriteString("# pack-refs with: sorted \n")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		b.WriteString(all[name] + " " + name + "\n")
	}
	return b.String()
}
