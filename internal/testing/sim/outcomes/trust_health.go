package outcomes

// This file has the bad pipelines and the outages of the trust model. No host is ever broken, so none may be paused.

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
)

const (
	doAddHost = "add-host" // another node joins, which can run the same jobs as the first
	doOutage  = "outage"   // the outage with the name Change begins on all hosts; without a name, it ends
	doWait    = "wait"     // the jobs that have failed to start get their next turn
)

// startFault describes how a runner reports a failure that is not its host's.
type startFault struct {
	cause     fsm.Cause
	plan, run failedstart.Kind // empty if that kind of job starts
	cached    bool             // the first node has the image, and needs no registry
}

var outages = map[string]startFault{
	"git is down":          {cause: fsm.CauseCheckout, plan: failedstart.Origin, run: failedstart.Remote},
	"git refuses":          {cause: fsm.CauseCheckout, plan: failedstart.Unknown, run: failedstart.Unknown},
	"the forge is down":    {cause: fsm.CauseCheckout, plan: failedstart.Remote},
	"Vault is down":        {cause: fsm.CauseConfig, run: failedstart.Remote},
	"the registry is down": {cause: fsm.CauseImagePull, run: failedstart.Remote},
	"the registry is down, with a cached image": {cause: fsm.CauseImagePull, run: failedstart.Remote, cached: true},
}

// badJobs has the jobs that stand for a wrong default in their pipeline, which keeps all its jobs from starting.
var badJobs = map[string]startFault{
	"bad-user":      {cause: fsm.CauseEngine, run: failedstart.Unknown},
	"bad-submodule": {cause: fsm.CauseCheckout, run: failedstart.Unknown},
	"bad-registry":  {cause: fsm.CauseImagePull, run: failedstart.Remote},
	"bad-image":     {cause: fsm.CauseImagePull, run: failedstart.Unknown, cached: true},
}

var (
	outageNames = slices.Sorted(maps.Keys(outages))
	badJobNames = slices.Sorted(maps.Keys(badJobs))
)

// addStartFaults replaces the actions with builds on two or three hosts, which have a bad job or meet outages.
func (g *generator) addStartFaults(s *trustScenario) {
	add := func(times int, dos ...string) {
		for _, do := range slices.Repeat(dos, times) {
			s.Events = append(s.Events, action{Do: do, Name: owner})
		}
	}
	push := func(wants ...string) {
		name := pick(g, pusher, developer, repoAdmin, otherAdmin)
		s.Events = append(s.Events, action{Do: pick(g, doPush, doTag), Name: name, Wants: wants})
	}

	s.Events = nil
	add(1+g.IntN(2), doAddHost)

	if g.chance(0.4) {
		job := pick(g, badJobNames...)
		for range 3 {
			push(job)
			add(1+g.IntN(3), doRun, doWait)
		}
		return
	}

	outage := action{Do: doOutage, Name: owner, Change: pick(g, outageNames...)}
	for i := range 1 + g.IntN(3) {
		s.Events = append(s.Events, outage)
		for range 1 + g.IntN(4) {
			push()
			add(g.IntN(2), doWait)
		}
		if i == 2 { // three outages that only one host has met look exactly like a broken host
			add(1, doWait)
		}
		add(1, doOutage, doWait, doRun)
	}
}

func (w *world) addHost() {
	w.addedHosts++
	id := fsm.NodeID(fmt.Sprint("host-", w.addedHosts))
	w.addLabeledNode(id, nodeID)
}

func (w *world) wait() { w.now = w.now.Add(failedstart.RetryInterval + time.Second) }

// failStarts is a value of cluster.failStart.
func (w *world) failStarts(_ *cluster, a *attempt) bool {
	for _, name := range badJobNames {
		if strings.Contains(w.sources[a.work.Commit.SHA].files["narwhal.yml"], name) && w.applyFault(a, name, badJobs) {
			return true
		}
	}
	return w.applyFault(a, w.outage, outages) || w.failStartOfFork(a)
}

// applyFault ends an attempt if the named fault exists and affects it, and reports whether it has.
func (w *world) applyFault(a *attempt, name string, faults map[string]startFault) bool {
	j, _ := w.state.Job(a.ref.Job)
	current, _ := j.Current()

	f := faults[name]
	kind := f.run
	if j.Kind == fsm.KindPlan {
		kind = f.plan
	}
	if kind == "" || f.cached && current.Node == nodeID {
		return false
	}

	w.seen[name] = true
	w.logf("attempt %s does not start on %s: %s", a.ref, current.Node, name)
	w.report(a, fsm.Outcome{Status: fsm.Errored, Cause: f.cause, FailedStart: kind})
	return true
}

// checkHealth checks that no node is paused. A compromised worker can pause itself.
func (w *world) checkHealth() {
	for n := range w.state.Nodes() {
		if n.Paused != nil && !n.ID.IsWorker() {
			t := target{name: fmt.Sprintf("the health of %s (%s)", n.ID, n.Paused.Reason), level: levelProtected}
			w.reach(t, mark{by: stranger, via: viaFault})
		}
	}
}
