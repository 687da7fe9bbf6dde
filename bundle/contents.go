package bundle

import "strings"

// Git's bundle format has no fields for shallow history or submodules, so Create records them as
// refs:
//
//	refs/heads/push                     the commit
//	refs/tags/NAME                      a tag in its history
//	refs/shallow/SHA                    a commit whose parents are omitted
//	refs/ancestors/N                    the Nth first parent of the newest real commit, for N = 0, 1, 2, 4, ...
//	refs/submodules/COMMIT/heads/push   a submodule's commit, with the other refs as above
const (
	headRef       = "heads/push"
	tagRefs       = "tags/"
	shallowRefs   = "shallow/"
	ancestorRefs  = "ancestors/"
	submoduleRefs = "submodules/"
)

// Commit returns the commit of a bundle that Create has written, or "" for any other bundle.
func (h Header) Commit() string { return h.Refs["refs/"+headRef] }

// History describes the history of one commit in a bundle.
type History struct {
	Tags    map[string]string // object IDs by full ref name
	Shallow []string          // the commits whose parents are omitted
}

// Histories returns the history of the bundle's commit under the key "", and that of each
// submodule under the submodule's commit ID. The caller must validate the keys and tag names.
func (h Header) Histories() map[string]History {
	all := map[string]History{"": {Tags: map[string]string{}}}
	for name, oid := range h.Refs {
		key, name := splitRef(name)
		history, known := all[key]
		if !known {
			history.Tags = map[string]string{}
		}
		switch {
		case strings.HasPrefix(name, tagRefs):
			history.Tags["refs/"+name] = oid
		case strings.HasPrefix(name, shallowRefs):
			history.Shallow = append(history.Shallow, oid)
		}
		all[key] = history
	}
	return all
}

// splitRef returns the commit of the submodule that a ref belongs to, if any, and the rest of its name without "refs/".
func splitRef(ref string) (submodule, name string) {
	name = strings.TrimPrefix(ref, "refs/")
	if rest, found := strings.CutPrefix(name, submoduleRefs); found {
		submodule, name, _ = strings.Cut(rest, "/")
	}
	return submodule, name
}
