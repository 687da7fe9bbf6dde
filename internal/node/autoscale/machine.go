package autoscale

// This file decides when one machine is retired, destroyed and forgotten.

import (
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const (
	// reconnectGrace is how long an unavailable node still counts as capacity. All nodes are unavailable for a few
	// seconds after an election, which must not create machines.
	reconnectGrace = 30 * time.Second
	// replaceAfter is how long an unavailable worker keeps its machine.
	replaceAfter = 2 * time.Minute
	// replacePausedAfter is how long a broken worker keeps its machine, which lets its engine restart.
	replacePausedAfter = 15 * time.Second
	// exitGrace is the time for a spent or drained worker to finish its uploads and exit.
	exitGrace = 30 * time.Second
	// listLag is how long after the end of its create command a machine may be missing from the list.
	listLag = time.Minute

	listInterval    = 30 * time.Second
	confirmInterval = 3 * time.Second // replaces listInterval after a destroy command
	destroyAgain    = time.Minute     // if the destroy command has succeeded, but the machine is still listed
)

// machine is the record of a machine with its token and its worker. Either can be nil.
type machine struct {
	fsm.Machine
	token  *fsm.WorkerToken
	worker *fsm.Node
	needed bool // a queued job is expected to run on it
}

func (m machine) busy() bool { return m.worker != nil && m.worker.Placed > 0 }

func (m machine) idleFor(now time.Time) time.Duration { return now.Sub(m.worker.Worker.IdleSince) }

// takesJobs reports whether a node counts as capacity. A machine that is starting counts until it has failed.
func (r *round) takesJobs(n *fsm.Node) bool {
	grace := reconnectGrace
	if n.Worker != nil && r.obs.starting[n.Name] {
		grace = replaceAfter
	}
	return !n.Drained && !n.Spent() && n.Paused == nil && r.obs.unavailableFor(n.ID, r.now) < grace
}

func (p *poolRound) surveyMachine(m machine) {
	if m.token != nil && p.hasWorked(m) && m.RequestedAt.After(p.status.FailedAt) {
		p.status.Error, p.status.Failures, p.status.FailedAt = "", 0, time.Time{}
	}
	if m.busy() {
		p.status.Demand++
		p.loseDeployments(m)
	}
	if m.token == nil {
		p.retired = append(p.retired, m)
	} else if failure := p.failure(m); failure != "" {
		p.fail(m, failure)
		return
	} else if reason := p.endOfUse(m); reason != "" {
		p.retire(m, reason)
		return
	}
	switch {
	case m.token != nil && (m.worker == nil || p.takesJobs(m.worker)):
		p.usable = append(p.usable, m)
	case m.busy():
		p.finishing++
	default:
		p.leaving++
	}
}

// loseDeployments ends the jobs that would wait for a machine that no longer exists.
func (p *poolRound) loseDeployments(m machine) {
	if !p.isMissing(m) || p.obs.unavailableFor(m.worker.ID, p.now) < reconnectGrace {
		return
	}

	for j := range p.state.Placed(m.worker.ID) {
		if a, _ := j.Current(); j.AwaitsSilentNode() {
			lose := fsm.LoseAttempt{Ref: j.Ref(a), Message: "its pool no longer lists its machine"}
			p.commands = append(p.commands, fsm.Command{LoseAttempt: &lose})
		}
	}
}

// hasWorked reports whether a machine has become the worker that its pool describes.
func (p *poolRound) hasWorked(m machine) bool {
	return m.token.HadJob || m.worker != nil && !p.obs.starting[m.Name] && p.mismatch(m.worker) == ""
}

// failure returns the reason why a machine has not become a worker of its pool, or "". A job can take over its machine,
// so nothing that happens after the first job may count as the pool's failure.
func (p *poolRound) failure(m machine) string {
	switch create := p.creates[m.Name]; {
	case m.token.HadJob:
	case p.staysBroken(m):
		return fmt.Sprintf("machine %s is broken: %s", m.Name, m.worker.Paused.Reason)
	case p.neverAccepts(m):
		return fmt.Sprintf("the worker of machine %s joined, but never accepted jobs; "+
			"check its log, its free disk space and its version", m.Name)
	case m.worker != nil:
		if mismatch := p.mismatch(m.worker); mismatch != "" {
			return fmt.Sprintf("the worker of machine %s differs from the pools file: %s", m.Name, mismatch)
		}
	case m.token.UsedBy != "":
	case create.err != "":
		return create.err
	case !create.ended.IsZero() && p.isMissing(m):
		return fmt.Sprintf("create succeeded, but list does not print machine %s", m.Name)
	case p.now.Sub(m.RequestedAt) >= p.JoinTimeout:
		return fmt.Sprintf("machine %s did not join within %s", m.Name, p.JoinTimeout)
	}
	return ""
}

func (p *poolRound) staysBroken(m machine) bool {
	return m.worker != nil && m.worker.Paused != nil && p.obs.unavailableFor(m.worker.ID, p.now) >= replacePausedAfter
}

// neverAccepts reports whether a machine's worker has joined, but has not become available in time.
func (p *poolRound) neverAccepts(m machine) bool {
	switch {
	case m.token.UsedBy == "" || !p.obs.starting[m.Name]:
		return false
	case m.worker == nil:
		return p.now.Sub(m.RequestedAt) >= p.JoinTimeout
	}
	return !m.worker.Drained && p.obs.unavailableFor(m.worker.ID, p.now) >= replaceAfter
}

// mismatch returns what a worker lacks to run every job for which its machine may have been created, or "".
func (p *poolRound) mismatch(n *fsm.Node) string {
	want := p.expected
	switch {
	case want == nil:
	case n.Executor != want.Executor:
		return "its executor is " + n.Executor
	case !n.Matches(want.Labels):
		return fmt.Sprintf("it is %s/%s; set the labels os and arch", n.Labels["os"], n.Labels["arch"])
	case !fits(want.Capacity, n.Capacity):
		return fmt.Sprintf("it offers only %s", n.Capacity)
	case slices.ContainsFunc(want.Allow, func(entry string) bool { return !slices.Contains(n.Allow, entry) }):
		return "its --allow is incomplete"
	}
	return ""
}

func fits(request, free pipeline.Resources) bool { return (&fsm.Node{Capacity: free}).Fits(request) }

// endOfUse returns the reason why a machine will get no more jobs, or "".
func (p *poolRound) endOfUse(m machine) string {
	const gone = "it does not exist"
	if m.worker == nil {
		switch {
		case !p.obs.starting[m.Name]:
			return "its worker has left"
		case p.isMissing(m): // it has vanished, or its leader failed before creating it
			return gone
		}
		return ""
	}
	switch unavailable := p.obs.unavailableFor(m.worker.ID, p.now); {
	case m.busy():
	case m.worker.Spent() || m.worker.Drained:
		if m.idleFor(p.now) >= exitGrace {
			return "its worker is spent or drained"
		}
	case p.staysBroken(m):
		return "it is broken: " + m.worker.Paused.Reason
	case unavailable >= replaceAfter:
		return "its worker is unavailable"
	case unavailable >= reconnectGrace && p.isMissing(m):
		return gone
	}
	return ""
}

// isMissing reports whether the list lacks a machine, although its create command must have taken effect. An earlier
// leader's command has ended by its timeout.
func (p *poolRound) isMissing(m machine) bool {
	created := m.RequestedAt.Add(p.CommandTimeout)
	if create := p.creates[m.Name]; create.running() {
		return false
	} else if create.count > 0 {
		created = create.ended
	}
	return !p.listed[m.Name] && p.listedAt.Sub(created) >= listLag
}

// fail retires a machine and delays the next. Machines that were requested together count as one failure.
func (p *poolRound) fail(m machine, reason string) {
	p.retire(m, "it has failed")
	p.log(slog.LevelWarn, "a machine did not become a worker", m.Name, reason)
	if p.status.Failures == 0 || m.RequestedAt.After(p.status.FailedAt) {
		p.status.Failures++
		p.status.Error, p.status.FailedAt = reason, p.now.UTC()
	}
}

func (p *poolRound) retire(m machine, reason string) {
	p.leaving++
	p.change(fsm.ChangePool{Pool: p.Name, Retire: m.Name})
	p.log(slog.LevelInfo, "retiring a machine", m.Name, reason)
}

// cleanUp lists the pool's machines, and destroys those that are retired.
func (p *poolRound) cleanUp() {
	interval := listInterval
	slots := p.Parallel - countRunning(p.destroys)
	for _, m := range p.retired {
		switch destroy := p.destroys[m.Name]; {
		case m.busy() || destroy.running() || p.creates[m.Name].running():
		case p.isGone(m):
			p.change(fsm.ChangePool{Pool: p.Name, Forget: m.Name})
		case slots > 0 && p.destroyIsDue(destroy):
			slots--
			p.tasks = append(p.tasks, task{op: opDestroy, pool: p.Pool, machine: m.Name})
		case destroy.count == 1 && destroy.err == "" && p.list.err == "":
			interval = confirmInterval
		}
	}
	if p.list.count == 0 || !p.list.running() && p.now.Sub(p.list.ended) >= interval {
		p.tasks = append(p.tasks, task{op: opList, pool: p.Pool})
	}
	p.status.CleanupError = p.cleanupError()
}

// isGone reports whether a list that started after a machine's destroy command lacks the machine. That command may have
// failed because the machine does not exist.
func (p *poolRound) isGone(m machine) bool {
	destroy := p.destroys[m.Name]
	if destroy.count > 0 && destroy.err == "" {
		return !p.listed[m.Name] && !p.listedAt.Before(destroy.ended)
	}
	return destroy.count > 0 && p.isMissing(m)
}

func (p *poolRound) destroyIsDue(last run) bool {
	delay := retryDelay(last.count)
	if last.err == "" {
		delay = max(delay, destroyAgain)
	}
	return last.count == 0 || p.now.Sub(last.ended) >= delay
}

// adoptUnknown records the listed machines that the state lacks. A create command that finishes late and a restored
// backup leave such machines. A leader that has been replaced cannot record them, and so never destroys its successor's.
func (p *poolRound) adoptUnknown() (count int) {
	unknown := maps.Clone(p.listed)
	for _, m := range p.stored.Machines {
		delete(unknown, m.Name)
	}
	for _, name := range slices.Sorted(maps.Keys(unknown)) {
		p.change(fsm.ChangePool{Pool: p.Name, Add: name})
		p.log(slog.LevelWarn, "retiring a machine", name, "it is listed, but not in the state")
	}
	return len(unknown)
}

func (p *poolRound) cleanupError() string {
	message := p.list.err
	for _, m := range p.retired {
		if p.listed[m.Name] {
			message = cmp.Or(message, p.destroys[m.Name].err)
		}
	}
	for _, m := range p.usable {
		if message == "" && m.worker != nil && p.obs.unavailableFor(m.worker.ID, p.now) == 0 && p.isMissing(m) {
			message = fmt.Sprintf("list does not print machine %s, although its worker is connected", m.Name)
		}
	}
	return message
}
