package chaos

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// copyDelay is the age at which output is guaranteed to survive the loss of its node.
const copyDelay = 2 * time.Second

// adoptionTime is how long after the loss of a node the replicas of its logs may still be unsealed.
const adoptionTime = 80 * time.Second

// gapNotice is part of the line that narwhal writes to a log that has lost bytes.
const gapNotice = " bytes are missing here: "

// endNotice is part of the line that narwhal adds to a replica whose node was lost before it reported a result.
const endNotice = ", may be missing: "

// fullDiskNotice is part of the line that narwhal adds to a log whose end could not be written.
const fullDiskNotice = " bytes, because the disk of node "

// checkLosses checks a job that errored after node loss. An injected fault must explain each of its lost attempts.
func (c *checker) checkLosses(req *buildRequest, job api.Job) {
	faults := c.faults.during(req.lifetime)
	affected := faults.affected()

	// A node with a read-only disk still votes and serves its files, and workers upload to another node.
	outages := slices.DeleteFunc(slices.Clone(faults), func(i incident) bool { return i.effect == diskReadOnly })
	members := slices.DeleteFunc(outages.affected(), fsm.NodeID.IsWorker)

	for _, a := range job.Attempts {
		switch {
		case a.Cause != fsm.CauseNodeLost:
		case slices.Contains(affected, a.Node):
		case a.Node.IsWorker() && len(members) > 0: // see incident.cutsOff
		case exclusive(req) && len(members) >= 2: // without a quorum, the node stops the job itself
		case fetchesFiles(req, job) && len(members) > 0: // their holders may have been unreachable
		default:
			c.report.addFinding(&c.report.Lost, "job %s was given up, and no fault explains the loss of attempt %d on %s: %s",
				job.ID, a.N, a.Node, a.Reason)
		}
	}
}

// fetchesFiles reports whether a job needs artifacts, a checkpoint or a bundle from other nodes.
func fetchesFiles(req *buildRequest, job api.Job) bool {
	return len(job.Needs) > 0 || req.retryOf != nil || req.pipeline == pushPipeline
}

// checkGivenUpLimit checks the number of builds that errored after node loss. Call it after all builds have been
// counted.
func (c *checker) checkGivenUpLimit() {
	r := c.report
	r.GivenUpLimit = c.faults.givenUpLimit()
	if r.GivenUp > r.GivenUpLimit {
		r.addFinding(&r.Lost, "%d builds were given up; the faults explain at most %d", r.GivenUp, r.GivenUpLimit)
	}
}

// checkLostLog checks the log of an attempt that was lost with its node:
//
//   - The log must be readable. The API returns an error only if the nodes that hold a log are down or have lost
//     their disks, and by now every node is running. A lost disk explains it only if the attempt was too new to have
//     a replica, its node was cut off from its start, or the job says that the log has one copy.
//   - The log must be a prefix of the step's output. A gap is allowed only if the log reports the gap and a fault
//     explains it.
//   - If the step printed all its lines, the log must be complete, unless a fault explains the missing end.
func (c *checker) checkLostLog(ctx context.Context, req *buildRequest, job fsm.JobID, a api.Attempt) error {
	r := c.report
	r.LostAttempts++
	var text strings.Builder
	err := c.readLog(ctx, job, a.N, &text)
	log, exec := scanLog(text.String()), c.executions.get(job, a.N)
	unreplicated := span{exec.started, exec.started}.extended(copyDelay)
	if exec.runs == 0 {
		exec.started, unreplicated = req.lifetime.from, req.lifetime
	}
	// The node reported that it could not write the end of the log. The rest is checked as usual.
	unwritten := a.LogMissingBytes > 0 && strings.Contains(text.String(), fullDiskNotice) &&
		c.faults.hadFault(a.Node, req.lifetime, diskFull)
	if err != nil && !unwritten {
		switch {
		case c.faults.hadFault(a.Node, unreplicated, diskLost), c.lostDiskBeforeReconnecting(a.Node, unreplicated):
			r.Incomplete++
		case c.lossWasAnnounced(a, log):
			r.AnnouncedLogLosses++
		default:
			r.addFinding(&r.Unreadable, "read the log of lost attempt %d of job %s, whose step started at %s: %s\n%+v",
				a.N, job, exec.started.Format(time.StampMilli), err, a)
		}
		return ctx.Err()
	}
	// A log is synced when its attempt ends. A partitioned node learns that the attempt has ended only when it
	// reconnects, which can be after the build has finished on another node.
	unsynced := span{exec.started, req.lifetime.to}.extended(2 * recoveryTime)
	writesLost := c.faults.hadFault(a.Node, unsynced, powerLost, diskFull)
	bothLost := c.lostBothCopies(req, a.Node, exec.started)
	// narwhal writes to the log before the step starts. A fault in that time explains a notice, but no missing line.
	setupLost := c.faults.hadFault(a.Node, span{req.lifetime.from, exec.started}, powerLost, diskFull) ||
		c.lostBothCopies(req, a.Node, req.lifetime.from)
	truncated := !exec.printed.IsZero() && log.next < linesPerJob
	endLost := c.exitedBeforeCopy(a.Node, exec) || strings.Contains(text.String(), endNotice) &&
		c.lostDiskBeforeReconnecting(a.Node, span{exec.printed, exec.printed}.extended(copyDelay))

	var problem string
	switch {
	case log.corrupt:
		problem = "has zero bytes, or lines that are repeated, reordered or unknown"
	case log.gap && !log.notice:
		problem = "has a gap that it does not report"
	case (log.gap || log.lateNotice || log.notice && !setupLost) && !writesLost && !bothLost:
		problem = "has a gap, but its node had neither a power loss nor a full disk"
	case truncated && !writesLost && !endLost:
		problem = "lacks its end, and no fault explains that"
	case truncated || log.gap || log.notice || unwritten:
		r.Incomplete++
	}
	if problem != "" {
		r.addFinding(&r.BrokenLogs, "the log of lost attempt %d of job %s on %s %s: %q", a.N, job, a.Node, problem, text.String())
	}
	return nil
}

