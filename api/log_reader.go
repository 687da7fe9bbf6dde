package api

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/blob"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// errNoLog is returned when no node has the log of an attempt.
var errNoLog = errors.New("log not found")

// errOnlyCopy is returned when a replica was read to its end but the log may have more lines. Replicas are updated
// once a second.
var errOnlyCopy = errors.New("only a replica of the log is available")

// logReader reads job logs from wherever they are stored: this node, another node, or a sealed blob.
type logReader struct {
	*responder
	state   State
	cluster Cluster
	sealed  SealedLogs
	logs    Logs
	peers   *peerClient

	retention   string
	logsOfEpoch func(epoch uint64) Logs // may be nil
}

// local returns this node's logs of an epoch.
func (lr *logReader) local(epoch uint64) Logs {
	if lr.logsOfEpoch == nil {
		return lr.logs
	}
	return lr.logsOfEpoch(epoch)
}

// lines yields the log of an attempt from offset on. It reads the sealed blob, the live log on the attempt's node,
// or a replica. If follow is true, it waits for more lines until ctx is done or the attempt ends on its node. The
// final error, if any, is errNoLog, errOnlyCopy, a Problem that names the unreachable node, or the error of ctx. If
// follow is false, errOnlyCopy is an *incompleteLog.
func (lr *logReader) lines(ctx context.Context, job fsm.JobID, a fsm.Attempt, offset int64, follow bool) iter.Seq2[joblog.Line, error] {
	job, a = logOrigin(ctx, lr.state.State(), job, a)
	written := lr.writtenLines(ctx, job, a, offset, follow)
	if a.LogUnwritten == 0 {
		return written
	}
	return func(yield func(joblog.Line, error) bool) {
		for line, err := range written {
			if errors.Is(err, errNoLog) && logSize(a) == 0 {
				break
			}
			if incomplete, ok := errors.AsType[*incompleteLog](err); ok { // its count omits the unwritten bytes
				incomplete.problem.Detail += "; in addition, " + lr.logUnwritten(job, a).Error()
			}
			if !yield(line, err) || err != nil {
				return
			}
		}
		yield(joblog.Line{}, lr.logUnwritten(job, a))
	}
}

// writtenLines is like lines, for the part of the log that the attempt's node could write.
func (lr *logReader) writtenLines(
	ctx context.Context, job fsm.JobID, a fsm.Attempt, offset int64, follow bool,
) iter.Seq2[joblog.Line, error] {
	return func(yield func(joblog.Line, error) bool) {
		finalErr, ownerRead := errNoLog, false
		for _, from := range lr.sources(job, a) {
			isOwner := from.node == a.Node
			if !follow && isOwner && errors.Is(finalErr, errOnlyCopy) {
				break // the attempt's node comes last only if it is offline; do not wait for it
			}
			ref := logRef{job, a.N, offset, follow && isOwner, max(1, a.Token.Epoch)}
			var err error
			for line, readErr := range lr.read(ctx, from, ref) {
				if err = readErr; err != nil {
					break
				}
				line, offset = from.markHole(a, line, offset), line.Offset
				if !yield(line, nil) {
					return
				}
			}
			switch {
			case err != nil:
			case from.sealed != nil && a.LogMissing > 0:
				yield(joblog.Line{}, lr.logDamaged(job, a, a.LogMissing))
				return
			case from.sealed != nil && a.LogEndUnknown:
				yield(joblog.Line{}, lr.logEndUnknown(job, a))
				return
			case from.sealed != nil, isOwner && (follow || logSize(a) == 0):
				return
			case !follow && logSize(a) > 0 && offset >= logSize(a) && (isOwner || !a.LogEndUnknown):
				return
			default:
				err, ownerRead = errOnlyCopy, ownerRead || isOwner
			}
			finalErr = preferredError(finalErr, err)
			if ctx.Err() != nil {
				if errors.Is(finalErr, errNoLog) { // a source that has not responded may have the log
					finalErr = ctx.Err()
				}
				break
			}
		}
		if !follow {
			finalErr = lr.explainEnd(job, a, logSize(a)-offset, ownerRead, finalErr)
		}
		if finalErr != nil {
			yield(joblog.Line{}, finalErr)
		}
	}
}

