package archive

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// isExclusion reports whether an entry of PackOptions.Paths excludes files.
func isExclusion(name string) bool { return strings.HasPrefix(name, "!") }

// exclusions returns the patterns that apply to Paths[i]: Exclude, and the exclusions after it in Paths.
func (o Subset) exclusions(i int) ([]string, error) {
	patterns := slices.Clone(o.Exclude)
	for _, name := range o.Paths[i+1:] {
		if isExclusion(name) {
			patterns = append(patterns, name[1:])
		}
	}
	for i, pattern := range patterns {
		if !doublestar.ValidatePattern(pattern) {
			return nil, fmt.Errorf("exclude: %w: %q is not a valid pattern; check its brackets", ErrPath, pattern)
		}
		patterns[i] = path.Clean(pattern)
	}
	return patterns, nil
}

// inExcludedDir reports whether a wildcard reached the match rel through an excluded directory. A pattern such as
// "**/*.js" matches files directly, without a visit to their directories. Directories that the pattern names
// literally do not count.
func (w *walker) inExcludedDir(rel string) bool {
	literal, _ := doublestar.SplitPattern(w.place.pattern)
	for dir := path.Dir(rel); dir != "." && dir != literal; dir = path.Dir(dir) {
		if w.excluded(w.place.entryName(dir)) {
			return true
		}
	}
	return false
}
