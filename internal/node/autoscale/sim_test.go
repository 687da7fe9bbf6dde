package autoscale

import (
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

var (
	seeds = flag.Uint64("seeds", 60, "number of seeds that TestSimulation runs")
	first = flag.Uint64("first", 1, "the first seed")
)

// TestSimulation checks that no machine is leaked, created twice or destroyed with a job, whatever fails.
func TestSimulation(t *testing.T) {
	counts := make(map[string]int)
	for seed := *first; seed < *first+*seeds; seed++ {
		if err := simulate(t, seed, "", counts); err != nil {
			t.Fatalf("%v\nrepeat it with: go test ./internal/node/autoscale -run TestSimulation$ -first %d -seeds 1", err, seed)
		}
	}
	t.Log(counts)
	for _, name := range []string{
		"leader failure", "lost proposal", "uncertain proposal", "restore", "leader without pools", "failed create",
		"failed list", "failed destroy", "late create", "machine that never joins", "vanished machine", "partition",
		"rejected retirement", "unknown machine", "broken machine",
	} {
		if *seeds >= 60 && counts[name] == 0 {
			t.Errorf("no run covered %q", name)
		}
	}
}

func TestSimulationFindsPlantedBugs(t *testing.T) {
	for bug, violation := range map[string]string{
		"retire without the check": "busy:", "unknown machines are ignored": "leak:", "prefix is enough": "foreign:",
		"create before the record": "leak:", "failed list is empty": "duplicate:", "no time to reconnect": "duplicate:",
	} {
		var err error
		seed := uint64(0)
		for err == nil && seed < 200 {
			seed++
			err = simulate(t, seed, bug, make(map[string]int))
		}
		if t.Logf("%s: seed %d: %v", bug, seed, err); err == nil || !strings.Contains(err.Error(), violation) {
			t.Errorf("%s: want a violation of the kind %q", bug, violation)
		}
	}
}

// simulate runs 15 minutes with faults. The jobs must then end, and the pool must return to its minimum.
func simulate(t *testing.T, seed uint64, bug string, counts map[string]int) error {
	w := newWorld(t, seed, bug, counts)
	for i := 0; i < 900 && w.err == nil; i++ {
		w.tick()
	}
	if w.faults = false; w.leader != nil {
		w.depose() // it may lack the pool
	}
	for deadline := w.now.Add(6 * time.Hour); w.err == nil && !w.settled(); w.tick() {
		if w.now.After(deadline) && w.state.LiveBuilds() > 0 {
			w.violate("stuck: %d jobs are queued", w.state.QueuedCount())
		} else if w.now.After(deadline) {
			w.violate("leak: %d machines exist, and the state has %+v", len(w.vms), w.state.Pools()[0])
		}
	}
	if err := w.state.Verify(); err != nil {
		w.violate("%v", err)
	}
	return w.err
}

// settled reports whether no work is left, and the cloud and the state have the same, minimal set of machines.
func (w *world) settled() bool {
	creates := func(r *operationRun) bool { return r.op == opCreate }
	if len(w.state.Pools()) == 0 || w.state.LiveBuilds() > 0 || slices.ContainsFunc(w.runs, creates) {
		return false
	}
	p := w.state.Pools()[0]
	isUp := func(m fsm.Machine) bool { return w.connected()[workerOf(m.Name)] }
	return !p.Removed && p.Status.Demand == 0 && len(w.vms) == w.pool.Min && len(p.Machines) == w.pool.Min &&
		!slices.ContainsFunc(p.Machines, func(m fsm.Machine) bool { return !isUp(m) })
}

func (w *world) tokenOf(machine string) *fsm.WorkerToken {
	for token := range w.state.WorkerTokens() {
		if token.Name == machine {
			return token
		}
	}
	return nil
}

func (w *world) checkLaunch(t task) {
	switch {
	case t.op == opCreate && w.created[t.machine]:
		w.violate("duplicate: create runs twice for %s", t.machine)
	case t.op == opCreate && w.tokenOf(t.machine) == nil:
		w.violate("leak: machine %s is created without a record", t.machine)
	case t.op == opDestroy && slices.Contains(foreignMachines, t.machine):
		w.violate("foreign: machine %s is destroyed", t.machine)
	case t.op == opDestroy && w.tokenOf(t.machine) != nil:
		w.violate("busy: machine %s is destroyed while it can get jobs", t.machine)
	}
	w.created[t.machine] = true
}

// checkProposal checks that the leader neither gives up on a sound machine, nor requests more than the jobs need.
func (w *world) checkProposal(commands []fsm.Command) {
	added, retired := 0, make(map[string]bool)
	for _, c := range commands {
		switch change := c.ChangePool; {
		case change == nil:
		case change.Digest != nil:
			added++
		case change.Add != "":
			w.counts["unknown machine"]++
		case change.Retire != "":
			retired[change.Retire] = true
			token, v := w.tokenOf(change.Retire), w.vm(change.Retire)
			sound := v != nil && v.exists() && !v.late && !w.failed[v.name]
			if sound && token.UsedBy == "" && w.now.Before(token.Expires) {
				w.violate("duplicate: machine %s is replaced while it starts", v.name)
			}
		}
	}
	if added == 0 {
		return
	}
	spare := added
	for token := range w.state.WorkerTokens() {
		v := w.vm(token.Name)
		if !token.HadJob && !retired[token.Name] && (token.UsedBy == "" || v != nil && v.reachable(w.now) && !v.broken) {
			spare++
		}
	}
	if limit := max(w.pool.Min, w.machinesForQueue()); spare > limit {
		w.violate("duplicate: %d machines await their first job, but %d would be enough", spare, limit)
	}
}

// machinesForQueue returns the number of empty machines that can run all queued jobs at once.
func (w *world) machinesForQueue() (machines int) {
	if w.pool.Ephemeral {
		return w.state.QueuedCount()
	}
	jobs := make(map[fsm.TrustLevel]int)
	for j := range w.state.Queued() {
		b, _ := w.state.Build(j.ID.Build)
		jobs[w.state.Trust(b)]++
	}
	for _, n := range jobs {
		machines += (n + 1) / 2
	}
	return machines
}

// withBug returns the commands that a scaler with the planted bug would propose.
func (w *world) withBug(commands []fsm.Command) []fsm.Command {
	for i, c := range commands {
		switch change := c.ChangePool; {
		case change == nil:
		case w.bug == "unknown machines are ignored" && change.Add != "" && change.Digest == nil:
			change.Add = ""
		case w.bug == "retire without the check" && change.Retire != "":
			if token := w.tokenOf(change.Retire); token.UsedBy != "" {
				commands[i] = fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Revoke: token.ID()}}
			}
		}
	}
	return commands
}