// lostBothCopies reports whether a node lost its disk during a build, and another lost power between from and the
// sealing of that node's logs. The replica of a running attempt is not synced, so it can then have holes. A partitioned
// node cannot sync the replica until it reconnects, which can be after the build has finished on another node.
func (c *checker) lostBothCopies(req *buildRequest, node fsm.NodeID, from time.Time) bool {
	losses := c.faults.during(req.lifetime)
	if c.lostDiskBeforeReconnecting(node, span{from, req.lifetime.to}) {
		losses = c.faults // a node ID loses its disk only once
	}
	for _, loss := range losses {
		if loss.effect == diskLost && slices.Contains(loss.nodes, node) {
			unsynced := span{from, loss.from}.extended(adoptionTime)
			return slices.ContainsFunc(c.faults, func(i incident) bool { return i.effect == powerLost && i.overlaps(unsynced) })
		}
	}
	return false
}

// exitedBeforeCopy reports whether narwhal exited on a node before the step's last line was guaranteed to be
// replicated.
func (c *checker) exitedBeforeCopy(node fsm.NodeID, exec execution) bool {
	atRisk := span{exec.started, exec.printed}.extended(copyDelay)
	for _, i := range c.faults { // a paused node reads the output only when it resumes
		if i.effect == paused && slices.Contains(i.nodes, node) && i.overlaps(atRisk) && i.to.Add(copyDelay).After(atRisk.to) {
			atRisk.to = i.to.Add(copyDelay)
		}
	}
	return c.faults.hadFault(node, atRisk, exited, diskLost)
}

// lostDiskBeforeReconnecting reports whether a node was cut off during s, and lost its disk before it was guaranteed to
// have reconnected. What it wrote during s then has no replica.
func (c *checker) lostDiskBeforeReconnecting(node fsm.NodeID, s span) bool {
	return slices.ContainsFunc(c.faults, func(i incident) bool {
		return i.cutsOff(node) && i.overlaps(s) && c.faults.hadFault(node, i.extended(recoveryTime), diskLost)
	})
}

// scannedLog describes a log in terms of the numbered lines that a step prints.
type scannedLog struct {
	next       int  // the last line's number plus one
	gap        bool // a line is missing before the last one
	notice     bool // the log says that bytes are missing
	lateNotice bool // it says so after a line of the step
	corrupt    bool
}

func scanLog(text string) scannedLog {
	log := scannedLog{notice: strings.Contains(text, gapNotice), corrupt: strings.ContainsRune(text, 0)}
	for line := range strings.Lines(text) {
		log.lateNotice = log.lateNotice || log.next > 0 && strings.Contains(line, gapNotice)
		var n int
		if _, err := fmt.Sscanf(line, "line %d\n", &n); err != nil {
			continue // a message from narwhal, or a truncated line
		}
		log.corrupt = log.corrupt || n < log.next || n >= linesPerJob
		log.gap = log.gap || n > log.next
		log.next = n + 1
	}
	return log
}
