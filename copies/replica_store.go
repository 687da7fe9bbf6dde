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
	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// ReplicaStore holds this node's replicas of logs written on other nodes. It is safe for concurrent use.
type ReplicaStore struct {
	dir string
	mu  sync.Mutex // serializes changes to the files
}

// Replica describes one log in a ReplicaStore.
type Replica struct {
	Ref   fsm.AttemptRef
	Owner fsm.NodeID // the node that writes the log
	Path  string
	Bytes int64
	At    time.Time // when the owner last sent an update
}

// OpenReplicaStore opens the store in dir, and creates the directory if necessary.
func OpenReplicaStore(dir string) (*ReplicaStore, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("open log replicas: %w", err)
	}
	return &ReplicaStore{dir: dir}, nil
}

// writebackUnit is the size of the parts of a replica that go to the disk once they are complete, in bytes. The final
// sync then has little left to write.
const writebackUnit = 2 << 20

// Append appends the part of data that the replica does not have yet, and returns the replica's size. Data that
// would leave a gap is ignored; the sender resumes from the returned size.
func (s *ReplicaStore) Append(owner fsm.NodeID, ref fsm.AttemptRef, offset int64, data []byte) (size int64, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if offset == 0 {
		_ = os.Mkdir(s.dir, 0o700) // in case an operator has deleted it; OpenFile reports a failure
	}
	file, err := os.OpenFile(filepath.Join(s.dir, fileName(owner, ref)), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return 0, fmt.Errorf("write log replica: %w", err)
	}
	defer func() {
		if closeErr := file.Close(); err == nil && closeErr != nil {
			err = fmt.Errorf("write log replica: %w", closeErr)
		}
	}()
	info, err := file.Stat()
	if err != nil {
		return 0, fmt.Errorf("write log replica: %w", err)
	}
	size = info.Size()
	if skip := size - offset; offset >= 0 && skip >= 0 && skip < int64(len(data)) {
		n, err := file.Write(data[skip:])
		if size += int64(n); err != nil {
			return size, fmt.Errorf("write log replica: %w", err)
		}
		if from, to := info.Size()/writebackUnit, size/writebackUnit; to > from {
			atomicfile.StartWriteback(file, from*writebackUnit, (to-from)*writebackUnit)
		}
	}
	now := time.Now()
	if err := os.Chtimes(file.Name(), now, now); err != nil { // even if no data was written
		return size, fmt.Errorf("write log replica: %w", err)
	}
	return size, nil
}

// Open opens a replica for reading at offset req.From. It returns fs.ErrNotExist if there is no such replica.
func (s *ReplicaStore) Open(owner fsm.NodeID, req FetchRequest) (io.ReadCloser, error) {
	file, err := os.Open(filepath.Join(s.dir, fileName(owner, req.Ref)))
	if err != nil {
		return nil, fmt.Errorf("read log replica: %w", err)
	}
	if _, err := file.Seek(req.From, io.SeekStart); err != nil {
		return nil, errors.Join(fmt.Errorf("read log replica: %w", err), file.Close())
	}
	return file, nil
}

// Drop deletes a replica. A missing replica is not an error.
func (s *ReplicaStore) Drop(owner fsm.NodeID, ref fsm.AttemptRef) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	replica := filepath.Join(s.dir, fileName(owner, ref))
	for _, path := range []string{checksumPath(replica), replica} {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("delete log replica: %w", err)
		}
	}
	return nil
}

// Find returns the local replica of an attempt's log. If there are several, it prefers the latest epoch (a cluster
// restore starts a new one), then the longest.
func (s *ReplicaStore) Find(job fsm.JobID, attempt int) (Replica, bool) {
	found, err := fs.Glob(os.DirFS(s.dir), fmt.Sprintf("%s-%d-*", job, attempt))
	if err != nil {
		return Replica{}, false // unreachable: the pattern is built from numbers
	}
	var best Replica
	for _, name := range found {
		replica, ok := statReplica(filepath.Join(s.dir, name))
		order := cmp.Or(cmp.Compare(replica.Ref.Token.Epoch, best.Ref.Token.Epoch), cmp.Compare(replica.Bytes, best.Bytes))
		if ok && (best.Path == "" || order > 0) {
			best = replica
		}
	}
	return best, best.Path != ""
}

// List returns all replicas.
func (s *ReplicaStore) List() ([]Replica, error) {
	entries, err := os.ReadDir(s.dir)
	if err != nil {
		return nil, fmt.Errorf("list log replicas: %w", err)
	}
	var list []Replica
	for _, e := range entries {
		if replica, ok := statReplica(filepath.Join(s.dir, e.Name())); ok {
			list = append(list, replica)
		}
	}
	return list, nil
}

// fileName returns JOB-ATTEMPT-EPOCH.INDEX-OWNER, such as 42.1-2-0.913-4f1b….
func fileName(owner fsm.NodeID, ref fsm.AttemptRef) string {
	return fmt.Sprintf("%s-%d-%d.%d-%s", ref.Job, ref.N, ref.Token.Epoch, ref.Token.Index, owner)
}

func statReplica(path string) (Replica, bool) {
	info, err := os.Stat(path)
	if err != nil {
		return Replica{}, false // deleted concurrently
	}
	replica := Replica{Path: path, Bytes: info.Size(), At: info.ModTime()}
	parts := strings.SplitN(filepath.Base(path), "-", 4)
	if len(parts) != 4 || parts[3] == "" {
		return Replica{}, false
	}
	replica.Owner = fsm.NodeID(parts[3])
	epoch, index, found := strings.Cut(parts[2], ".")
	var errs [4]error
	replica.Ref.Job, errs[0] = fsm.ParseJobID(parts[0])
	replica.Ref.N, errs[1] = strconv.Atoi(parts[1])
	replica.Ref.Token.Epoch, errs[2] = strconv.ParseUint(epoch, 10, 64)
	replica.Ref.Token.Index, errs[3] = strconv.ParseUint(index, 10, 64)
	return replica, found && errors.Join(errs[:]...) == nil
}
