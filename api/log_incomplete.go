package api

import (
	"net/http"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// logSize returns the length of an attempt's whole log, or 0 if it is not known.
func logSize(a fsm.Attempt) int64 { return a.LogBytes + a.LogMissing }

// incompleteLog is the error for a log that lacks bytes, or may. It is an errOnlyCopy.
type incompleteLog struct {
	problem   *Problem
	temporary bool // the rest may become available soon
	uncertain bool // the log may be complete
}

func (e *incompleteLog) Error() string { return e.problem.Detail }

func (e *incompleteLog) Unwrap() error { return errOnlyCopy }

// logDamaged returns the error for a log of which the best copy lacks n bytes.
func (lr *logReader) logDamaged(job fsm.JobID, a fsm.Attempt, n int64) *incompleteLog {
	return &incompleteLog{problem: problem(http.StatusNotFound, CodeNotFound,
		"the log of job %s, attempt %d, lacks %d bytes, which were lost in a failure of node %s or of the node with the replica",
		job, a.N, n, lr.peers.hostName(a))}
}

// logUnwritten returns the error for a log that its node could not write completely.
func (lr *logReader) logUnwritten(job fsm.JobID, a fsm.Attempt) *incompleteLog {
	return &incompleteLog{problem: problem(http.StatusNotFound, CodeNotFound,
		"the log of job %s, attempt %d, lacks %d bytes, because the disk of node %s was full",
		job, a.N, a.LogUnwritten, lr.peers.hostName(a))}
}

// logEndUnavailable returns the error for a log whose last n bytes exist only on the attempt's node.
func (lr *logReader) logEndUnavailable(job fsm.JobID, a fsm.Attempt, n int64) *incompleteLog {
	if lr.state.State().NodeRemoved(a.Node) {
		return &incompleteLog{temporary: true, problem: problem(http.StatusNotFound, CodeNotFound,
			"the last %d bytes of the log of job %s, attempt %d, were only on node %s, which was removed from the cluster",
			n, job, a.N, lr.peers.hostName(a))}
	}
	return &incompleteLog{temporary: true, problem: problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
		"the last %d bytes of the log of job %s, attempt %d, are only on node %s, which is unreachable: try again when it is back",
		n, job, a.N, lr.peers.hostName(a))}
}

// endUnknown reports whether an attempt ended without a result from its node. Only that node then knows where the log
// ends.
func endUnknown(a fsm.Attempt) bool {
	unreported := a.Status.Terminal() && a.Status != fsm.Passed && logSize(a) == 0
	return a.LogEndUnknown || unreported && a.Log == nil
}

// logEndUnknown returns the error for the log of such an attempt, if it was not read from the attempt's node.
func (lr *logReader) logEndUnknown(job fsm.JobID, a fsm.Attempt) *incompleteLog {
	return &incompleteLog{uncertain: true, problem: problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
		"the end of the log of job %s, attempt %d, may be missing: node %s was lost before it reported a result",
		job, a.N, lr.peers.hostName(a))}
}

// markHole returns a line that was read from s at offset start, or a notice if the line has a hole. A job can print
// zeros, so in a valid record they count as a hole only if the file may have been through a power loss and has not
// been checked since. Sealing checks it.
func (s logSource) markHole(a fsm.Attempt, line joblog.Line, start int64) joblog.Line {
	unchecked := s.sealed == nil && (s.node != a.Node || a.Cause == fsm.CauseNodeLost)
	if !unchecked && !line.Time.IsZero() || strings.IndexByte(line.Text, 0) < 0 {
		return line
	}
	return joblog.Line{Time: line.Time, Step: joblog.Narwhal, Text: joblog.HoleNotice(line.Offset - start), Offset: line.Offset}
}
