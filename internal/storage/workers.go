package storage

// A worker holds no file. It sends each log to one node, which replicates and seals it like one of its own.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/joblog"
)

// ServeFile sends a file to a worker. If necessary, it first fetches the file from its holders.
func (s *Storage) ServeFile(w http.ResponseWriter, r *http.Request, kind fsm.BlobKind, b fsm.Blob) {
	store := s.stores()[kind]
	if _, err := store.Path(r.Context(), b); err != nil {
		peer.WriteError(w, forPeer(err))
		return
	}
	store.serveFile(w, r)
}

// ReceiveArchive stores an archive of a worker on this node and on a second one, and returns it with its holders.
func (s *Storage) ReceiveArchive(ctx context.Context, digest string, body io.Reader) (fsm.Blob, error) {
	counted := &io.LimitedReader{R: body, N: MaxArchiveSize + 1}
	if err := s.receive(ctx, s.Archives, digest, counted); err != nil {
		return fsm.Blob{}, err
	}
	b := fsm.Blob{Digest: digest, Size: MaxArchiveSize + 1 - counted.N, Holders: []fsm.NodeID{s.self()}}
	second, err := s.Archives.Copy(ctx, b)
	if err != nil {
		s.log.Warn("cannot replicate a worker's archive; leaving it to the leader", "digest", digest, "error", err)
	} else if second != "" {
		b.Holders = append(b.Holders, second)
	}
	return b, nil
}

// WorkerLogs holds the logs that workers send to this node, until they are sealed.
type WorkerLogs struct {
	Files   *copies.ReplicaStore
	storage *Storage

	mu   sync.Mutex
	logs map[fsm.AttemptRef]*workerLog
}

type workerLog struct {
	path  string
	holes holeRange

	attemptEnded time.Time // when this node learned of it
	ended        bool      // the replicator is sealing it
	sealedSize   int64     // set with ended
}

// ErrLogEnded is returned when a log needs no more data from its worker.
var ErrLogEnded = errors.New("the log has ended")

// errSealedEarly is returned for new data of a log that was sealed while its worker was cut off. The worker sends the
// whole log again, to another node or after this one has deleted its file. The longer log then replaces the sealed one.
var errSealedEarly = peer.Errorf(http.StatusServiceUnavailable, "a part of the log is being sealed")

// Append adds data to a log, and returns where the worker continues: at the log's size, or at its first hole. It ignores
// data that would leave a gap.
func (l *WorkerLogs) Append(worker fsm.NodeID, ref fsm.AttemptRef, offset int64, data []byte) (int64, error) {
	if l.storage.closed.Load() {
		return 0, errLeaving
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	log := l.logs[ref]
	switch {
	case offset > l.storage.cfg.Logs.Limit+joblog.Slack:
		return 0, ErrLogEnded
	case log == nil || !log.ended:
	case offset+int64(len(data)) > log.sealedSize:
		return 0, errSealedEarly
	default:
		return 0, ErrLogEnded
	}

	size, err := l.Files.Append(worker, ref, offset, data)
	if err != nil {
		return size, err
	}

	if log == nil {
		file, ok := l.Files.Find(ref.Job, ref.N)
		if !ok || file.Ref != ref {
			return 0, ErrLogEnded // a restore has given its number to another attempt
		}
		log = l.watch(file)
	}

	if err := log.holes.fill(log.path, offset, data); err != nil || !log.holes.isEmpty() {
		return log.holes.from, err
	}
	return size, nil
}

// watch starts the replication of a log, unless it has started. The caller holds l.mu.
func (l *WorkerLogs) watch(file copies.Replica) *workerLog {
	if l.logs[file.Ref] == nil {
		l.logs[file.Ref] = &workerLog{path: file.Path, holes: findHoles(file.Path, file.Bytes)}
		l.storage.LogReplicator.Watch(file.Ref, file.Path)
	}
	return l.logs[file.Ref]
}

// Sync makes the first size bytes of a log durable here and on a second node. oneCopy is true if there they are not.
func (l *WorkerLogs) Sync(ctx context.Context, ref fsm.AttemptRef, size int64) (oneCopy bool, err error) {
	l.mu.Lock()
	log := l.logs[ref]
	l.mu.Unlock()
	if log == nil {
		return false, ErrLogEnded
	}
	var remote sync.WaitGroup
	defer remote.Wait()
	remote.Go(func() { oneCopy = l.storage.LogReplicator.Sync(ctx, ref, log.path, size) != nil })
	f, err := os.Open(log.path)
	if err == nil {
		err = errors.Join(f.Sync(), f.Close())
	}
	remote.Wait()
	if err != nil {
		return true, fmt.Errorf("sync a worker's log: %w", err)
	}
	return oneCopy, nil
}

// EndedLogs returns, for those of the attempts that have ended, the size that their log should have, or 0 if that is not
// known. The result has -1 for the others.
type EndedLogs func(ctx context.Context, refs []fsm.AttemptRef) ([]int64, error)

const (
	workerLogInterval = time.Second
	// workerLogWait is how long the rest of an ended attempt's log may take to arrive.
	workerLogWait = 30 * time.Second
)

// Run has the logs of ended attempts sealed, until ctx is done.
func (l *WorkerLogs) Run(ctx context.Context, ended EndedLogs) error {
	ticker := time.NewTicker(workerLogInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		}
		if err := l.sealEnded(ctx, ended); err != nil && ctx.Err() == nil {
			l.storage.log.Debug("cannot seal the logs of workers; retrying", "error", err)
		}
	}
}

func (l *WorkerLogs) sealEnded(ctx context.Context, ended EndedLogs) error {
	files, err := l.open()
	if len(files) == 0 || err != nil {
		return err
	}
	refs := make([]fsm.AttemptRef, len(files))
	for i, f := range files {
		refs[i] = f.Ref
	}
	sizes, err := ended(ctx, refs)
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, f := range files {
		if sizes[i] < 0 {
			continue
		}

		log := l.logs[f.Ref]
		if log.attemptEnded.IsZero() { // after an outage, a worker's result can arrive before the rest of its log
			log.attemptEnded = time.Now()
		}

		complete := sizes[i] > 0 && f.Bytes >= sizes[i]
		if complete || min(time.Since(f.At), time.Since(log.attemptEnded)) > workerLogWait {
			log.ended = true
			log.sealedSize = f.Bytes
			l.storage.LogReplicator.Over(f.Ref, f.Path)
		}
	}
	return nil
}

// open returns the logs that have not ended, including those from before a restart. It forgets the ones that the
// replicator has deleted.
func (l *WorkerLogs) open() (open []copies.Replica, err error) {
	files, err := l.Files.List()
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	exists := make(map[fsm.AttemptRef]bool, len(files))
	for _, f := range files {
		exists[f.Ref] = true
		if !l.watch(f).ended {
			open = append(open, f)
		}
	}
	for ref, log := range l.logs {
		if log.ended && !exists[ref] {
			delete(l.logs, ref)
		}
	}
	return open, nil
}
