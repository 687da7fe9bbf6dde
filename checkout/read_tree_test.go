package checkout

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestEncodingFromTheAttributesOfASubdirectory(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	sha := o.commit("refs/heads/main", files{
		"a/.gitattributes": "*.txt working-tree-encoding=UTF-16LE\n", "a/x.txt": "é",
		"b/.gitattributes": "*.txt working-tree-encoding=UTF-16BE\n", "b/x.txt": "é", "b/link.txt": "-> ../top.txt",
		"top.txt": "é",
	})
	dir := newWorkspace(t, open(t), o.commitAt(sha, "refs/heads/main"), pipeline.Clone{})

	for name, want := range map[string]string{"a/x.txt": "\xe9\x00", "b/x.txt": "\x00\xe9", "b/link.txt": "é", "top.txt": "é"} {
		if got := read(t, dir+"/"+name); got != want {
			t.Errorf("%s has %q, want %q", name, got, want)
		}
	}
	if changed := gitIn(t, dir, nil, "diff-files", "--name-only"); changed != "" {
		t.Errorf("the index is out of date for %s", changed)
	}
}
