package checkout

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/diskusage"
)

// retainedObjects describes what a prune keeps of a mirror or a shallow store.
type retainedObjects struct {
	refs     map[string]string
	tips     []string
	boundary []string // the commits whose parents are missing
}

// repackReachable replaces the packs with one that has the history of the branches, the tags and the used commits. It
// passes the last step to guard, which may refuse it.
func (m *mirror) repackReachable(ctx context.Context, used []string, guard func(func() error) error) (err error) {
	packs := m.packs()
	if len(packs) == 0 {
		return nil
	}
	if loose, err := hasLooseObjects(m.objects()); loose || err != nil { // a loose commit would outlast its history
		return err
	}

	usage, err := diskusage.Measure(m.dir)
	if err != nil {
		return err
	}
	if need := 2 * treeSize(filepath.Join(m.objects(), "pack")); usage.Size-usage.Used < need {
		return fmt.Errorf("that needs %d MiB of free disk space", need>>20)
	}

	refs, err := readRefs(m.dir)
	if err != nil {
		return err
	}
	keep, err := m.retained(ctx, refs, used)
	if err != nil {
		return err
	}

	scratch, err := m.newScratch("prune", keep.boundary)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch.dir)) }()

	dir := filepath.Join(scratch.dir, "objects", "pack")
	inv := invocation{gitDir: scratch.dir, stdin: strings.NewReader(strings.Join(keep.tips, "\n") + "\n")}
	err = m.git.run(ctx, inv, "pack-objects", "--revs", "--quiet", "--non-empty", "--delta-base-offset", "--threads=1",
		filepath.Join(dir, "pack"))
	if err = errors.Join(localError(err), atomicfile.SyncDir(dir)); err != nil {
		return err
	}

	return guard(func() error {
		select {
		case m.writeLock <- struct{}{}:
			defer m.unlock()
		default:
			return errMirrorUsed
		}

		if current, _ := readRefs(m.dir); !maps.Equal(current, refs) || !slices.Equal(m.packs(), packs) {
			return errMirrorUsed // a long fetch has ended
		}
		return m.swapPacks(dir, keep)
	})
}

func (m *mirror) retained(ctx context.Context, refs map[string]string, used []string) (retainedObjects, error) {
	tips, err := m.lookUp(ctx, used)
	if err != nil {
		return retainedObjects{}, err
	}

	refs = maps.Clone(refs)
	maps.DeleteFunc(refs, func(name, oid string) bool {
		isInternal := strings.HasPrefix(name, "refs/narwhal/") || strings.HasPrefix(name, peerRefs)
		return isInternal && !tips[oid]
	})
	for _, oid := range refs {
		tips[oid] = true
	}

	graph := commitGraph{}
	if m.parent != nil || m.isPartial() { // the history is incomplete, so git needs its boundary
		for oid := range tips {
			if graph.has(oid) {
				continue
			}
			if _, err := graph.load(ctx, m, oid, math.MaxInt); err != nil && !errors.Is(err, ErrInvalid) { // not a commit
				return retainedObjects{}, err
			}
		}
	}
	for sha := range graph { // git ignores all parents of a boundary commit, also those that are present
		tips[sha] = true
	}

	return retainedObjects{refs: refs, tips: slices.Collect(maps.Keys(tips)), boundary: graph.boundary()}, nil
}

// swapPacks makes dir the directory of the packs, and moves the old one beside it. Deleting the packs one by one could
// leave a commit without its history. After a crash between the two renames, the mirror is fetched again. The caller
// holds the write lock.
func (m *mirror) swapPacks(dir string, keep retainedObjects) error {
	if err := replaceRefs(m.dir, keep.refs); err != nil {
		return err
	}

	m.packsMu.Lock()
	defer m.packsMu.Unlock()
	defer m.stopReader() // it would keep serving objects from the old packs

	current := filepath.Join(m.objects(), "pack")
	if err := os.Rename(current, dir+".old"); err != nil {
		return err
	}
	if err := os.Rename(dir, current); err != nil {
		return errors.Join(err, os.Rename(dir+".old", current))
	}

	if err := atomicfile.SyncDir(m.objects()); err != nil || m.parent == nil {
		return err
	}
	return writeShallowFile(m.dir, keep.boundary)
}
