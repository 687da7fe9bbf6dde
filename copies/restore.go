package copies

import (
	"bufio"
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
	"github.com/codepr/narwhal/joblog"
)

// A log is not synced before its end: that would cost an fsync a second for each. So a
// machine that loses its power may find a log shorter than its copy is, or with holes, which
// read as zeros. What is lost of it is taken from the copy when the log is sealed. The file
// itself stays as it was found, with a mark beside it that says how much of it is from before:
// the machine may go down again, and another copy come back.

// tornSuffix is that of the mark's name. The mark is a symbolic link to what it says: a short
// one takes no room, and the machine may be back with a full disk.
const tornSuffix = ".torn"

// asked is how many nodes are asked for a copy at a time. Any of them may have it: which one is
// the first choice changes with every node that joins or leaves.
const maxConcurrentFetches = 8

// fetchWithin is how long one of them has to give it back.
const fetchTimeout = time.Minute

// knownAfter is how long after the start of this node gossip may not know all others yet.
const gossipWarmUp = 10 * time.Second

// Torn notes that the machine went down while the log at path was written. It is to be called
// before Watch and Over. Of several times the first and the last count.
func (c *Replicator) Torn(path string) {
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
		if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // a crash has left it
			return err
		}
		if err := os.Symlink(fmt.Sprint(first, info.Size()), next); err != nil {
			return err
		}
		return os.Rename(next, path+tornSuffix)
	}()
	if err != nil {
		c.cfg.Log.Warn("note that a log is torn", "path", path, "error", err)
	}
}

// cuts are what there was of a log when the machine first and last went down.
func crashSizes(path string) (first, last int64, err error) {
	mark, err := os.Readlink(path + tornSuffix)
	if err != nil {
		return 0, 0, err
	}
	if _, err := fmt.Sscan(mark, &first, &last); err != nil {
		return 0, 0, fmt.Errorf("read %s: %w", path+tornSuffix, err)
	}
	return first, last, nil
}

// found notes what there is of a log that earlier starts of this node have written to.
func (c *Replicator) loadCrashState(e *entry) error {
	if info, err := os.Stat(e.path); err == nil {
		e.maxSent = info.Size()
	}
	first, last, err := crashSizes(e.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	e.torn = true
	e.firstCrashSize, e.lastCrashSize = min(first, e.maxSent), min(last, e.maxSent) // it may be torn again
	e.maxSent = e.firstCrashSize
	return err
}

// restore gives the path of what is to be sealed of a log that has ended: where something of it
// is lost, a file beside it with what others have. While a node that may have more does not
// answer, it is an error, for as long as Config.Orphaned.
func (c *Replicator) restore(ctx context.Context, e *entry) (path string, err error) {
	info, err := os.Stat(e.path)
	if err != nil {
		return "", err
	}
	size := info.Size()
	cut, last := min(e.firstCrashSize, size), min(e.lastCrashSize, size) // it may have been cut to its limit since
	from, err := firstHole(e.path, cut)
	if err != nil {
		return "", err
	}
	if e.restoreStarted.IsZero() {
		e.restoreStarted = time.Now()
	}
	replica, err := c.longestReplica(ctx, FetchRequest{Ref: e.ref, From: from})
	if err != nil {
		if ctx.Err() != nil || time.Since(e.restoreStarted) < c.cfg.Orphaned {
			return "", err
		}
		c.cfg.Log.Warn("a log is sealed that others may have more of", "attempt", e.ref.String(), "error", err)
	}
	if size < e.lastCrashSize { // and what was cut away stays so
		replica = replica[:min(int64(len(replica)), size-from)]
	}
	if len(replica) == 0 && from == last {
		return e.path, nil
	}
	log, err := os.ReadFile(e.path)
	if err != nil {
		return "", err
	}
	restored := fill(log, from, cut, last, replica)
	if bytes.Equal(restored, log) {
		return e.path, nil
	}
	c.cfg.Log.Warn("a log has lost some of its lines with a crash of this machine, taking them from its copy", "attempt", e.ref.String(), "bytes", len(log), "then", len(restored))
	return e.path + ".whole", os.WriteFile(e.path+".whole", restored, 0o600)
}

// longest is what the other nodes have of a log from there on.
func (c *Replicator) longestReplica(ctx context.Context, want FetchRequest) (data []byte, err error) {
	if c.cfg.Alone {
		return nil, nil
	}
	ranked := fsm.Rank(fsm.LogKey(want.Ref.Job, want.Ref.N), c.cfg.Peers.Alive())
	if len(ranked) == 0 || time.Since(c.started) < gossipWarmUp {
		return nil, errors.New("the nodes that may have a copy are not known yet")
	}
	var g errgroup.Group
	g.SetLimit(maxConcurrentFetches)
	found, failed := make([][]byte, len(ranked)), make([]error, len(ranked))
	for i, peer := range ranked {
		g.Go(func() error {
			replica, err := c.fetch(ctx, peer, want)
			if err != nil && !errors.Is(err, fs.ErrNotExist) {
				failed[i] = fmt.Errorf("ask node %s for its copy: %w", peer, err)
			}
			found[i] = replica
			return nil
		})
	}
	_ = g.Wait() // each has told of its own
	for _, replica := range found {
		if len(replica) > len(data) {
			data = replica
		}
	}
	return data, errors.Join(failed...)
}

func (c *Replicator) fetch(ctx context.Context, peer fsm.NodeID, want FetchRequest) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchTimeout)
	defer cancel()
	body, err := c.cfg.Peers.Fetch(ctx, peer, want)
	if err != nil {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(body, c.cfg.Limit))
	if err = errors.Join(err, body.Close()); err != nil {
		return nil, err
	}
	return data, nil
}

