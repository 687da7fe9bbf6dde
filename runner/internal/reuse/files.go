package reuse

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

// File is an entry of a commit's tree, other than a directory.
type File struct {
	Path   string
	Mode   string // git's file mode, in octal
	Object string // git's object ID
}

const (
	modeSymlink   = "120000"
	modeSubmodule = "160000"
)

// SelectFiles returns the job's input files among all files of a commit, ordered by path. These are the files that its
// "reuse.paths" select, the files that control the checkout, and the targets of the symbolic links among them. It
// returns an error if a pattern matches nothing, because a misspelled path would otherwise hide every change.
func SelectFiles(spec *pipeline.Job, all []File, readLink func(File) (string, error)) ([]File, error) {
	all = slices.SortedFunc(slices.Values(all), func(a, b File) int { return strings.Compare(a.Path, b.Path) })
	s := selection{all: all, paths: make([]string, len(all)), selected: make([]bool, len(all))}
	for i := range all {
		s.paths[i] = all[i].Path
	}
	matched, unmatched := spec.Reuse.Select(s.paths)
	if len(unmatched) > 0 {
		return nil, fmt.Errorf("no file in the commit matches %q; correct reuse.paths", unmatched)
	}
	for i, f := range all {
		if matched[i] || controlsCheckout(f, spec.Clone) {
			s.add(i)
		}
	}
	for i := 0; i < len(s.links); i++ { // addTarget can append to links
		target, err := readLink(s.links[i])
		if err != nil {
			return nil, fmt.Errorf("read the symbolic link %q: %w", s.links[i].Path, err)
		}
		if !path.IsAbs(target) {
			s.addTarget(path.Join(path.Dir(s.links[i].Path), target))
		}
	}
	var files []File
	for i, f := range all {
		if s.selected[i] {
			files = append(files, f)
		}
	}
	return files, nil
}

// controlsCheckout reports whether a file affects the contents of other files in the workspace. That includes all
// submodules, because a pattern cannot match the files in them.
func controlsCheckout(f File, clone pipeline.Clone) bool {
	return path.Base(f.Path) == ".gitattributes" ||
		clone.Submodules && (f.Mode == modeSubmodule || f.Path == ".gitmodules")
}

// selection is a subset of the files of a commit.
type selection struct {
	all      []File   // ordered by path
	paths    []string // of all
	selected []bool   // by index in all
	links    []File   // the selected symbolic links
}

func (s *selection) add(i int) {
	if !s.selected[i] && s.all[i].Mode == modeSymlink {
		s.links = append(s.links, s.all[i])
	}
	s.selected[i] = true
}

// addTarget selects a file or a directory, and any symbolic link on the path to it.
func (s *selection) addTarget(target string) {
	for name := target; name != "."; name = path.Dir(name) {
		if i, found := slices.BinarySearch(s.paths, name); found {
			s.add(i)
		}
	}
	dir := strings.TrimPrefix(target+"/", "./")
	for i, _ := slices.BinarySearch(s.paths, dir); i < len(s.paths) && strings.HasPrefix(s.paths[i], dir); i++ {
		s.add(i)
	}
}

func filesDigest(files []File) string {
	h := sha256.New()
	for _, f := range files {
		fmt.Fprintf(h, "%s %s %s\x00", f.Mode, f.Object, f.Path)
	}
	return hex.EncodeToString(h.Sum(nil))
}
