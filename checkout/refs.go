package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// ref is a name and the object that it points to. For an annotated tag, target is the tagged
// object; otherwise it equals oid.
type ref struct{ name, oid, target string }

// isBranchOrTag reports whether name is the valid full name of a branch or tag.
func isBranchOrTag(name string) bool {
	return checkRef(name) == nil && (strings.HasPrefix(name, "refs/heads/") || strings.HasPrefix(name, "refs/tags/"))
}

func objectIDs(refs []ref) []string {
	oids := make([]string, len(refs))
	for i, r := range refs {
		oids[i] = r.oid
	}
	return oids
}

// readRefs returns the object IDs of a mirror's refs by name. It reads git's files directly, which saves a process after
// each fetch. Loose refs come first, because git packs a ref before it deletes the loose file.
func readRefs(gitDir string) (map[string]string, error) {
	refs := map[string]string{}
	err := fs.WalkDir(os.DirFS(gitDir), "refs", func(name string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && checkRef(name) == nil {
			var data []byte
			data, err = os.ReadFile(filepath.Join(gitDir, name))
			if oid := strings.TrimSpace(string(data)); checkSHA(oid) == nil { // git also ignores a broken ref
				refs[name] = oid
			}
		}
		if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EISDIR) || errors.Is(err, syscall.ENOTDIR) {
			return nil // a fetch has deleted or replaced it
		}
		return err
	})
	packed, packedErr := os.ReadFile(filepath.Join(gitDir, "packed-refs"))
	if !errors.Is(packedErr, fs.ErrNotExist) {
		err = errors.Join(err, packedErr)
	}
	for line := range strings.Lines(string(packed)) {
		oid, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), " ")
		if checkSHA(oid) == nil && refs[name] == "" {
			refs[name] = oid
		}
	}
	return refs, err
}

// deleteBrokenRefs deletes the files of refs that a power loss has left without their contents, because git before 2.36
// does not sync them. They would fail every fetch from the mirror. The next fetch into it creates them again.
func deleteBrokenRefs(gitDir string) error {
	packed := filepath.Join(gitDir, "packed-refs")
	if data, _ := os.ReadFile(packed); slices.Contains(data, 0) { // git reports an unreadable file
		if err := os.Remove(packed); err != nil {
			return err
		}
	}

	return filepath.WalkDir(filepath.Join(gitDir, "refs"), func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}

		data, err := os.ReadFile(path)
		if err != nil || checkSHA(strings.TrimSpace(string(data))) == nil {
			return err
		}
		return os.Remove(path)
	})
}

// clonedRefs returns the mirror's branches and tags, sorted, under the names that they have in a clone. The result
// is cached until the next fetch.
func (m *mirror) clonedRefs(ctx context.Context) ([]ref, error) {
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	if m.refs != nil {
		return m.refs, nil
	}
	all, err := readRefs(m.dir)
	if err != nil {
		return nil, fmt.Errorf("read the mirror's refs: %w", err)
	}
	refs, peeled := []ref{}, map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(all)) {
		oid := all[name]
		if branch, found := strings.CutPrefix(name, "refs/heads/"); found {
			refs = append(refs, ref{"refs/remotes/origin/" + branch, oid, oid})
		} else if strings.HasPrefix(name, "refs/tags/") {
			if peeled[oid] = m.peeled[oid]; peeled[oid] == "" {
				target, err := m.info(ctx, oid+"^{}")
				if err != nil {
					return nil, fmt.Errorf("resolve %s: %w", name, err)
				}
				peeled[oid] = target.oid
			}
			refs = append(refs, ref{name, oid, peeled[oid]})
		}
	}
	m.refs, m.peeled = refs, peeled
	return refs, nil
}

// invalidateRefs clears the cache of clonedRefs.
func (m *mirror) invalidateRefs() {
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	m.refs = nil
}

// peerRefs is the prefix of the refs for the commits that last came from a peer. They keep the next fetch from
// requesting that history again.
const peerRefs = "refs/peer/"

// adoptRefs sets the mirror's branches and tags to those that the remote has listed, and replaces the peerRefs with
// extra. A ref whose object is missing keeps its value, and complete is then false. Unlike git fetch, adoptRefs does not
// walk the history to see that it is complete. The caller holds the write lock.
func (m *mirror) adoptRefs(ctx context.Context, listed []ref, extra []string) (complete bool, err error) {
	present, err := m.lookUp(ctx, slices.Concat(objectIDs(listed), extra))
	if err != nil {
		return false, err
	}
	m.refsMu.Lock()
	defer m.refsMu.Unlock()
	old, err := readRefs(m.dir)
	if err != nil {
		return false, err
	}
	refs := maps.Clone(old)
	maps.DeleteFunc(refs, func(name, _ string) bool { return !strings.HasPrefix(name, "refs/narwhal/") })
	complete = true
	for _, r := range listed {
		if present[r.oid] {
			refs[r.name] = r.oid
		} else if complete = false; old[r.name] != "" {
			refs[r.name] = old[r.name]
		}
	}
	for _, sha := range extra {
		if present[sha] {
			refs[peerRefs+sha] = sha
		}
	}
	m.refs = nil
	if maps.Equal(refs, old) {
		return complete, nil
	}
	return complete, replaceRefs(m.dir, refs)
}

// replaceRefs makes refs the only refs of a repository.
func replaceRefs(gitDir string, refs map[string]string) error {
	if err := atomicfile.Write(filepath.Join(gitDir, "packed-refs"), []byte(formatPackedRefs(refs))); err != nil {
		return err
	}
	dir := filepath.Join(gitDir, "refs")
	loose, err := os.ReadDir(dir)
	for _, e := range loose {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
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
	return formatPackedRefs(all)
}

func formatPackedRefs(all map[string]string) string {
	var b strings.Builder
	b.WriteString("# pack-refs with: sorted \n")
	for _, name := range slices.Sorted(maps.Keys(all)) {
		b.WriteString(all[name] + " " + name + "\n")
	}
	return b.String()
}
