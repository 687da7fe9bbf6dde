package copies

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/joblog"
)

// A replica is not synced until its log ends. After a power loss it can have holes, which read as zeros. A job can also
// print zeros. The owner's checksum tells the two apart; without one, every zero counts as a hole.

// checksum identifies the contents of a log.
type checksum struct {
	size int64
	crc  uint32

	hasZeros bool // not encoded
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Write implements io.Writer.
func (c *checksum) Write(p []byte) (int, error) {
	c.size += int64(len(p))
	c.crc = crc32.Update(c.crc, castagnoli, p)
	c.hasZeros = c.hasZeros || bytes.IndexByte(p, 0) >= 0
	return len(p), nil
}

func (c *checksum) encode() []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(nil, uint64(c.size)), c.crc)
}

func readChecksum(r io.Reader) (sum checksum, err error) {
	_, err = io.Copy(&sum, r)
	return sum, err
}

// checksumPath returns the file with the owner's checksum, which exists only for a log with zeros. Its name is not that
// of a replica, also for older releases.
func checksumPath(replica string) string {
	return filepath.Join(filepath.Dir(replica), "checksum."+filepath.Base(replica))
}

// sync makes a replica durable and returns its size. It returns sizeMismatch unless the replica has the encoded
// checksum want.
func (s *ReplicaStore) sync(owner fsm.NodeID, ref fsm.AttemptRef, want []byte) (size int64, err error) {
	path := filepath.Join(s.dir, fileName(owner, ref))
	file, err := os.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return sizeMismatch, nil
	}
	if err != nil {
		return 0, fmt.Errorf("sync log replica: %w", err)
	}
	defer func() { _ = file.Close() }()
	sum, err := readChecksum(file)
	if err != nil {
		return 0, fmt.Errorf("sync log replica: %w", err)
	}
	if !bytes.Equal(sum.encode(), want) {
		return sizeMismatch, nil
	}
	if sum.hasZeros {
		err = atomicfile.Write(checksumPath(path), want)
	}
	var dir errgroup.Group // concurrent syncs share a commit of the file system's journal
	dir.Go(func() error { return atomicfile.SyncDir(s.dir) })
	if err := errors.Join(err, file.Sync(), dir.Wait()); err != nil {
		return 0, fmt.Errorf("sync log replica: %w", err)
	}
	return sum.size, nil
}

// withoutHoles returns the path of the file to seal for a replica. If the replica has holes, that is a new file with a
// notice in place of each damaged record, and intact is the size of the other records.
func withoutHoles(replica string) (path string, intact int64, err error) {
	file, err := os.Open(replica)
	if err != nil {
		return "", 0, err
	}
	defer func() { _ = file.Close() }()
	sum, err := readChecksum(file)
	if err != nil || !sum.hasZeros {
		return replica, sum.size, err
	}
	if want, err := os.ReadFile(checksumPath(replica)); err == nil && bytes.Equal(sum.encode(), want) {
		return replica, sum.size, nil
	}
	log, err := os.ReadFile(replica)
	if err != nil {
		return "", 0, err
	}
	var marked []byte
	for record := range bytes.Lines(log) {
		if bytes.IndexByte(record, 0) >= 0 {
			marked = append(marked, joblog.SystemRecord(marked, joblog.HoleNotice(int64(len(record))))...)
			continue
		}
		marked = append(marked, record...)
		intact += int64(len(record))
	}
	path = filepath.Join(filepath.Dir(replica), "sealing") // one log is sealed at a time
	return path, intact, os.WriteFile(path, marked, 0o600)
}
