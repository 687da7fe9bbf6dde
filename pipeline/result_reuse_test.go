package pipeline

import (
	"slices"
	"strings"
	"testing"
)

// TestSelectMatchesLikeWhenPath compares Select, which takes shortcuts, with the matcher of when.path.
func TestSelectMatchesLikeWhenPath(t *testing.T) {
	files := []string{"go.mod", "main.go", "src/a.go", "src/go.mod", "src/lib/b.go", "src/lib/b.md", "srcs/c.go", "xgo.mod"}
	patterns := strings.Fields(`. src src/ ./src/** src/* src** **/*.go *.go **/go.mod src/**/b.?? **/lib go.mod s*/c.go
		src/**/a.go missing !src/lib !**/*.md`)
	for _, first := range patterns {
		for _, second := range patterns {
			r := Reuse{Paths: []string{first, second}}
			selected, unmatched := r.Select(files)
			for i, file := range files {
				if want := matchGlobs(pathGlobs(r.Paths), file); selected[i] != want {
					t.Errorf("%q selects %s: %v, want %v", r.Paths, file, selected[i], want)
				}
			}
			want := slices.DeleteFunc(slices.Clone(r.Paths), func(p string) bool { return p != "missing" })
			if !slices.Equal(unmatched, want) {
				t.Errorf("%q: unmatched patterns %q, want %q", r.Paths, unmatched, want)
			}
		}
	}
}
