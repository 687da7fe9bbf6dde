package sim

import (
	"container/heap"
	"fmt"
	"io"
	"math/rand/v2"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// Options say what to run.
type Options struct {
	Seed  uint64
	Trace io.Writer // told what happens, a line each; nil for silence
	Bugs  Bugs

	// Faults is how long faults go on; 0 is DefaultFaults. Calm leaves them out.
	Faults time.Duration
	Calm   bool
	Events []Event
	Script string // the file in testdata that these options come from, if any
}

// DefaultFaults is how long things go wrong in a run, before all is mended.
const DefaultFaults = 45 * time.Second

// Failure is returned when an invariant does not hold.
type Failure struct {
	Seed uint64
	At   time.Duration // virtual
	What string

	Replay string // the command that repeats the run, without planted bugs
}

// Error returns the violation and, on a line of its own, the command that repeats the run.
func (f *Failure) Error() string {
	return fmt.Sprintf("seed %d, after %s: %s\nreplay: %s", f.Seed, f.At, f.What, f.Replay)
}

// replayCommand returns the command that repeats the run with a trace.
func (o Options) replayCommand() string {
	if o.Script != "" {
		return fmt.Sprintf("go test ./internal/testing/sim -run 'TestScriptsOnOtherSeeds/^%s$' -seed %d -v", o.Script, o.Seed)
	}
	return fmt.Sprintf("go test ./internal/testing/sim -run TestSeeds -seed %d -v", o.Seed)
}

const (
	beatInterval = link.DefaultBeat
	suspect      = link.DefaultSuspect
	lost         = link.DefaultLost
	restart      = 20 * time.Second // that a narwhal is waited for whose machine is there
	// lease is how long a node runs on what must not run twice without a leader's
	// word; grace and fenceGrace are from TERM to KILL; staleMax is how long a
	// deposed leader may not know it. lease and fenceGrace, with clocks of
	// different rates, must stay below lost less staleMax: what is left is what
	// the promise of on_node_loss: fail stands on.
	lease      = 12 * time.Second
	grace      = 10 * time.Second
	fenceGrace = 2 * time.Second
	staleMax   = 900 * time.Millisecond
)

// world is one run.
type world struct {
	opt     Options
	rng     *rand.Rand
	now     time.Duration
	queue   eventQueue
	lastSeq uint64

	members  []*member
	cut      cuts
	streams  []*stream
	raft     raft
	clients  clients
	broker   broker
	remote   remote
	check    check
	result   Result
	failure  *Failure
	healed   bool // faults are over
	faults   []func(*member)
	departed []fsm.NodeID
	longJobs bool // few faults, long jobs
	version  uint // of the state, that all nodes can apply
}

// member is a machine, and the narwhal process on it.
type member struct {
	w  *world
	id fsm.NodeID

	up         bool // the process runs
	gen        int  // counts its starts; it is the incarnation too
	downSince  time.Duration
	dead       bool // it never comes back
	poweredOff bool // the machine has no power
	frozen     bool
	deferred   []func() // what happens when it is frozen no more
	rate       float64
	wallOff    time.Duration
	killPoint  string  // the point at which it is killed next
	lossy      float64 // the share of packets that get lost on its way to others
	full       bool    // its disk takes no jobs
	capacity   pipeline.Resources

	voter        *voter // nil where it does not vote
	claimsLeader bool   // it believes that it leads
	lead         *term  // open while it dispatches
	queue        []call // commands that wait to be joined
	disk         disk
	lastSilence  sched.Hearsay
	node         *nodeRunner // nil while the process is down
}

// Run runs a cluster through its faults and back to rest. The error is a
// *Failure. If the run panics, the seed and the command that repeats it are added to the panic.
func Run(opt Options) (Result, error) {
	defer func() {
		if p := recover(); p != nil {
			panic(fmt.Sprintf("seed %d: %v\nreplay: %s", opt.Seed, p, opt.replayCommand()))
		}
	}()
	if opt.Faults == 0 {
		opt.Faults = DefaultFaults
	}
	w := &world{opt: opt, cut: make(cuts), rng: rand.New(rand.NewPCG(opt.Seed, 0x6e617277))}
	w.check, w.broker = newCheck(w), broker{w: w}
	w.chooseFaults()
	w.chooseVersion()
	w.bootstrap()
	w.clients.begin(w)
	if w.remote.w = w; !opt.Calm && opt.Seed%3 == 0 {
		w.after(w.between(0, opt.Faults/2), w.remote.begin)
	}
	w.after(time.Second, w.check.tick)
	if !opt.Calm {
		w.after(w.between(time.Second, 3*time.Second), w.fault)
	}
	for _, e := range opt.Events {
		w.after(e.At, func() { e.run(w) })
	}
	w.after(opt.Faults, w.heal)
	w.runUntil(func() bool { return w.healed })
	w.runUntil(w.quiescent)
	if w.failure == nil {
		w.check.end()
	}
	w.result.Took, w.result.Terms, w.result.Entries = w.now, w.raft.term, len(w.raft.log)
	if w.failure != nil {
		return w.result, w.failure
	}
	return w.result, nil
}

// patience is how long after the last fault all must have come to an end.
const settleTimeout = 30 * time.Minute

func (w *world) runUntil(done func() bool) {
	for w.failure == nil && len(w.queue) > 0 && !done() {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		w.result.Events++
		e.run()
		if w.now > w.opt.Faults+settleTimeout {
			return // check.end says what is not at rest
		}
	}
}

// fail notes the first invariant that does not hold; the run ends with it.
func (w *world) fail(format string, args ...any) {
	if w.failure == nil {
		w.failure = &Failure{Seed: w.opt.Seed, At: w.now, What: fmt.Sprintf(format, args...), Replay: w.opt.replayCommand()}
		w.logf("FAIL %s", w.failure.What)
	}
}

func (w *world) logf(format string, args ...any) {
	if w.opt.Trace != nil {
		fmt.Fprintf(w.opt.Trace, "%9.3fs ", w.now.Seconds())
		fmt.Fprintf(w.opt.Trace, format+"\n", args...)
	}
}

// found makes the machines: three voters and up to three more, one of which may
// join late.
func (w *world) bootstrap() {
	n := 3 + w.rng.IntN(4)
	for i := range n {
		m := &member{
			w: w, id: fsm.NodeID(fmt.Sprintf("n%d", i+1)), disk: newDisk(),
			rate:     1 + (w.rng.Float64()-0.5)/500, // at most 0.1 % fast or slow
			capacity: pipeline.Resources{CPU: 2000 + 1000*w.rng.Int64N(3), Memory: 4 << 30},
		}
		if i < 3 {
			m.voter = &voter{m: m, state: fsm.New()}
		}
		w.members = append(w.members, m)
		if i == n-1 && i >= 3 {
			w.after(w.between(0, w.opt.Faults), m.start)
			continue
		}
		m.start()
	}
	w.electSoon()
}

// start starts the member's process.
func (m *member) start() {
	if m.up || m.dead {
		return
	}
	m.up, m.poweredOff = true, false
	m.gen++
	m.w.logf("%s starts, incarnation %d", m.id, m.gen)
	if m.voter != nil {
		m.voter.restart()
	}
	m.node = newRunner(m)
	m.node.begin()
}

// kill ends the process at once; what it has in memory is lost, containers run on.
func (m *member) kill(why string) {
	if !m.up {
		return
	}
	m.w.logf("%s is killed (%s)", m.id, why)
	m.thaw()
	m.up, m.killPoint, m.downSince = false, "", m.w.now
	if m.w.chance(0.5) {
		m.disk.loseUnsynced()
	}
	m.claimsLeader, m.lead, m.queue, m.lastSilence = false, nil, nil, sched.Hearsay{}
	m.node = nil
	m.w.raft.memberDown(m)
	m.w.dropStreams(m, m.w.between(time.Millisecond, 50*time.Millisecond))
}

// crash takes the machine down, containers and all. Its peers hear nothing.
func (m *member) crash() {
	m.w.logf("%s loses power", m.id)
	m.thaw()
	m.poweredOff = true
	m.disk.powerOff(m.w.opt.Bugs.StartRecordTrusted)
	if m.up {
		m.up, m.killPoint, m.downSince = false, "", m.w.now
		m.disk.loseUnsynced()
		m.claimsLeader, m.lead, m.queue, m.lastSilence = false, nil, nil, sched.Hearsay{}
		m.node = nil
		m.w.raft.memberDown(m)
		m.w.breakStreams(m)
		m.w.dropStreams(m, m.w.between(10*time.Second, 15*time.Second))
	}
}

// point is a place where a member may be killed on purpose, or, where not only a script says
// what goes wrong, cut off from the leader with its next message. It reports whether it was
// killed.
func (m *member) point(name string) bool {
	if m.killPoint != name {
		return false
	}
	if !m.w.opt.Calm && m.w.chance(0.3) {
		m.killPoint = ""
		m.w.cutFromLeader(m)
		return false
	}
	m.kill("at: " + name)
	m.w.after(m.w.between(200*time.Millisecond, 5*time.Second), m.start)
	return true
}
