package bundle

import "strings"

// Git's bundle format has no fields for shallow history or submodules, so Create records them as
// refs:
//
//	refs/heads/push                     the commit
//	refs/tags/NAME                      a tag in its history
//	refs/shallow/SHA                    a commit whose parents are omitted
//	refs/submodules/COMMIT/heads/push   a submodule's commit, with tags/ and shallow/ as above
const (
	headRef       = "heads/push"
	tagRefs       = "tags/"
	shallowRefs   = "shallow/"
	submoduleRefs = "submodules/"
)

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
		key, name := "", strings.TrimPrefix(name, "refs/")
		if rest, found := strings.CutPrefix(name, submoduleRefs); found {
			key, name, _ = strings.Cut(rest, "/")
		}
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
