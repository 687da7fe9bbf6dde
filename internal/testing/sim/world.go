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

// Options configures a run.
type Options struct {
	Seed  uint64
	Trace io.Writer // receives one line per event; may be nil
	Bugs  Bugs

	// Faults is how long faults are injected; 0 means DefaultFaults. Calm disables random faults.
	Faults time.Duration
	Calm   bool
	Events []Event
	Script string // the file in testdata that these options come from, if any
}

// DefaultFaults is how long a run injects faults before it heals them all.
const DefaultFaults = 45 * time.Second

// Failure is returned when an invariant does not hold.
type Failure struct {
	Seed uint64
	At   time.Duration // virtual time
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
	restart      = 20 * time.Second // restart grace period for a node whose host is up
	// lease is how long a node keeps running exclusive jobs without a response from a leader. grace and fenceGrace
	// are the times from SIGTERM to SIGKILL. staleMax is how long a deposed leader can remain unaware.
	//
	// lease + fenceGrace must stay below lost - staleMax, even with clock drift. The guarantee of on_node_loss: fail
	// depends on that margin.
	lease      = 12 * time.Second
	grace      = 10 * time.Second
	fenceGrace = 2 * time.Second
	staleMax   = 900 * time.Millisecond
)

// world is the state of one run.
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
	healed   bool // faults have ended
	faults   []func(*member)
	departed []fsm.NodeID
	longJobs bool // few faults and long jobs
	version  uint // the state version that all nodes support

	outageUntil time.Duration // of the git server
}

// member is a host and the narwhal process on it.
type member struct {
	w  *world
	id fsm.NodeID

	up         bool // the process is running
	gen        int  // number of starts, which is also the incarnation
	downSince  time.Duration
	dead       bool // it never returns
	poweredOff bool // the host has no power
	frozen     bool
	deferred   []func() // callbacks to run when it resumes
	clockRate  float64
	wallOffset time.Duration
	killPoint  string  // the point at which it is killed next
	lossRate   float64 // fraction of its packets that are lost
	diskFull   bool    // its disk is full
	problem    string  // the error of its probe
	capacity   pipeline.Resources

	voter        *voter // nil for a non-voter
	claimsLeader bool   // it believes that it is the leader
	leaderTerm   *term  // set while it dispatches
	queue        []call // proposals waiting to be batched
	disk         disk
	lastSilence  sched.SilenceReport
	node         *nodeRunner // nil while the process is down
}

// Run injects faults into a cluster, heals them and waits until all work is done. The error is a *Failure. If the
// run panics, the seed and the command that repeats it are added to the panic.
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
	w.remote = remote{w: w, otherHeads: make(map[string]string)}
	if !opt.Calm && opt.Seed%3 == 0 {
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

// settleTimeout is how long after the last fault all work must be done.
const settleTimeout = 30 * time.Minute

func (w *world) runUntil(done func() bool) {
	for w.failure == nil && len(w.queue) > 0 && !done() {
		e := heap.Pop(&w.queue).(event)
		w.now = e.at
		w.result.Events++
		e.run()
		if w.now > w.opt.Faults+settleTimeout {
			return // check.end reports what is stuck
		}
	}
}

// fail records the first violated invariant, which ends the run.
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

// bootstrap creates the hosts: three voters and up to three other nodes, one of which may join late.
func (w *world) bootstrap() {
	n := 3 + w.rng.IntN(4)
	for i := range n {
		m := &member{
			w: w, id: fsm.NodeID(fmt.Sprintf("n%d", i+1)), disk: newDisk(),
			clockRate: 1 + (w.rng.Float64()-0.5)/500, // at most 0.1 % fast or slow
			capacity:  pipeline.Resources{CPU: 2000 + 1000*w.rng.Int64N(3), Memory: 4 << 30},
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

// kill ends the process immediately. Its memory is lost, and its containers keep running.
func (m *member) kill(reason string) {
	if !m.up {
		return
	}
	m.w.logf("%s is killed (%s)", m.id, reason)
	m.thaw()
	m.up, m.killPoint, m.downSince = false, "", m.w.now
	if m.w.chance(0.5) {
		m.disk.loseUnsynced()
	}
	m.claimsLeader, m.leaderTerm, m.queue, m.lastSilence = false, nil, nil, sched.SilenceReport{}
	m.node = nil
	m.w.raft.memberDown(m)
	m.w.dropStreams(m, m.w.between(time.Millisecond, 50*time.Millisecond))
}

// crash powers off the host, including its containers. Its peers are not notified.
func (m *member) crash() {
	m.w.logf("%s loses power", m.id)
	m.thaw()
	m.poweredOff = true
	m.disk.powerOff(m.w.opt.Bugs.StartRecordTrusted)
	if m.up {
		m.up, m.killPoint, m.downSince = false, "", m.w.now
		m.disk.loseUnsynced()
		m.claimsLeader, m.leaderTerm, m.queue, m.lastSilence = false, nil, nil, sched.SilenceReport{}
		m.node = nil
		m.w.raft.memberDown(m)
		m.w.breakStreams(m)
		m.w.dropStreams(m, m.w.between(10*time.Second, 15*time.Second))
	}
}

// maybeKillAt marks a kill point. If name is the member's pending kill point, it kills the member and returns true.
// Unless the run is calm, it sometimes partitions the member from the leader instead.
func (m *member) maybeKillAt(name string) bool {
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
