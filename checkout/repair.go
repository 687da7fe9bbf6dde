package checkout

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// emptyTree is the ID of the empty tree for each hash. Git knows it without storing it.
var emptyTree = map[string]string{
	"sha1":   "4b825dc642cb6eb9a060e54bf8d69288fbee4904",
	"sha256": "6ef19b41225c5369f1c104d45d8d85efa9b057b53b14b4b9b939dd74decc5321",
}

// repairStore is called after an operation on a commit has failed in m or in its shallow store. It reports whether the
// operation should be retried in m. A corrupt shallow store is not repaired; the mirror is cloned instead.
func (m *mirror) repairStore(ctx context.Context, store *mirror, c fsm.Commit) (retry bool) {
	if store == m {
		return m.repair(ctx, c)
	}
	return !store.readable(ctx, c.SHA) && m.ensure(ctx, c) == nil
}

// repair is called after an operation on a commit has failed. If the mirror is corrupt, for example because of a
// faulty disk, repair fetches the whole repository again. It reports whether the operation should be retried.
func (m *mirror) repair(ctx context.Context, c fsm.Commit) (retry bool) {
	if m.remote.url == "" || m.readable(ctx, c.SHA) || ctx.Err() != nil {
		return false
	}
	if m.lock(ctx) != nil {
		return false
	}
	defer m.unlock()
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
	defer m.stopReader() // it would keep using the packs that it has open
	m.packsMu.Lock()
	defer m.packsMu.Unlock()
	return m.movePacksFrom(filepath.Join(fresh.objects(), "pack"))
}

// keepUsablePacks deletes the packs that do not match their indexes, and returns the others. Git cannot read such a
// pack, but would keep it in place of a new one with the same name. The caller holds the write lock.
func (m *mirror) keepUsablePacks() ([]string, error) {
	all, err := m.listPacks()
	usable := slices.DeleteFunc(slices.Clone(all), m.mismatchesIndex)
	if err != nil || len(usable) == len(all) {
		return all, err
	}
	m.log.Warn("deleting damaged packs (check the disk for errors)", "repo", m.Repo, "dir", m.dir)
	return usable, m.deletePacksExcept(usable)
}

// mismatchesIndex compares the checksum at the end of a pack with the copy in its index; see packFile. It returns false
// if a file cannot be read, because that may be temporary.
func (m *mirror) mismatchesIndex(pack string) bool {
	size := len(emptyTree[m.Hash]) / 2
	checksum, packErr := readTail(pack+".pack", size)
	trailer, indexErr := readTail(pack+".idx", 2*size)
	return packErr == nil && indexErr == nil && !bytes.Equal(checksum, trailer[:size])
}

// readTail returns the last n bytes of a file. If the file is shorter, zeros precede its contents.
func readTail(path string, n int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return nil, err
	}
	tail, present := make([]byte, n), min(size, int64(n))
	_, err = f.ReadAt(tail[int64(n)-present:], size-present)
	return tail, err
}
