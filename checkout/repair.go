package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/atomicfile"
)

// emptyTree is the ID of the empty tree for each hash. Git knows it without storing it.
var emptyTree = map[string]string{
	"sha1":   "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
	"sha256": "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
}

// repair is called after an operation on a commit has failed. If the mirror is corrupt, for example because of a
// faulty disk, repair fetches the whole repository again. It reports whether the operation should be retried.
func (m *mirror) repair(ctx context.Context, c fsm.Commit) (retry bool) {
	if m.remote.url == "" || m.readable(ctx, c.SHA) || ctx.Err() != nil {
		return false
	}
	select {
	case m.writeLock <- struct{}{}:
		defer func() { <-m.writeLock }()
	case <-ctx.Done():
		return false
	}
	if m.readable(ctx, c.SHA) { // another caller has repaired it
		return true
	}
	m.log.Warn("mirror is corrupt; fetching the repository again (check the disk for errors)", "repo", m.Repo, "dir", m.dir)
	if err := m.refetch(ctx, c); err != nil {
		m.log.Warn("cannot repair corrupt mirror", "repo", m.Repo, "error", err)
		return false
	}
	return true
}

// readable reports whether git can read the targets of the mirror's refs and, if the commit is present, all of its
// files.
func (m *mirror) readable(ctx context.Context, sha string) bool {
	if !isRepository(m.dir) {
		return true // there is nothing to read yet
	}
	if m.git.run(ctx, invocation{gitDir: m.dir}, "for-each-ref", "--format=%(subject)") != nil {
		return false
	}
	ok, err := m.has(ctx, sha)
	if err != nil || !ok {
		return err == nil || errors.Is(err, ErrInvalid)
	}
	return m.git.run(ctx, invocation{gitDir: m.dir}, "diff", "--numstat", "--text", "--no-renames", "--no-ext-diff",
		"--no-textconv", "--end-of-options", emptyTree[m.Hash], sha, "--") == nil
}

// refetch fetches into a temporary mirror and moves its packs into this one. The existing packs stay, because
// workspaces use them; if an object exists twice, git uses the readable copy. The caller holds the write lock.
func (m *mirror) refetch(ctx context.Context, c fsm.Commit) (err error) {
	fresh := &mirror{
		label: m.label, dir: filepath.Join(filepath.Dir(m.dir), ".new-"+filepath.Base(m.dir)), // Open deletes it after a crash
		remote: m.remote, git: m.git, pool: m.pool, log: m.log, writeLock: make(chan struct{}, 1),
	}
	defer func() {
		fresh.stopReader()
		err = errors.Join(err, os.RemoveAll(fresh.dir))
	}()
	if err := fresh.ensure(ctx, c); err != nil {
		return err
	}
	from, to := filepath.Join(fresh.objects(), "pack"), filepath.Join(m.objects(), "pack")
	entries, err := os.ReadDir(from)
	if err != nil {
		return err
	}
	// Move the indexes last: git sees a pack once its index exists.
	slices.SortStableFunc(entries, func(a, b os.DirEntry) int { return isIndex(a) - isIndex(b) })
	for _, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return fmt.Errorf("move pack into mirror: %w", err)
		}
	}
	m.stopReader() // it would keep using the packs that it has open
	return atomicfile.SyncDir(to)
}

func isIndex(e os.DirEntry) int {
	if strings.HasSuffix(e.Name(), ".idx") {
		return 1
	}
	return 0
}
