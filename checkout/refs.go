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

// clonedRefs are the mirror's branches and tags under the names that a clone gives
// them, sorted. They are read once and kept until a fetch.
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

// forgetRefs is called when a fetch may have changed them.
func (m *mirror) invalidateRefs() {
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	m.refs = nil
}

// packRefs writes git's packed-refs file; own wins over known, and over those
// that git can't have beside it: a name is a ref or a folder of refs.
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
