package checkout

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestEmptyMirrorIsCloned(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change  func(o *origin, head string)
		fetches bool
	}{
		"plain": {change: func(*origin, string) {}},
		"conflicting branches": {fetches: true, change: func(o *origin, head string) {
			write(t, filepath.Join(o.dir, "packed-refs"), head+" refs/heads/a\n"+head+" refs/heads/a/b\n", 0o644)
		}},
		"shallow branch": {fetches: true, change: func(o *origin, _ string) {
			write(t, filepath.Join(o.dir, "shallow"), o.commit("refs/heads/cut", files{"b": "2"},
				o.commit("refs/heads/cut", files{"b": "1"}))+"\n", 0o644)
		}},
	} {
		o, trace := newOrigin(t), filepath.Join(t.TempDir(), "trace")
		head := o.chain("refs/heads/main", 3)
		o.git("tag", "--annotate", "--message=m", "v1", head)
		tc.change(o, head)
		s := open(t, func(c *Config) { c.Env = []string{"GIT_TRACE=" + trace} })
		c := o.commitAt(head, "refs/heads/main")
		wantGit(t, newWorkspace(t, s, c, defaultClone), "v1", "describe")
		gitIn(t, mirrorOf(t, s, c).dir, nil, "fsck", "--no-dangling")
		if fetches := strings.Contains(read(t, trace), "git fetch "); fetches != tc.fetches {
			t.Errorf("%s: git fetch ran: %v, want %v", name, fetches, tc.fetches)
		}
		if exists(filepath.Join(mirrorOf(t, s, c).dir, receivingDir)) {
			t.Errorf("%s: the temporary repository remains", name)
		}
	}
}
