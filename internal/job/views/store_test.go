package views

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

var clientRecipe = channel.Recipe{Client: true, Root: Workspace}

// clientArchive writes a cache with the given entries. The content of a file is zeros.
func clientArchive(t *testing.T, name string, entries ...tar.Header) string {
	t.Helper()
	file, err := os.Create(filepath.Join(t.TempDir(), name))
	must(t, err)
	_, err = file.WriteString(archive.CacheMarker)
	must(t, err)

	compressed, err := gzip.NewWriterLevel(file, gzip.NoCompression)
	must(t, err)
	w := tar.NewWriter(compressed)
	for _, h := range entries {
		h.Format, h.Mode, h.ModTime = tar.FormatPAX, 0o755, time.Unix(1, 1)
		must(t, w.WriteHeader(&h))
		_, err := w.Write(make([]byte, h.Size))
		must(t, err)
	}
	must(t, errors.Join(w.Close(), compressed.Close(), file.Close()))
	return file.Name()
}

func (n *node) trees() []string {
	found, err := filepath.Glob(filepath.Join(n.cfg.Dir, scopePattern, "*", "0"))
	must(n.t, err)
	return found
}

func (n *node) openTree(job Job, cache string) channel.Tree {
	n.t.Helper()
	tree, err := n.Open(n.t.Context(), job, n.stage(job, cache), clientRecipe)
	must(n.t, err)
	return tree
}

func TestJobsShareOneTree(t *testing.T) {
	n := newNode(t)
	cache := clientArchive(t, "a", tar.Header{Name: "file", Size: 1})
	var opening sync.WaitGroup
	for range 5 {
		job := n.newJob()
		staged := n.stage(job, cache)
		opening.Go(func() {
			if _, err := n.Open(t.Context(), job, staged, clientRecipe); err != nil {
				t.Error(err)
			}
		})
	}
	opening.Wait()

	if trees := n.trees(); len(trees) != 1 || n.mounter.sent != 2 {
		t.Errorf("%d commands have created %q, want a probe, and one command for one tree", n.mounter.sent, trees)
	}
}

func TestScopesAndRepositoriesShareNoTree(t *testing.T) {
	n := newNode(t)
	cache := clientArchive(t, "a", tar.Header{Name: "file"})
	n.openTree(n.newJob(), cache)

	other := n.newJob()
	other.Repo = "other"
	n.openTree(other, cache)

	fork := n.newJob()
	staged := n.stage(fork, cache)
	must(t, n.Allow(fork, "a", cache, fsm.CacheEntry{Scope: "fork", Blob: fsm.Blob{Digest: "a", Size: MinSize}}))
	_, err := n.Open(t.Context(), fork, staged, clientRecipe)
	must(t, err)

	layers := make(map[string]bool)
	for _, tree := range n.trees() {
		layers[filepath.Dir(filepath.Dir(tree))] = true
	}
	if len(layers) != 3 {
		t.Errorf("the trees are in %v, want three directories", layers)
	}
}

func TestOnlyIdleTreesAreEvicted(t *testing.T) {
	n := newNode(t)
	running, ended := n.newJob(), n.newJob()
	used := n.openTree(running, clientArchive(t, "a", tar.Header{Name: "file", Size: 1}))
	n.openTree(ended, clientArchive(t, "b", tar.Header{Name: "file", Size: 1 << 20}))
	must(t, os.RemoveAll(ended.Dir))

	n.Close()
	n.open(n.cfg.Dir, n.cfg.Boot) // the use survives a restart
	must(t, n.Trim(t.Context()))
	if list := n.List(); len(list) != 1 || list[0].Bytes < 1<<20 {
		t.Fatalf("the idle trees are %+v, want the one with 1 MiB", list)
	}

	freed, err := n.Free(t.Context(), 1<<40)
	if trees := n.trees(); err != nil || freed < 1<<20 || len(trees) != 1 || !strings.Contains(trees[0], used.ID) {
		t.Errorf("Free returned %d and %v, and left %q; want only %s", freed, err, trees, used.ID)
	}
}

func TestTrimDeletesOldAndIncompleteTrees(t *testing.T) {
	for name, spoil := range map[string]func(n *node, record, cache string) error{
		"reboot":        func(n *node, _, _ string) error { n.open(n.cfg.Dir, "second boot"); return nil },
		"cleared cache": func(_ *node, _, cache string) error { return os.Remove(cache) },
		"no record":     func(_ *node, record, _ string) error { return os.Remove(record) },
		"unused": func(_ *node, record, _ string) error {
			return os.Chtimes(record, time.Time{}, time.Now().Add(-2*maxIdleTime))
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			job := n.newJob()
			cache := clientArchive(t, "a", tar.Header{Name: "file"})
			n.openTree(job, cache)
			must(t, os.RemoveAll(job.Dir))

			must(t, spoil(n, filepath.Dir(n.trees()[0])+recordSuffix, cache))
			must(t, n.Trim(t.Context()))
			if trees := n.trees(); len(trees) > 0 {
				t.Errorf("Trim left %q", trees)
			}
		})
	}
}