// explainEnd returns the final error of a read for which no source was conclusive, or nil if the log is complete. err is
// the best error of the sources, and unread is the number of bytes that the log is known to have beyond those read.
func (lr *logReader) explainEnd(job fsm.JobID, a fsm.Attempt, unread int64, ownerRead bool, err error) error {
	lostWithoutReplica := errors.Is(err, errNoLog) && !a.StartedAt.IsZero() && lr.isGone(a.Node)
	// If the node never reported a start and no replica exists, it probably wrote no log to wait for.
	p, failed := errors.AsType[*Problem](err)
	lostBeforeStart := failed && p.Code == CodeNodeUnreachable && a.StartedAt.IsZero() && a.Cause == fsm.CauseNodeLost
	switch {
	case endUnknown(a) && unread <= 0 && (errors.Is(err, errOnlyCopy) || lostWithoutReplica || lostBeforeStart):
		return lr.logEndUnknown(job, a)
	case !errors.Is(err, errOnlyCopy):
		return err
	case unread <= 0:
		return nil
	case ownerRead && a.LogUnwritten > 0:
		return nil // the full disk cut the last record short, and lines reports the full disk
	case ownerRead:
		return lr.logDamaged(job, a, unread)
	}
	return lr.logEndUnavailable(job, a, unread)
}

// logOrigin returns the job and attempt under which a log was written. For a reused job, they belong to the build
// that ran it; if that build was pruned, a is returned unchanged.
func logOrigin(ctx context.Context, s *fsm.State, job fsm.JobID, a fsm.Attempt) (fsm.JobID, fsm.Attempt) {
	j, ok := withArchived(ctx, s, job.Build).Job(job)
	if !ok || j.TakenFrom == nil {
		return job, a
	}
	if original, exists := withArchived(ctx, s, j.TakenFrom.Build).Job(*j.TakenFrom); exists {
		a = original.Attempts[a.N-1]
	}
	return *j.TakenFrom, a
}

// preferredError returns the more informative of an earlier error a and a later error b. A later errNoLog never
// replaces an earlier error, because it is conclusive only if every source responded. An earlier errOnlyCopy is
// always kept.
func preferredError(a, b error) error {
	if a != nil && errors.Is(b, errNoLog) || errors.Is(a, errOnlyCopy) {
		return a
	}
	return b
}

// logSource is a place that may have a log: a sealed blob or a node.
type logSource struct {
	sealed *fsm.Blob
	node   fsm.NodeID
}

// sources returns the places that may have a log, best first. It includes every live node, because any of them may
// have the newest replica. The attempt's node comes last if gossip reports it as down, and is omitted if it was also
// removed from the cluster. A worker is asked only while the attempt runs, because a node then has the whole log.
func (lr *logReader) sources(job fsm.JobID, a fsm.Attempt) []logSource {
	var list []logSource
	if a.Log != nil {
		list = append(list, logSource{sealed: a.Log})
	}
	var others []fsm.NodeID
	offline := !a.Node.IsWorker() || a.Status.Terminal()
	for _, m := range lr.cluster.Members() {
		switch {
		case !m.Alive:
		case m.ID == a.Node:
			offline = false
		default:
			others = append(others, m.ID)
		}
	}
	if !offline {
		list = append(list, logSource{node: a.Node})
	}
	for _, id := range fsm.Rank(fsm.LogKey(job, a.N), others) {
		list = append(list, logSource{node: id})
	}
	if offline && !lr.isGone(a.Node) {
		list = append(list, logSource{node: a.Node})
	}
	return list
}

// isGone reports whether a node will not supply the log of an ended attempt.
func (lr *logReader) isGone(node fsm.NodeID) bool {
	return node.IsWorker() || lr.state.State().NodeRemoved(node)
}

func (lr *logReader) read(ctx context.Context, from logSource, ref logRef) iter.Seq2[joblog.Line, error] {
	switch {
	case from.sealed != nil:
		return lr.sealedLines(ctx, *from.sealed, ref.offset)
	case from.node == lr.cluster.Self():
		return lr.localLines(ctx, ref)
	default:
		return lr.remoteLines(ctx, from.node, ref)
	}
}

func (lr *logReader) sealedLines(ctx context.Context, b fsm.Blob, offset int64) iter.Seq2[joblog.Line, error] {
	return func(yield func(joblog.Line, error) bool) {
		reader, err := lr.sealed.Read(ctx, b, offset)
		if err != nil {
			lr.log.Debug("reading sealed log failed", "digest", b.Digest, "error", err)
			switch {
			case errors.Is(err, ErrBucket):
				err = lr.asProblem(err)
			case errors.Is(err, blob.ErrUnreachable): // also if this node's disk is full
				err = problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
					"cannot copy the log from its nodes: try again later, or use another node (%s)", err)
			default:
				err = fmt.Errorf("%w: %w", errNoLog, err)
			}
			yield(joblog.Line{}, err)
			return
		}
		yieldAll(ctx, reader, yield)
	}
}

