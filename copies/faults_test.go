package copies

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

var (
	seeds = flag.Int("seeds", 50, "how many seeds TestRandomFaults runs")
	seed  = flag.Uint64("seed", 0, "run only this seed")
)

// TestRandomFaults writes logs while nodes are killed, lose power or stop responding, and while there is no leader.
// A failure prints its seed.
func TestRandomFaults(t *testing.T) {
	needs.Time(t)
	first, last := uint64(1), uint64(*seeds)
	if *seed != 0 {
		first, last = *seed, *seed
	}
	for s := first; s <= last && !t.Failed(); s++ {
		withCluster(t, func(cluster *testCluster) {
			sim := &simulation{testCluster: cluster, rng: rand.New(rand.NewPCG(s, 0x6c6f6773))}
			sim.run()
			if t.Failed() {
				t.Logf("to reproduce: go test ./copies -run TestRandomFaults -seed %d", s)
			}
		})
	}
}

// simulation is one run: the logs being written and the faults injected.
type simulation struct {
	*testCluster
	rng        *rand.Rand
	ids        []fsm.NodeID
	logs       []*numberedLog
	faultUntil time.Time // replication may be impossible until then
}

// numberedLog is a log of numbered lines.
type numberedLog struct {
	*attempt
	node         *testNode
	ended        bool // the job has ended
	printedAt    []time.Time
	safeLines    int // lines before this one must survive a power loss
	linesAtCrash int // number of lines at the last power loss
}

func (sim *simulation) run() {
	for i := range 3 + sim.rng.IntN(5) {
		id := fsm.NodeID(fmt.Sprintf("n%d", i+1))
		sim.ids = append(sim.ids, id)
		sim.add(id)
	}
	advance(gossipWarmUp)
	for i := range 6 {
		n := sim.randomNode()
		sim.logs = append(sim.logs, &numberedLog{attempt: n.startAttempt(fsm.BuildID(i + 1)), node: n})
	}
	for range 120 {
		sim.write()
		if sim.rng.IntN(8) == 0 {
			sim.fault()
		}
		advance(time.Duration(sim.rng.IntN(1000)) * time.Millisecond)
	}
	sim.healAll()
	for _, a := range sim.logs {
		sim.finish(a)
	}
	advance(5 * time.Minute)
	for _, a := range sim.logs {
		sim.check(a)
	}
}

func (sim *simulation) randomNode() *testNode { return sim.nodes[sim.ids[sim.rng.IntN(len(sim.ids))]] }

// write makes the jobs print. Jobs keep printing while their node's narwhal process is down.
func (sim *simulation) write() {
	for _, a := range sim.logs {
		if !a.ended && sim.rng.IntN(2) == 0 {
			a.w.Printf("line %04d.", len(a.printedAt))
			a.printedAt = append(a.printedAt, time.Now())
		}
	}
}

func (sim *simulation) fault() {
	n, noOtherFault := sim.randomNode(), time.Now().After(sim.faultUntil)
	duration := time.Duration(sim.rng.IntN(90_000)) * time.Millisecond
	sim.faultUntil = time.Now().Add(duration + 15*time.Second)
	for _, a := range sim.logs {
		if _, sealed := sim.registered(a.ref); !sealed && a.linesAtCrash > 0 { // two overlapping host failures may lose anything
			a.safeLines = 0
		}
	}
	switch sim.rng.IntN(5) {
	case 0:
		sim.kill(n)
	case 1:
		sim.powerOff(n, noOtherFault)
	case 2:
		n.setResponding(false)
		time.AfterFunc(duration, func() { n.setResponding(true) })
	case 3:
		sim.setLeaderless(true)
		time.AfterFunc(duration, func() { sim.setLeaderless(false) })
	case 4:
		if !n.down {
			return
		}
		sim.restart(n)
	}
}

func (sim *simulation) setLeaderless(noLeader bool) {
	sim.mu.Lock()
	defer sim.mu.Unlock()
	sim.noLeader = noLeader
}

