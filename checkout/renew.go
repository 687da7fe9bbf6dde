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
)

// emptyTree is that of a folder without files, which every git knows.
var emptyTree = map[string]string{
	"sha1":   "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
	"sha256": "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
}

// renew is called when something went wrong with a commit. Where that is the mirror's fault,
// since a disk may give back other bits than it was given, it fetches all anew; again says
// that it is worth another try.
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
	if m.readable(ctx, c.SHA) { // another caller was faster
		return true
	}
	m.log.Warn("a mirror can't be read any more: the repository is fetched anew; look after the disk", "repo", m.Repo, "dir", m.dir)
	if err := m.refetch(ctx, c); err != nil {
		m.log.Warn("a mirror that can't be read is left as it is", "repo", m.Repo, "error", err)
		return false
	}
	return true
}

// readable reports whether git can read what the mirror's refs lead to and, where the commit
// is there, all of its files.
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
	return m.git.run(ctx, invocation{gitDir: m.dir}, "diff", "--numstat", "--text", "--no-renames", "--no-ext-diff", "--no-textconv",
		"--end-of-options", emptyTree[m.Hash], sha, "--") == nil
}

// fetchAnew brings the packs of a new mirror into this one. What is there stays, since
// workspaces borrow from it: of an object that is there twice git takes the copy that it
// can read. The caller holds the slot.
func (m *mirror) refetch(ctx context.Context, c fsm.Commit) (err error) {
	fresh := &mirror{
		label: m.label, dir: filepath.Join(filepath.Dir(m.dir), ".new-"+filepath.Base(m.dir)), // Open would throw it away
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
	// A pack is there for git once it has its index.
	slices.SortStableFunc(entries, func(a, b os.DirEntry) int { return isIndex(a) - isIndex(b) })
	for _, e := range entries {
		if err := os.Rename(filepath.Join(from, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return fmt.Errorf("take over a pack: %w", err)
		}
	}
	m.stopReader() // it would go on with what it has open
	return syncDir(to)
}

func isIndex(e os.DirEntry) int {
	if strings.HasSuffix(e.Name(), ".idx") {
		return 1
	}
	return 0
}
