package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/joblog"
)

const (
	logInterval = time.Second
	// syncTimeout is how long a result waits for its log to reach two nodes.
	syncTimeout = 20 * time.Second
	// chunkTimeout is how long a node may take for a chunk, before another one gets the log. Each failure in a row adds as
	// much, in case the network is slow. The last chunk also waits for a second node.
	chunkTimeout     = 3 * time.Second
	lastChunkTimeout = 8 * time.Second
)

// AppendLog sends a part of a log to a node.
func (c *Client) AppendLog(ctx context.Context, node fsm.NodeID, chunk tunnel.LogChunk) (tunnel.LogPosition, error) {
	return tunnel.LogCall.On(ctx, c.peers, node, chunk)
}

// logSender implements runner.LogReplicator. It sends each log to one node, and to another if that one fails.
type logSender struct {
	c     *Client
	limit int64           // of one log, in bytes
	ctx   context.Context // ends the senders

	mu   sync.Mutex
	logs map[fsm.AttemptRef]*sentLog
	wg   sync.WaitGroup
}

type sentLog struct {
	ref   fsm.AttemptRef
	path  string
	ended chan struct{} // closed when the log gets no more writes
	once  sync.Once

	sending  chan struct{} // a semaphore for the remaining fields
	at       tunnel.LogPosition
	synced   int64 // the size at the last chunk with Last; -1 before it
	failures int   // in a row
}

// Torn implements runner.LogReplicator. After a crash of the host, the node's copy is the better one, and is never shortened.
func (*logSender) Torn(string) {}

// Watch implements runner.LogReplicator.
func (s *logSender) Watch(ref fsm.AttemptRef, path string) { s.watch(ref, path) }

// Over implements runner.LogReplicator.
func (s *logSender) Over(ref fsm.AttemptRef, path string) {
	log := s.watch(ref, path)
	log.once.Do(func() { close(log.ended) })
}

func (s *logSender) watch(ref fsm.AttemptRef, path string) *sentLog {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.logs[ref] == nil {
		log := &sentLog{
			ref: ref, path: path, ended: make(chan struct{}), sending: make(chan struct{}, 1),
			at: tunnel.LogPosition{Node: tunnel.AnyNode}, synced: -1,
		}
		s.logs[ref] = log
		s.wg.Go(func() { s.run(log) })
	}
	return s.logs[ref]
}

// run sends a log until it has ended, and then deletes it.
func (s *logSender) run(log *sentLog) {
	ticker := time.NewTicker(logInterval)
	defer ticker.Stop()
	for ended := false; !ended; {
		select {
		case <-ticker.C:
			if _, err := s.send(s.ctx, log, false); err != nil {
				s.c.cfg.Log.Debug("cannot send a job's log; retrying", "attempt", log.ref.String(), "error", err)
			}
		case <-log.ended:
			ended = true
		case <-s.ctx.Done():
			return
		}
	}
	if _, err := s.finish(s.ctx, log); err != nil && !hasStatus(err, http.StatusForbidden) {
		return // the next start sends it
	}
	_ = os.Remove(log.path) // otherwise the runner's retention deletes it
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.logs, log.ref)
}

// Sync returns when a log is durable on two nodes. The runner calls it before it reports a result.
func (s *logSender) Sync(ctx context.Context, ref fsm.AttemptRef, path string, _ int64) error {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	oneCopy, err := s.finish(ctx, s.watch(ref, path))
	if err == nil && oneCopy {
		err = errors.New("the node that has the log reaches no other node")
	}
	return err
}

// finish retries until a node has the whole log, the cluster rejects it, or ctx is done.
func (s *logSender) finish(ctx context.Context, log *sentLog) (oneCopy bool, err error) {
	delays := backoff.Exponential{First: firstDelay, Max: maxDelay}
	for {
		oneCopy, err = s.send(ctx, log, true)
		if err == nil || hasStatus(err, http.StatusForbidden) || !backoff.Sleep(ctx, delays.Next()) {
			return oneCopy, err
		}
	}
}

// send sends what the node lacks. If last is true, the node also syncs the log.
func (s *logSender) send(ctx context.Context, log *sentLog, last bool) (oneCopy bool, err error) {
	select {
	case log.sending <- struct{}{}:
		defer func() { <-log.sending }()
	case <-ctx.Done():
		return true, ctx.Err()
	}
	for {
		chunk, size, err := s.nextChunk(log)
		if err != nil || log.at.Size >= size && (!last || log.synced >= size || size == 0) {
			return log.at.OneCopy, err
		}
		chunk.Last = last && chunk.Offset+int64(len(chunk.Data)) >= size
		if err := s.sendChunk(ctx, log, chunk); err != nil {
			return true, err
		}
		if chunk.Last && log.at.Size >= size {
			log.synced = size
		}
	}
}

func (s *logSender) sendChunk(ctx context.Context, log *sentLog, chunk tunnel.LogChunk) error {
	timeout := time.Duration(1+log.failures) * chunkTimeout
	if chunk.Last {
		timeout = max(timeout, lastChunkTimeout)
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	at, err := s.c.AppendLog(ctx, log.at.Node, chunk)
	if err == nil {
		log.at, log.failures = at, 0
		return nil
	}
	if !hasStatus(err, http.StatusForbidden) {
		s.c.preferNext()
	}
	log.at.Node, log.synced = tunnel.AnyNode, -1 // its response says where to continue
	log.failures++
	return err
}

// nextChunk returns the data after the node's copy, and the log's size.
func (s *logSender) nextChunk(log *sentLog) (chunk tunnel.LogChunk, size int64, err error) {
	f, err := os.Open(log.path)
	if errors.Is(err, fs.ErrNotExist) { // the attempt has not started, or its log was sent before a restart
		return chunk, 0, nil
	}
	if err != nil {
		return chunk, 0, err
	}
	defer func() { _ = f.Close() }() // opened read-only
	if size, err = f.Seek(0, io.SeekEnd); err != nil {
		return chunk, 0, err
	}
	size = min(size, s.limit+joblog.Slack)
	chunk = tunnel.LogChunk{Ref: log.ref, Offset: min(log.at.Size, size)}
	chunk.Data = make([]byte, min(size-chunk.Offset, tunnel.MaxLogChunk))
	if _, err := f.ReadAt(chunk.Data, chunk.Offset); err != nil {
		return chunk, 0, fmt.Errorf("read the log: %w", err)
	}
	return chunk, size, nil
}

// wait returns when all logs are sent, or ctx is done. Logs of jobs that keep running never are.
func (s *logSender) wait(ctx context.Context) {
	for s.hasEnded() && backoff.Sleep(ctx, 20*time.Millisecond) {
	}
}

func (s *logSender) hasEnded() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, log := range s.logs {
		select {
		case <-log.ended:
			return true
		default:
		}
	}
	return false
}
