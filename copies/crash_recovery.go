package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/filehole"
	"github.com/codepr/narwhal/joblog"
)

// A log is not synced until it ends, because that would cost one fsync per second per log. After a power loss, a log
// can therefore be shorter than its replica, or have holes that read as zeros. The lost data is restored from the
// replica when the log is sealed. The file itself is left unchanged, with a marker next to it that records its size
// after the crash, because the host may crash again and a different replica may become available.

// tornSuffix is the suffix of the crash marker. The marker is a symbolic link whose target holds the data. A short
// link needs no data block, so it can be created on a full disk.
const tornSuffix = ".torn"

// maxConcurrentFetches is the number of nodes queried for a replica at a time. Any node may have it, because the
// preferred peer changes whenever a node joins or leaves.
const maxConcurrentFetches = 8

// fetchTimeout limits the download of one replica.
const fetchTimeout = time.Minute

// gossipWarmUp is the time after startup during which gossip may not know all nodes yet.
const gossipWarmUp = 10 * time.Second

// Torn records that the host crashed while the log at path was being written. Call it before Watch and Over. If
// there are several crashes, the first and the last are recorded.
func (r *Replicator) Torn(path string) {
	err := func() error {
		info, err := os.Stat(path)
		if errors.Is(err, fs.ErrNotExist) { // nothing was written
			return nil
		}
		if err != nil {
			return err
		}
		first, _, err := crashSizes(path)
		if errors.Is(err, fs.ErrNotExist) {
			first, err = info.Size(), nil
		}
		if err != nil {
			return err
		}
		next := path + tornSuffix + ".new"
		if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // left over from a crash
			return err
		}
		if err := os.Symlink(fmt.Sprint(first, info.Size()), next); err != nil {
			return err
		}
		return os.Rename(next, path+tornSuffix)
	}()
	if err != nil {
		r.cfg.Log.Warn("cannot record that a crash interrupted a job log", "path", path, "error", err)
	}
}

// crashSizes returns the size of a log after the first and the last crash.
func crashSizes(path string) (first, last int64, err error) {
	target, err := os.Readlink(path + tornSuffix)
	if err != nil {
		return 0, 0, err
	}
	if _, err := fmt.Sscan(target, &first, &last); err != nil {
		return 0, 0, fmt.Errorf("read %s: %w", path+tornSuffix, err)
	}
	return first, last, nil
}

// loadCrashState reads the size and crash marker of a log written before this node's last start.
func (r *Replicator) loadCrashState(e *entry) error {
	if info, err := os.Stat(e.path); err == nil {
		e.maxSent = info.Size()
	}
	first, last, err := crashSizes(e.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	e.torn = true
	e.firstCrashSize, e.lastCrashSize = min(first, e.maxSent), min(last, e.maxSent) // a later crash may have shortened it
	e.maxSent = e.firstCrashSize
	return err
}

// restore returns the path of the file to seal for an ended log. If data was lost, that is a new file next to the
// log, completed from the replicas. If a node that may have more data does not respond, restore returns an error
// until Config.Orphaned has passed.
func (r *Replicator) restore(ctx context.Context, e *entry) (path string, err error) {
	info, err := os.Stat(e.path)
	if err != nil {
		return "", err
	}
	size := info.Size()
	cut, last := min(e.firstCrashSize, size), min(e.lastCrashSize, size) // it may have been truncated to its limit since
	from, err := filehole.First(e.path, cut)
	if err != nil {
		return "", err
	}
	if e.restoreStarted.IsZero() {
		e.restoreStarted = time.Now()
	}
	replica, err := r.longestReplica(ctx, FetchRequest{Ref: e.ref, From: from})
	if err != nil {
		if ctx.Err() != nil || time.Since(e.restoreStarted) < r.cfg.Orphaned {
			return "", err
		}
		r.cfg.Log.Warn("sealing a job log that may be incomplete; other nodes may have more of it",
			"attempt", e.ref.String(), "error", err)
	}
	if size < e.lastCrashSize { // do not restore data that was truncated on purpose
		replica = replica[:min(int64(len(replica)), size-from)]
	}
	if len(replica) == 0 && from == last {
		return e.path, nil
	}
	log, err := os.ReadFile(e.path)
	if err != nil {
		return "", err
	}
	restored := mergeReplica(log, from, cut, last, replica)
	if bytes.Equal(restored, log) {
		return e.path, nil
	}
	r.cfg.Log.Warn("job log lost lines in a host crash; restoring them from its replica", "attempt", e.ref.String(),
		"bytes", len(log), "then", len(restored))
	return e.path + ".whole", os.WriteFile(e.path+".whole", restored, 0o600)
}

// longestReplica fetches the log from all other nodes, starting at req.From, and returns the longest result.
func (r *Replicator) longestReplica(ctx context.Context, req FetchRequest) (data []byte, err error) {
	if r.cfg.Alone {
		return nil, nil
	}
	ranked := fsm.Rank(fsm.LogKey(req.Ref.Job, req.Ref.N), r.cfg.Peers.Alive())
	if len(ranked) == 0 || time.Since(r.started) < gossipWarmUp {
		return nil, errors.New("the nodes that may have a replica are not known yet")
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrentFetches)
	found, failed := make([][]byte, len(ranked)), make([]error, len(ranked))
	for i, peer := range ranked {
		g.Go(func() error {
			replica, err := r.fetch(ctx, peer, req)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed[i] = fmt.Errorf("fetch replica from node %s: %w", peer, err)
			}
			found[i] = replica
			return nil
		})
	}
	_ = g.Wait() // errors are collected in failed
	for _, replica := range found {
		if len(replica) > len(data) {
			data = replica
		}
	}
	return data, errors.Join(failed...)
}

func (r *Replicator) fetch(ctx context.Context, peer fsm.NodeID, req FetchRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	body, err := r.cfg.Peers.Fetch(ctx, peer, req)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(body, r.cfg.Limit))
	if err = errors.Join(err, body.Close()); err != nil {
		return nil, err
	}
	return data, nil
}

// mergeReplica merges a replica that starts at offset from into log. cut and last are the log's sizes after the
// first and the last crash. Replica data fills the holes, and any excess is inserted at cut, before the output
// written after the crash. Holes that remain, including those between cut and last, are removed and reported in a
// system message.
func mergeReplica(log []byte, from, cut, last int64, replica []byte) []byte {
	if len(replica) <= int(cut-from) || consistent(log[cut:last], replica[cut-from:]) {
		cut = last // replication continued after the first crash
	}
	before, between, since := bytes.Clone(log[from:cut]), log[cut:last], log[last:]
	overlap := min(len(replica), len(before))
	filehole.Fill(before, replica)
	excess := replica[overlap:]
	if bytes.HasPrefix(since, excess) { // written and replicated after the crash
		excess = nil
	}
	text := slices.Concat(before[:overlap], excess, before[overlap:], between)
	kept := slices.DeleteFunc(bytes.Clone(text), func(b byte) bool { return b == 0 })
	holes := len(text) - len(kept)
	restored := slices.Concat(log[:from], kept)
	if len(restored) > 0 && (len(since) > 0 || holes > 0) && restored[len(restored)-1] != '\n' {
		restored = append(restored, '\n')
	}
	if holes > 0 {
		restored = append(restored, joblog.SystemRecord(restored, joblog.HoleNotice(int64(holes)))...)
	}
	return append(restored, since...)
}

// consistent reports whether a and b are equal over their common length, ignoring holes.
func consistent(a, b []byte) bool {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] && a[i] != 0 && b[i] != 0 {
			return false
		}
	}
	return true
}