func (sim *simulation) kill(n *testNode) {
	if !n.down {
		n.kill()
	}
}

// powerOff ends the node's jobs and destroys unsynced data at the end or in the middle of their logs. If noOtherFault
// is true, the final check requires every line that was printed more than a second before the power loss.
func (sim *simulation) powerOff(n *testNode, noOtherFault bool) {
	if n.down {
		return
	}
	n.kill()
	for _, a := range sim.logs {
		if a.node != n || a.ended {
			continue
		}
		data := []byte(read(sim.t, a.path))
		from := sim.rng.IntN(len(data) + 1)
		if sim.rng.IntN(2) == 0 {
			data = data[:from]
		} else {
			clear(data[from : from+sim.rng.IntN(len(data)-from+1)])
		}
		if err := errors.Join(a.w.Close(), os.WriteFile(a.path, data, 0o600)); err != nil {
			sim.t.Fatal(err)
		}
		a.ended, a.linesAtCrash = true, len(a.printedAt)
		if !noOtherFault || len(n.Alive()) == 0 {
			continue
		}
		for a.safeLines = a.linesAtCrash; a.safeLines > 0 && time.Since(a.printedAt[a.safeLines-1]) < 2*time.Second; a.safeLines-- {
		}
	}
}

// restart starts a node and reports its running and ended attempts to the Replicator, as the runner would.
func (sim *simulation) restart(n *testNode) {
	n.start()
	for _, a := range sim.logs {
		switch {
		case a.node != n:
		case !a.ended:
			n.replicator.Watch(a.ref, a.path)
		default:
			if _, err := os.Stat(a.path); err == nil { // the runner needs a moment to notice that the job is gone
				replicator := n.replicator
				if a.linesAtCrash > 0 {
					replicator.Torn(a.path)
				}
				replicator.Watch(a.ref, a.path)
				time.AfterFunc(time.Duration(sim.rng.IntN(5000))*time.Millisecond, func() { replicator.Over(a.ref, a.path) })
			}
		}
	}
}

func (sim *simulation) healAll() {
	sim.setLeaderless(false)
	for _, id := range sim.ids {
		n := sim.nodes[id]
		n.setResponding(true)
		if n.down {
			sim.restart(n)
		}
	}
}

func (sim *simulation) finish(a *numberedLog) {
	sim.end(a.ref)
	if !a.ended {
		a.ended = true
		a.node.finish(a.attempt)
	}
}

// check compares a sealed log with the lines that its job printed.
func (sim *simulation) check(a *numberedLog) {
	s, ok := sim.registered(a.ref)
	if !ok { // one holder is enough; package mend adds the second
		sim.t.Errorf("the log of %s on %s is not sealed", a.ref, a.node.id)
		return
	}
	for _, id := range s.Log.Holders {
		var numbers []int
		for _, line := range sim.sealedLines(id, s.Log) {
			var n int
			if _, err := fmt.Sscanf(line, "line %04d.", &n); err == nil && len(line) == len("line 0000.") {
				numbers = append(numbers, n)
			} else if a.linesAtCrash == 0 || strings.ContainsRune(line, 0) { // a power loss can leave partial lines
				sim.t.Errorf("the log of %s on %s has the unexpected line %q", a.ref, id, line)
			}
		}
		for n := range a.printedAt {
			mayBeLost := a.linesAtCrash > 0 && n >= a.safeLines && n < a.linesAtCrash
			if !mayBeLost && !slices.Contains(numbers, n) {
				sim.t.Errorf("the log of %s on %s lacks line %d of %d; only lines %d to %d may be lost to the power loss",
					a.ref, id, n, len(a.printedAt), a.safeLines, a.linesAtCrash-1)
			}
		}
		if !slices.IsSorted(numbers) || len(slices.Compact(slices.Clone(numbers))) != len(numbers) {
			sim.t.Errorf("the log of %s on %s has reordered or duplicate lines: %v", a.ref, id, numbers)
		}
	}
}
