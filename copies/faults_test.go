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
)

var (
	seeds = flag.Int("seeds", 50, "how many seeds TestRandomFaults runs")
	seed  = flag.Uint64("seed", 0, "run only this seed")
)

// TestRandomFaults writes logs while nodes are killed, lose power or stop responding, and while there is no leader.
// A failure prints its seed.
func TestRandomFaults(t *testing.T) {
	first, last := uint64(1), uint64(*seeds)
	if *seed != 0 {
		first, last = *seed, *seed
	}
	for s := first; s <= last && !t.Failed(); s++ {
		withCluster(t, func(l *testCluster) {
			w := &simulation{testCluster: l, rng: rand.New(rand.NewPCG(s, 0x6c6f6773))}
			w.run()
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
	at           []time.Time
	safeLines    int // lines before this one must survive a power loss
	linesAtCrash int // number of lines at the last power loss
}

func (w *simulation) run() {
	for i := range 3 + w.rng.IntN(5) {
		id := fsm.NodeID(fmt.Sprintf("n%d", i+1))
		w.ids = append(w.ids, id)
		w.add(id)
	}
	advance(gossipWarmUp)
	for i := range 6 {
		n := w.randomNode()
		w.logs = append(w.logs, &numberedLog{attempt: n.begin(fsm.BuildID(i + 1)), node: n})
	}
	for range 120 {
		w.write()
		if w.rng.IntN(8) == 0 {
			w.fault()
		}
		advance(time.Duration(w.rng.IntN(1000)) * time.Millisecond)
	}
	w.healAll()
	for _, a := range w.logs {
		w.finish(a)
	}
	advance(5 * time.Minute)
	for _, a := range w.logs {
		w.check(a)
	}
}

func (w *simulation) randomNode() *testNode { return w.nodes[w.ids[w.rng.IntN(len(w.ids))]] }

// write makes the jobs print. Jobs keep printing while their node's narwhal process is down.
func (w *simulation) write() {
	for _, a := range w.logs {
		if !a.ended && w.rng.IntN(2) == 0 {
			a.w.Printf("line %04d.", len(a.at))
			a.at = append(a.at, time.Now())
		}
	}
}

func (w *simulation) fault() {
	n, calm := w.randomNode(), time.Now().After(w.faultUntil)
	duration := time.Duration(w.rng.IntN(90_000)) * time.Millisecond
	w.faultUntil = time.Now().Add(duration + 15*time.Second)
	for _, a := range w.logs {
		if _, sealed := w.registered(a.ref); !sealed && a.linesAtCrash > 0 { // two overlapping host failures may lose anything
			a.safeLines = 0
		}
	}
	switch w.rng.IntN(5) {
	case 0:
		w.kill(n)
	case 1:
		w.powerOff(n, calm)
	case 2:
		n.setResponding(false)
		time.AfterFunc(duration, func() { n.setResponding(true) })
	case 3:
		w.setLeaderless(true)
		time.AfterFunc(duration, func() { w.setLeaderless(false) })
	case 4:
		if !n.down {
			return
		}
		w.restart(n)
	}
}

func (w *simulation) setLeaderless(noLeader bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.noLeader = noLeader
}

func (w *simulation) kill(n *testNode) {
	if !n.down {
		n.kill()
	}
}

// powerOff ends the node's jobs and destroys unsynced log data: either the end or a range in the middle. If calm is
// set, no other fault is active, so a replica must have all but the last second.
func (w *simulation) powerOff(n *testNode, calm bool) {
	if n.down {
		return
	}
	n.kill()
	for _, a := range w.logs {
		if a.node != n || a.ended {
			continue
		}
		data := []byte(read(w.t, a.path))
		from := w.rng.IntN(len(data) + 1)
		if w.rng.IntN(2) == 0 {
			data = data[:from]
		} else {
			clear(data[from : from+w.rng.IntN(len(data)-from+1)])
		}
		if err := errors.Join(a.w.Close(), os.WriteFile(a.path, data, 0o600)); err != nil {
			w.t.Fatal(err)
		}
		a.ended, a.linesAtCrash = true, len(a.at)
		if !calm || len(n.Alive()) == 0 {
			continue
		}
		for a.safeLines = a.linesAtCrash; a.safeLines > 0 && time.Since(a.at[a.safeLines-1]) < 2*time.Second; a.safeLines-- {
		}
	}
}

// restart starts a node and reports its running and ended attempts to the Replicator, as the runner would.
func (w *simulation) restart(n *testNode) {
	n.start()
	for _, a := range w.logs {
		switch {
		case a.node != n:
		case !a.ended:
			n.replicator.Watch(a.ref, a.path)
		default:
			if _, err := os.Stat(a.path); err == nil { // the runner needs a moment to notice that the job is gone
				copier := n.replicator
				if a.linesAtCrash > 0 {
					copier.Torn(a.path)
				}
				copier.Watch(a.ref, a.path)
				time.AfterFunc(time.Duration(w.rng.IntN(5000))*time.Millisecond, func() { copier.Over(a.ref, a.path) })
			}
		}
	}
}

func (w *simulation) healAll() {
	w.setLeaderless(false)
	for _, id := range w.ids {
		n := w.nodes[id]
		n.setResponding(true)
		if n.down {
			w.restart(n)
		}
	}
}

func (w *simulation) finish(a *numberedLog) {
	w.end(a.ref)
	if !a.ended {
		a.ended = true
		a.node.finish(a.attempt)
	}
}

// check compares a sealed log with the lines that its job printed.
func (w *simulation) check(a *numberedLog) {
	s, ok := w.registered(a.ref)
	if !ok { // one holder is enough; package mend adds the second
		w.t.Errorf("the log of %s on %s is not sealed", a.ref, a.node.id)
		return
	}
	for _, id := range s.Log.Holders {
		var numbers []int
		for _, line := range w.sealedLines(id, s.Log) {
			var n int
			if _, err := fmt.Sscanf(line, "line %04d.", &n); err == nil && len(line) == len("line 0000.") {
				numbers = append(numbers, n)
			} else if a.linesAtCrash == 0 || strings.ContainsRune(line, 0) { // a power loss can leave partial lines
				w.t.Errorf("the log of %s on %s has the unexpected line %q", a.ref, id, line)
			}
		}
		for n := range a.at {
			mayBeLost := a.linesAtCrash > 0 && n >= a.safeLines && n < a.linesAtCrash
			if !mayBeLost && !slices.Contains(numbers, n) {
				w.t.Errorf("the log of %s on %s lacks line %d of %d; power loss at line %d excuses only lines from %d",
					a.ref, id, n, len(a.at), a.linesAtCrash, a.safeLines)
			}
		}
		if !slices.IsSorted(numbers) || len(slices.Compact(slices.Clone(numbers))) != len(numbers) {
			w.t.Errorf("the log of %s on %s has reordered or duplicate lines: %v", a.ref, id, numbers)
		}
	}
}
