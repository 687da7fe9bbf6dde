package checkout

// This file creates a large workspace from the files of an earlier one. See package keptcheckout.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"hash/crc32"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
)

// meanPackFiles is the mean number of files in a pack of blobs.
const meanPackFiles = 4096

// createWithKept is like create, for a workspace whose files may be kept.
func (w *workspace) createWithKept(ctx context.Context, kept keptcheckout.Dir) error {
	if err := w.writeGitDir(ctx); err != nil {
		return err
	}

	var index *keptcheckout.Index
	var err error
	if kept.IsEmpty() {
		err = w.writeFiles(ctx)
	} else if index, err = w.updateKept(ctx, kept); err != nil { // the files are of no use
		index = nil
		err = errors.Join(w.clear(), w.create(ctx))
	}

	if index == nil && err == nil {
		index, err = keptcheckout.ReadIndex(w.dir, w.commit.SHA)
	}
	if errors.Is(err, keptcheckout.ErrUnsuitable) {
		return nil
	} else if err != nil {
		return err
	}

	if w.step != nil && w.clone.Depth == 1 {
		err = w.packCommit(ctx, index)
	} else {
		err = os.RemoveAll(filepath.Join(w.gitDir(), keptcheckout.PacksDir))
	}
	if err != nil {
		return err
	}
	return kept.Record(w.dir, w.commit.SHA, index)
}

// updateKept moves the kept files into the workspace, and changes them to those of a new checkout.
func (w *workspace) updateKept(ctx context.Context, kept keptcheckout.Dir) (*keptcheckout.Index, error) {
	began := time.Now()
	old, err := kept.Restore(w.dir)
	if err != nil {
		return nil, err
	}

	if old != w.commit.SHA {
		if err := w.switchFrom(ctx, old); err != nil {
			return nil, err
		}
	}

	index, err := keptcheckout.ReadIndex(w.dir, w.commit.SHA)
	if err != nil {
		return nil, err
	}
	return index, index.Renew(began)
}

// switchFrom changes the files and the index of the commit old to those of the workspace's commit.
func (w *workspace) switchFrom(ctx context.Context, old string) error {
	var changed bytes.Buffer
	inv := invocation{gitDir: w.gitDir(), workTree: w.dir, stdout: &changed}
	if err := w.mirror.git.run(ctx, inv, "diff-tree", "-r", "-z", "--name-only", "--end-of-options", old, w.commit.SHA); err != nil {
		return err
	}
	if bytes.Contains(bytes.ToLower(changed.Bytes()), []byte(".gitattributes\x00")) {
		return errors.New("git may convert the unchanged files differently")
	}

	// git would otherwise read each file that was written in the same second as the index. No file has changed since.
	index := filepath.Join(w.gitDir(), "index")
	later := time.Now().Add(time.Minute)
	if err := os.Chtimes(index, later, later); err != nil {
		return err
	}
	return w.readTree(ctx, old, w.commit.SHA)
}

// packCommit updates the packs for a step's repository. They have no other objects, because a job may publish its git
// directory. One has the commit and its trees. Each other has the blobs of a range of paths, so few of them change.
func (w *workspace) packCommit(ctx context.Context, index *keptcheckout.Index) error {
	dir := filepath.Join(w.gitDir(), keptcheckout.PacksDir)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}

	var trees bytes.Buffer
	err = w.mirror.git.run(ctx, invocation{gitDir: w.gitDir(), stdout: &trees},
		"rev-list", "--objects", "--no-object-names", "--filter=blob:none", "-1", "--end-of-options", w.commit.SHA)
	if err != nil {
		return localError(err)
	}

	wanted := blobLists(index)
	wanted[w.commit.SHA] = trees.Bytes()
	exists := make(map[string]bool)
	for _, file := range files {
		name, _, _ := strings.Cut(file.Name(), "-")
		if wanted[name] != nil {
			exists[name] = true
		} else if err := os.Remove(filepath.Join(dir, file.Name())); err != nil {
			return err
		}
	}

	packing, ctx := errgroup.WithContext(ctx)
	packing.SetLimit(2) // like checkout.workers
	for name, list := range wanted {
		if exists[name] {
			continue
		}

		inv := invocation{gitDir: w.gitDir(), stdin: bytes.NewReader(list), config: [][2]string{{"core.fsync", "none"}}}
		packing.Go(func() error {
			return localError(w.mirror.git.run(ctx, inv, "pack-objects", "-q", "--window=0", "--compression=1", filepath.Join(dir, name)))
		})
	}
	return packing.Wait()
}

// blobLists divides the IDs of the blobs into lists, by a hash of each list. A path decides whether a list ends there, so
// a new file changes only one list.
func blobLists(index *keptcheckout.Index) map[string][]byte {
	lists := make(map[string][]byte)
	var list []byte
	endList := func() {
		if len(list) > 0 {
			sum := sha256.Sum256(list)
			lists[hex.EncodeToString(sum[:16])] = list
		}
		list = nil
	}

	for path, id := range index.Blobs() {
		list = append(hex.AppendEncode(list, id), '\n')
		if crc32.ChecksumIEEE([]byte(path))%meanPackFiles == 0 {
			endList()
		}
	}
	endList()
	return lists
}