// firstHole is where the first zero is in the part of a log that was there before, and cut
// where there is none.
func firstHole(path string, cut int64) (at int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }()
	r := bufio.NewReaderSize(io.LimitReader(file, cut), 64<<10)
	for {
		piece, err := r.ReadSlice(0)
		at += int64(len(piece))
		switch {
		case err == nil:
			return at - 1, nil
		case errors.Is(err, io.EOF):
			return at, nil
		case !errors.Is(err, bufio.ErrBufferFull):
			return 0, err
		}
	}
}

// fill puts what others have of a log from an offset on into its holes, and after the cut,
// before what was written since. What is a hole beyond that goes, with a word: also of what was
// written between the cut and the last one.
func fill(log []byte, from, cut, last int64, replica []byte) []byte {
	if len(replica) <= int(cut-from) || consistent(log[cut:last], replica[cut-from:]) {
		cut = last // the copy went on with the log
	}
	before, between, since := bytes.Clone(log[from:cut]), log[cut:last], log[last:]
	both := min(len(replica), len(before))
	for i := range both {
		if before[i] == 0 {
			before[i] = replica[i]
		}
	}
	more := replica[both:]
	if bytes.HasPrefix(since, more) { // it was sent since
		more = nil
	}
	text := slices.Concat(before[:both], more, before[both:], between)
	kept := slices.DeleteFunc(bytes.Clone(text), func(b byte) bool { return b == 0 })
	holes := len(text) - len(kept)
	restored := slices.Concat(log[:from], kept)
	if len(restored) > 0 && (len(since) > 0 || holes > 0) && restored[len(restored)-1] != '\n' {
		restored = append(restored, '\n')
	}
	if holes > 0 {
		restored = append(restored, joblog.After(restored, fmt.Sprintf(
			"%d bytes are missing here: this machine went down before they were on its disk, or on another node", holes))...)
	}
	return append(restored, since...)
}

// agree reports whether two texts can be the same one, of which each has lost something.
func consistent(a, b []byte) bool {
	for i := range min(len(a), len(b)) {
		if a[i] != b[i] && a[i] != 0 && b[i] != 0 {
			return false
		}
	}
	return true
}
