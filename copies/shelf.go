package copies

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Shelf has this node's copies of the logs that other nodes write. Its methods may be
// called from any goroutine.
type ReplicaStore struct {
	dir string
	mu  sync.Mutex // over the files
}

// Copy is one log on a shelf.
type Replica struct {
	Ref   fsm.AttemptRef
	Owner fsm.NodeID // who writes the log
	Path  string
	Bytes int64
	At    time.Time // when its owner was last heard of it
}

// OpenShelf readies the folder.
func OpenReplicaStore(dir string) (*ReplicaStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open copies of logs: %w", err)
	}
	return &ReplicaStore{dir: dir}, nil
}

// Append adds to a copy what it does not have yet, and gives its size. Data that
// would leave a gap is not taken: the size says where to go on.
func (s *ReplicaStore) Append(owner fsm.NodeID, ref fsm.AttemptRef, offset int64, data []byte) (size int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	file, err := os.OpenFile(filepath.Join(s.dir, fileName(owner, ref)), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return 0, fmt.Errorf("keep copy of log: %w", err)
	}
	defer func() {
		if closeErr := file.Close(); err == nil && closeErr != nil {
			err = fmt.Errorf("keep copy of log: %w", closeErr)
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return 0, fmt.Errorf("keep copy of log: %w", err)
	}
	size = info.Size()
	if skip := size - offset; offset >= 0 && skip >= 0 && skip < int64(len(data)) {
		n, err := file.Write(data[skip:])
		if size += int64(n); err != nil {
			return size, fmt.Errorf("keep copy of log: %w", err)
		}
	}
	now := time.Now()
	if err := os.Chtimes(file.Name(), now, now); err != nil { // it may have brought nothing new
		return size, fmt.Errorf("keep copy of log: %w", err)
	}
	return size, nil
}

// Open reads a copy from an offset on; fs.ErrNotExist where there is none.
func (s *ReplicaStore) Open(owner fsm.NodeID, want FetchRequest) (io.ReadCloser, error) {
	file, err := os.Open(filepath.Join(s.dir, fileName(owner, want.Ref)))
	if err != nil {
		return nil, fmt.Errorf("read copy of log: %w", err)
	}
	if _, err := file.Seek(want.From, io.SeekStart); err != nil {
		return nil, errors.Join(fmt.Errorf("read copy of log: %w", err), file.Close())
	}
	return file, nil
}

// Drop removes a copy. One that is not here is no error.
func (s *ReplicaStore) Drop(owner fsm.NodeID, ref fsm.AttemptRef) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := os.Remove(filepath.Join(s.dir, fileName(owner, ref))); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("drop copy of log: %w", err)
	}
	return nil
}

// Find is the copy of an attempt's log that is here; of several the longest, of those that
// came after the cluster was last restored.
func (s *ReplicaStore) Find(job fsm.JobID, attempt int) (Replica, bool) {
	found, err := filepath.Glob(filepath.Join(s.dir, fmt.Sprintf("%s-%d-*", job, attempt)))
	if err != nil {
		return Replica{}, false // the pattern is of numbers
	}
	var best Replica
	for _, path := range found {
		if c, ok := statReplica(path); ok && (best.Path == "" || cmp.Or(cmp.Compare(c.Ref.Token.Epoch, best.Ref.Token.Epoch), cmp.Compare(c.Bytes, best.Bytes)) > 0) {
			best = c
		}
	}
	return best, best.Path != ""
}

// List gives all copies.
func (s *ReplicaStore) List() ([]Replica, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list copies of logs: %w", err)
	}
	var list []Replica
	for _, e := range entries {
		if c, ok := statReplica(filepath.Join(s.dir, e.Name())); ok {
			list = append(list, c)
		}
	}
	return list, nil
}

// fileName is JOB-ATTEMPT-EPOCH.INDEX-OWNER, such as 42.1-2-0.913-4f1b….
func fileName(owner fsm.NodeID, ref fsm.AttemptRef) string {
	return fmt.Sprintf("%s-%d-%d.%d-%s", ref.Job, ref.N, ref.Token.Epoch, ref.Token.Index, owner)
}

func statReplica(path string) (Replica, bool) {
	info, err := os.Stat(path)
	if err != nil {
		return Replica{}, false // it has just been dropped
	}
	c := Replica{Path: path, Bytes: info.Size(), At: info.ModTime()}
	parts := strings.SplitN(filepath.Base(path), "-", 4)
	if len(parts) != 4 || parts[3] == "" {
		return Replica{}, false
	}
	c.Owner = fsm.NodeID(parts[3])
	epoch, index, found := strings.Cut(parts[2], ".")
	var errs [4]error
	c.Ref.Job, errs[0] = fsm.ParseJobID(parts[0])
	c.Ref.N, errs[1] = strconv.Atoi(parts[1])
	c.Ref.Token.Epoch, errs[2] = strconv.ParseUint(epoch, 10, 64)
	c.Ref.Token.Index, errs[3] = strconv.ParseUint(index, 10, 64)
	return c, found && errors.Join(errs[:]...) == nil
}