func TestArchivesStayInTheirTree(t *testing.T) {
	n := newNode(t)
	outside := t.TempDir()
	link := tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: outside}
	for name, entries := range map[string][]tar.Header{
		"through a link": {link, {Name: "link/file"}},
		"hard link":      {{Name: "file", Typeflag: tar.TypeLink, Linkname: "/etc/passwd"}},
		"device":         {{Name: "file", Typeflag: tar.TypeChar}},
		"other owner":    {{Name: "file", Uid: 7}},
		"too large":      {{Name: "file", Size: 2 << 20}},
	} {
		job := n.newJob()
		job.DiskBytes = 1 << 20
		if _, err := n.Open(t.Context(), job, n.stage(job, clientArchive(t, name, entries...)), clientRecipe); err == nil {
			t.Errorf("%s: the archive became a tree", name)
		}
	}

	n.openTree(n.newJob(), clientArchive(t, "absolute", tar.Header{Name: outside + "/file"}))
	if entries, err := os.ReadDir(outside); err != nil || len(entries) > 0 || len(n.trees()) != 1 {
		t.Errorf("the archives have left %v outside, and the trees %q; error %v", entries, n.trees(), err)
	}
}

func TestOnlyCachesBecomeTrees(t *testing.T) {
	n := newNode(t)
	job := n.newJob()
	if _, err := n.Open(t.Context(), job, clientArchive(t, "artifact", tar.Header{Name: "file"}), clientRecipe); err == nil {
		t.Error("a file that is not a cache became a tree")
	}
	if n.starts > 0 {
		t.Error("the request has reached the mounter")
	}
}

func TestMounterIsStartedAgain(t *testing.T) {
	n := newNode(t)
	n.openTree(n.newJob(), clientArchive(t, "a", tar.Header{Name: "file"}))
	must(t, n.mounter.conn.Close())
	<-n.mounter.exited

	n.openTree(n.newJob(), clientArchive(t, "b", tar.Header{Name: "file"}))
	if n.starts != 2 {
		t.Errorf("the mounter was started %d times, want 2", n.starts)
	}
}

func TestDataDirectoryWithoutOverlays(t *testing.T) {
	n := newNode(t)
	dir := t.TempDir()
	must(t, syscall.Mount("none", dir, "ramfs", 0, "")) // it has no extended attributes
	t.Cleanup(func() { must(t, syscall.Unmount(dir, syscall.MNT_DETACH)) })
	n.open(dir, n.cfg.Boot)

	if err := n.Check(t.Context()); err == nil || n.Failure() == nil {
		t.Fatalf("Check returned %v and Failure %v, want errors", err, n.Failure())
	}
	if refusal, err := n.Mount(t.Context(), n.newJob()); refusal == "" || n.starts != 1 {
		t.Errorf("Mount returned %v after %d starts of the mounter, want a refusal without a second start", err, n.starts)
	}
}

func TestTreesCountTowardsDiskLimit(t *testing.T) {
	n := newNode(t)
	job := n.newJob()
	job.DiskBytes = 1 << 20
	file := tar.Header{Name: "file", Size: 700 << 10}
	n.openTree(job, clientArchive(t, "a", file))
	n.openTree(job, clientArchive(t, "b", file))

	if _, err := n.Open(t.Context(), job, n.stage(job, clientArchive(t, "c", file)), clientRecipe); err == nil {
		t.Error("a job that is over its limit got another tree")
	}
}

// A failed job's container is started again for a shell.
func TestRemountSkipsFailedMounts(t *testing.T) {
	n := newNode(t)
	job := n.newJob()
	n.pids.Store(job.Ref, -1)
	if refusal, err := n.Mount(t.Context(), job); refusal == "" && err == nil {
		t.Fatal("the overlay was mounted without a container")
	}

	must(t, n.Remount(t.Context(), job))
}

// The supervisor gives the workspace to the job's user, and only its owner or root can move a directory.
func TestNodeThatIsNotRoot(t *testing.T) {
	n := newNode(t)
	job := n.newJob()
	must(t, n.Check(t.Context()))
	for _, dir := range []string{filepath.Join(job.Dir, JobDir), filepath.Join(n.cfg.Dir, scopeDir(job.Repo, "main"))} {
		must(t, os.MkdirAll(dir, 0o700)) // otherwise root would create it
	}
	n.uid = 1000
	_, err := shell(n.cfg.Dir, 0, fmt.Sprintf("chmod 755 .. %s; chown -R %d .", job.Workspace, n.uid))
	must(t, err)

	cache := pack(t, "mkdir -p deps $H/.cache/tool; head -c 1100000 /dev/urandom >deps/large", 1001, true)
	if got := n.runIn(job, jobSpec{UID: 1001, Client: true}, cache); len(got.Refusals) > 0 {
		t.Errorf("the job got no view: %s", got.Refusals)
	}
}

func TestHardLinksAreCountedOnce(t *testing.T) {
	const size = 1 << 20
	n := newNode(t)
	job := n.newJob()
	link := tar.Header{Name: "link", Typeflag: tar.TypeLink, Linkname: "file"}
	tree := n.openTree(job, clientArchive(t, "a", tar.Header{Name: "file", Size: size}, link))
	must(t, os.RemoveAll(job.Dir))

	if onDisk := n.List()[0].Bytes; tree.Files != 2 || tree.Bytes != size || onDisk >= 2*size {
		t.Errorf("the tree has %d files with %d bytes, and %d on disk; want 2 files with %d", tree.Files, tree.Bytes, onDisk, size)
	}
}

func TestCheckLeavesNoMounter(t *testing.T) {
	n := newNode(t)
	must(t, n.Check(t.Context()))
	if n.starts != 1 || n.isRunning() {
		t.Errorf("after %d starts, the mounter is running: %t; want one start, and no mounter", n.starts, n.isRunning())
	}
}
