package checkout

import (
	"context"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
)

// corruptPacks overwrites bytes in a mirror's packs: within the object oid or, if oid is empty, at the end of each
// pack.
func corruptPacks(t *testing.T, m *mirror, oid string) {
	t.Helper()
	packs, err := filepath.Glob(filepath.Join(m.objects(), "pack", "*.pack"))
	if err != nil || len(packs) == 0 {
		t.Fatal(packs, err)
	}
	changed := 0
	for _, pack := range packs {
		data := []byte(read(t, pack))
		at := len(data) - 4
		if oid != "" {
			index := gitIn(t, m.dir, strings.NewReader(read(t, strings.TrimSuffix(pack, "pack")+"idx")), "show-index")
			before, _, found := strings.Cut(index, " "+oid)
			if !found {
				continue
			}
			if at, err = strconv.Atoi(before[strings.LastIndexByte(before, '\n')+1:]); err != nil {
				t.Fatal(err)
			}
			at += 4 // keep the object's header intact
		}
		copy(data[at:], "\xff\xff\xff\xff")
		if err := os.Remove(pack); err != nil { // it is read-only
			t.Fatal(err)
		}
		write(t, pack, string(data), 0o444)
		changed++
	}
	if changed == 0 {
		t.Fatalf("%s is not in any pack", oid)
	}
	m.stopReader() // it may have cached the intact data
}

// After disk corruption the commit is fetched again, and existing workspaces keep working.
func TestCorruptMirrorIsRepaired(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	long := strings.Repeat("some text\n", 1000)
	first := o.commit("refs/heads/main", files{"a": "1", "dir/b": long + "1"})
	next := o.commit("refs/heads/main", files{"a": "2", "dir/b": long + "2", "narwhal.yml": "jobs:\n" + long}, first)
	for _, object := range []string{":narwhal.yml", ":dir/b", "^{tree}", "^{commit}", ""} {
		t.Run("rotten"+object, func(t *testing.T) {
			s := open(t)
			c := o.commitAt(next, "refs/heads/main")
			o.git("update-ref", "refs/heads/main", first)
			before := newWorkspace(t, s, o.commitAt(first, "refs/heads/main"), defaultClone)
			o.git("update-ref", "refs/heads/main", next)
			ensure(t, s, c)
			oid := ""
			if object != "" {
				oid = o.git("rev-parse", next+object)
			}
			corruptPacks(t, mirrorOf(t, s, c), oid)
			ensure(t, s, c)
			if object != ":dir/b" { // planning does not read this file
				if data, err := s.ReadFile(context.Background(), c, "narwhal.yml"); err != nil || string(data) != "jobs:\n"+long {
					t.Errorf("read %d bytes: %v", len(data), err)
				}
			}
			dir := newWorkspace(t, s, c, defaultClone)
			if got := read(t, filepath.Join(dir, "dir/b")); got != long+"2" {
				t.Errorf("checked-out file has wrong contents (%d bytes)", len(got))
			}
			if got := gitIn(t, before, nil, "status", "--porcelain"); got != "" {
				t.Errorf("the earlier workspace has changed: %s", got)
			}
			if left, err := filepath.Glob(filepath.Join(s.cfg.Dir, ".new-*")); err != nil || len(left) > 0 {
				t.Errorf("leftover directories: %v, %v", left, err)
			}
		})
	}
}

// Before 2.36, git does not sync refs, so a power loss can leave their files empty or full of zeros.
func TestMirrorWithDamagedMetadata(t *testing.T) {
	t.Parallel()
	zeros := strings.Repeat("\x00", 41)
	for name, test := range map[string]struct {
		file, text string
		restart    bool
	}{
		"empty branch":       {"refs/heads/main", "", true},
		"zeros in a tag":     {"refs/tags/v1", zeros, true},
		"zeros in all refs":  {"packed-refs", zeros, true},
		"zeros in config":    {"config", zeros, true},
		"config, no restart": {"config", zeros, false},
		"HEAD, no restart":   {"HEAD", "", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOrigin(t)
			c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
			o.git("tag", "v1", c.SHA)
			node := open(t)
			ensure(t, node, c)

			m := mirrorOf(t, node, c)
			m.stopReaders()
			write(t, filepath.Join(m.dir, test.file), test.text, 0o644)
			if test.restart {
				node = open(t, func(cfg *Config) {
					if err := os.CopyFS(cfg.Dir, os.DirFS(node.cfg.Dir)); err != nil {
						t.Fatal(err)
					}
				})
			}

			c = o.commitAt(o.commit("refs/heads/main", files{"a": "2"}, c.SHA), "refs/heads/main")
			for _, s := range []*Mirrors{node, openWorker(t, node, &c)} {
				workspace := runJob(t, s, c, 2, Scope{})
				wantGit(t, workspace, c.SHA, "rev-parse", "origin/main")
				wantGit(t, workspace, "v1", "tag")
			}
		})
	}
}
