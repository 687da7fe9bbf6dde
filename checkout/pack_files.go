package checkout

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha1" //nolint:gosec // git's pack format requires SHA-1
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// An empty mirror is filled with a peer's pack and index files, because git takes far longer to index a pack than to
// transfer it. The peer has checked the objects when it fetched them. The receiver checks the files' checksums.

// Directories in a mirror. Packs depend on each other, so they are installed only when all of them have arrived.
const (
	receivingDir = "narwhal-receiving" // deleted after a crash
	receivedDir  = "narwhal-received"  // installed after a crash
	// endOfFiles is the last entry of an archive. Without it, a truncated archive could look complete.
	endOfFiles = "end"
)

var packFileName = lazyregexp.New(`^pack-[0-9a-f]{40,64}\.(pack|idx)$`)

// sendPackFiles writes a tar archive of the mirror's packs, each followed by its index.
func (m *mirror) sendPackFiles(_ context.Context, _ peerQuery, w io.Writer) error {
	files, err := m.openPackFiles()
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	if err != nil {
		return err
	}
	archive := tar.NewWriter(w)
	for _, f := range files {
		info, err := f.Stat()
		if err != nil {
			return err
		}
		if err := archive.WriteHeader(&tar.Header{Name: info.Name(), Size: info.Size()}); err != nil {
			return err
		}
		if _, err := copyLarge(archive, f); err != nil {
			return err
		}
	}
	return errors.Join(archive.WriteHeader(&tar.Header{Name: endOfFiles}), archive.Close())
}

// copyLarge is io.Copy with a buffer that needs fewer system calls.
func copyLarge(to io.Writer, from io.Reader) (int64, error) {
	return io.CopyBuffer(struct{ io.Writer }{to}, struct{ io.Reader }{from}, make([]byte, 1<<20))
}

// openPackFiles opens files that together have all objects of the mirror. The caller closes them, also after an error.
func (m *mirror) openPackFiles() (files []*os.File, err error) {
	m.packsMu.RLock()
	defer m.packsMu.RUnlock()
	loose, err := hasLooseObjects(m.objects())
	if err != nil {
		return nil, err
	}
	if !m.cloned() || loose {
		return nil, errors.New("the mirror's packs are incomplete")
	}
	packs := m.packs()
	if t := m.transfer.Load(); t != nil {
		packs = t.checkedPacks
	}
	for _, pack := range packs {
		for _, extension := range []string{".pack", ".idx"} {
			f, err := os.Open(pack + extension)
			if err != nil {
				return files, err
			}
			files = append(files, f)
		}
	}
	return files, nil
}

// hasLooseObjects reports whether an object directory has objects outside its packs. Git's dumb HTTP protocol stores those.
func hasLooseObjects(objects string) (bool, error) {
	entries, err := os.ReadDir(objects)
	return slices.ContainsFunc(entries, func(e fs.DirEntry) bool { return len(e.Name()) == 2 }), err
}

// receivePackFiles stores the result of sendPackFiles. The caller holds the write lock, and calls clearLeftovers after
// an error.
func (m *mirror) receivePackFiles(from io.Reader) error {
	dir := filepath.Join(m.dir, receivingDir)
	if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o755)); err != nil {
		return err
	}
	archive := tar.NewReader(from)
	for {
		pack, err := m.receiveFile(archive, dir)
		if err == nil && pack.name == endOfFiles {
			break
		}
		var index packFile
		if err == nil {
			index, err = m.receiveFile(archive, dir)
		}
		if err != nil {
			return fmt.Errorf("receive pack files: %w", err)
		}
		if index.name != strings.TrimSuffix(pack.name, "pack")+"idx" || !bytes.Equal(index.beforeChecksum, pack.checksum) {
			return fmt.Errorf("%s is not the index of %s: %w", index.name, pack.name, ErrCorrupt)
		}
	}
	return m.installPacks(dir)
}

// installPacks moves the complete packs in dir into the mirror, all or none. It removes dir, which must be in the mirror's
// directory. The caller holds the write lock.
func (m *mirror) installPacks(dir string) error {
	if err := atomicfile.SyncDir(dir); err != nil {
		return err
	}
	if err := errors.Join(os.Rename(dir, filepath.Join(m.dir, receivedDir)), atomicfile.SyncDir(m.dir)); err != nil {
		return err
	}
	return m.installReceived()
}

// packFile describes a received pack or index. Both end with their checksum. In an index, that of its pack precedes it.
type packFile struct {
	name                     string
	beforeChecksum, checksum []byte
}

// receiveFile writes the archive's next file to dir, and verifies its checksum.
func (m *mirror) receiveFile(archive *tar.Reader, dir string) (packFile, error) {
	header, err := archive.Next()
	if err != nil {
		return packFile{}, err
	}
	file, hash := packFile{name: header.Name}, sha1.New() //nolint:gosec // git's pack format requires SHA-1
	if m.Hash == "sha256" {
		hash = sha256.New()
	}
	if file.name == endOfFiles {
		return file, nil
	}
	trailer := make([]byte, 2*hash.Size())
	if !packFileName.MatchString(file.name) {
		return file, fmt.Errorf("file name %.100q is %w", file.name, ErrInvalid)
	}
	f, err := os.OpenFile(filepath.Join(dir, file.name), os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o444)
	if err != nil {
		return file, err
	}
	defer f.Close()
	if _, err := copyLarge(io.MultiWriter(f, hash), io.LimitReader(archive, header.Size-int64(hash.Size()))); err != nil {
		return file, err
	}
	if _, err := io.Copy(f, archive); err != nil {
		return file, err
	}
	n := min(header.Size, int64(len(trailer))) // an empty pack is shorter
	if _, err := f.ReadAt(trailer[int64(len(trailer))-n:], header.Size-n); err != nil {
		return file, err
	}
	file.beforeChecksum, file.checksum = trailer[:hash.Size()], trailer[hash.Size():]
	if !bytes.Equal(file.checksum, hash.Sum(nil)) {
		return file, fmt.Errorf("the checksum of %s is wrong: %w", file.name, ErrCorrupt)
	}
	return file, f.Sync()
}

// installReceived moves the packs from receivedDir into the mirror, if there are any. No lookup runs meanwhile, because
// it could find a commit before its history.
func (m *mirror) installReceived() error {
	dir := filepath.Join(m.dir, receivedDir)
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	m.packsMu.Lock()
	defer m.packsMu.Unlock()
	m.readMu.Lock()
	defer m.readMu.Unlock()
	if err := m.movePacksFrom(dir); err != nil {
		return err
	}
	return os.Remove(dir)
}

// movePacksFrom moves all files in dir into the mirror's pack directory.
func (m *mirror) movePacksFrom(dir string) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	to := filepath.Join(m.objects(), "pack")
	// Move the indexes last: git sees a pack once its index exists.
	slices.SortStableFunc(entries, func(a, b os.DirEntry) int { return isIndex(a) - isIndex(b) })
	for _, e := range entries {
		if err := os.Rename(filepath.Join(dir, e.Name()), filepath.Join(to, e.Name())); err != nil {
			return fmt.Errorf("move pack into mirror: %w", err)
		}
	}
	return atomicfile.SyncDir(to)
}

func isIndex(e os.DirEntry) int {
	if strings.HasSuffix(e.Name(), ".idx") {
		return 1
	}
	return 0
}
