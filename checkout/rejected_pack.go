package checkout

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// git index-pack stores a pack before its last check, and leaves it if that check fails. The check reads the .gitmodules
// and .gitattributes blobs that git has not seen in the pack, such as renamed ones. A new pack therefore counts as
// unchecked until git exits. If git is killed during the check, the pack stays; submodule.go does not rely on the check.

// storedPackRejected is git's message if the last check fails.
const storedPackRejected = "\nfatal: fsck error in pack objects\n"

// transfer is a running git command that adds a pack to the mirror.
type transfer struct {
	checkedPacks []string      // the packs from before it
	done         chan struct{} // closed when the new pack has been accepted or deleted
}

// receivePack runs a git command that adds a pack to the mirror, and deletes the pack if git rejects it. The caller holds
// the write lock.
func (m *mirror) receivePack(ctx context.Context, inv invocation, args ...string) error {
	before, err := m.keepUsablePacks()
	if err != nil {
		return fmt.Errorf("check packs: %w", err)
	}
	t := &transfer{checkedPacks: before, done: make(chan struct{})}
	m.transfer.Store(t)
	defer close(t.done)
	defer m.transfer.Store(nil)
	err = m.git.run(ctx, inv, args...)
	if gitErr, ok := errors.AsType[*gitError](err); ok && gitErr.storedPack {
		return errors.Join(err, m.deletePacksExcept(before))
	}
	return err
}

func (m *mirror) deletePacksExcept(keep []string) error {
	m.rejectMu.Lock()
	defer m.rejectMu.Unlock()
	m.packsMu.Lock()
	defer m.packsMu.Unlock()
	defer m.stopReader() // it would keep using the packs that it has open
	packs, err := m.listPacks()
	for _, pack := range packs {
		if slices.Contains(keep, pack) {
			continue
		}
		for _, extension := range []string{".idx", ".pack", ".rev"} { // git ignores a pack without an index
			err = errors.Join(err, os.RemoveAll(pack+extension))
		}
	}
	return errors.Join(err, atomicfile.SyncDir(filepath.Join(m.objects(), "pack")))
}

// withCheckedPacks returns the result of lookup. If that may depend on an unchecked pack, it waits for git and repeats the
// lookup. It does not wait for a download. Calls must not be nested.
func withCheckedPacks[T object | bool](ctx context.Context, m *mirror, lookup func() (T, error)) (T, error) {
	for {
		m.rejectMu.RLock()
		result, err := lookup()
		t := m.transfer.Load()
		checked := t == nil || slices.Equal(m.packs(), t.checkedPacks)
		m.rejectMu.RUnlock()
		if checked {
			return result, err
		}
		select {
		case <-t.done:
		case <-ctx.Done():
			return result, ctx.Err()
		}
	}
}