// yieldAll yields the remaining lines of reader and closes it.
func yieldAll(ctx context.Context, reader *joblog.Reader, yield func(joblog.Line, error) bool) {
	defer func() { _ = reader.Close() }()
	for ctx.Err() == nil {
		line, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return
		}
		if !yield(line, err) || err != nil {
			return
		}
	}
	yield(joblog.Line{}, ctx.Err())
}

// logRef is a position in the log of an attempt, and whether to wait for more lines.
type logRef struct {
	job     fsm.JobID
	attempt int
	offset  int64
	follow  bool
	epoch   uint64 // of the attempt; 0 if an older node did not send it
}

func (lr *logReader) localLines(ctx context.Context, ref logRef) iter.Seq2[joblog.Line, error] {
	return func(yield func(joblog.Line, error) bool) {
		if ref.follow {
			seq, err := lr.local(ref.epoch).Follow(ctx, ref.job, ref.attempt, ref.offset)
			if err != nil {
				yield(joblog.Line{}, fmt.Errorf("%w: %w", errNoLog, err))
				return
			}
			seq(yield)
			return
		}
		reader, err := lr.local(ref.epoch).Open(ref.job, ref.attempt, ref.offset)
		if err != nil {
			yield(joblog.Line{}, fmt.Errorf("%w: %w", errNoLog, err))
			return
		}
		yieldAll(ctx, reader, yield)
	}
}

func (lr *logReader) remoteLines(ctx context.Context, node fsm.NodeID, ref logRef) iter.Seq2[joblog.Line, error] {
	return func(yield func(joblog.Line, error) bool) {
		if err := lr.fetchLines(ctx, node, ref, yield); err != nil {
			if ctx.Err() != nil {
				err = ctx.Err()
			}
			yield(joblog.Line{}, err)
		}
	}
}

func (lr *logReader) fetchLines(ctx context.Context, node fsm.NodeID, ref logRef, yield func(joblog.Line, error) bool) error {
	q := url.Values{"offset": {strconv.FormatInt(ref.offset, 10)}, "follow": {strconv.FormatBool(ref.follow)}}
	q.Set("epoch", strconv.FormatUint(ref.epoch, 10))
	target := fmt.Sprintf("http://%s%s/logs/%s/%d?%s", node, nodePrefix, ref.job, ref.attempt, q.Encode())
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return fmt.Errorf("read log from node %s: %w", node, err)
	}
	unreachable := problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
		"the log is on node %s, which is unreachable: try again when the node is back", lr.peers.nodeName(node))
	resp, err := lr.peers.roundTrip(node, req)
	if err != nil {
		lr.log.Debug("reading log from peer failed", "node", node, "error", err)
		return unreachable
	}
	defer func() { _ = resp.Body.Close() }()
	switch resp.StatusCode {
	case http.StatusOK:
	case http.StatusNotFound:
		return fmt.Errorf("%w on node %s", errNoLog, lr.peers.nodeName(node))
	default:
		return unreachable
	}
	scan := bufio.NewScanner(resp.Body)
	scan.Buffer(nil, maxLogLine)
	for scan.Scan() {
		if len(scan.Bytes()) == 0 {
			continue // keep-alive
		}
		var line joblog.Line
		if err := json.Unmarshal(scan.Bytes(), &line); err != nil {
			if scan.Err() != nil {
				return unreachable // the connection broke in the middle of a line
			}
			return fmt.Errorf("read log from node %s: %w", node, err)
		}
		if !yield(line, nil) {
			return nil
		}
	}
	if scan.Err() != nil {
		return unreachable
	}
	return nil
}

// maxLogLine is large enough for a log line in JSON, where escapes can make the text six times as long.
const maxLogLine = 8 * joblog.MaxLine

// logNotFound returns the Problem for a finished attempt whose log no node has.
func (lr *logReader) logNotFound(job fsm.JobID, a fsm.Attempt) *Problem {
	return problem(http.StatusNotFound, CodeNotFound,
		"the log of job %s, attempt %d, which ran on node %s, no longer exists on any node%s",
		job, a.N, lr.peers.hostName(a), lr.retention)
}
