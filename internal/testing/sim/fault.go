package sim

import (
	"time"
)

// fault injects one fault and schedules the next.
func (w *world) fault() {
	if w.healed {
		return
	}
	m := w.members[w.rng.IntN(len(w.members))]
	if l := w.raft.leader; l != nil && w.chance(0.2) {
		m = l
	} else if n := len(w.check.running); n > 0 && w.chance(0.5) {
		m = w.check.running[w.rng.IntN(n)].m
	}
	w.faults[w.rng.IntN(len(w.faults))](m)
	if w.longJobs {
		w.after(w.between(2*time.Second, 8*time.Second), w.fault)
		return
	}
	w.after(w.between(100*time.Millisecond, 3*time.Second), w.fault)
}

// chooseFaults selects a random subset of the fault kinds for this run. With all kinds enabled, some states are
// never reached, such as a lease that expires under a single leader.
func (w *world) chooseFaults() {
	all := []func(*member){
		w.faultKill, w.faultPowerOff, w.faultIsolate, w.faultOneWayPartition, w.faultDepose, w.faultDeposeAndReconnect, w.faultBreakStream,
		w.faultLag, w.faultClockStep, w.faultDrain, w.faultKillAtPoint, w.faultDestroy, w.cutFromLeader, w.faultLateResponse, w.faultLeave,
		w.faultFreeze, w.faultBlackout, w.faultSlowDisk, w.faultFullDisk, w.faultPacketLoss,
	}
	if w.chance(0.3) { // few faults and long jobs, so that leases expire and nodes return
		all = []func(*member){
			w.faultKill, w.faultIsolate, w.cutFromLeader, w.cutFromLeader, w.faultLateResponse, w.faultLateResponse,
			w.faultClockStep, w.faultBreakStream, w.faultFreeze,
		}
		w.longJobs = true
	}
	p := 0.2 + 0.6*w.rng.Float64()
	for _, f := range all {
		if w.chance(p) {
			w.faults = append(w.faults, f)
		}
	}
	if len(w.faults) == 0 {
		w.faults = all
	}

	if w.opt.Seed%4 == 0 {
		w.faults = append(w.faults, w.faultBrokenHost, w.faultOutage)
	}
}

// faultDuration draws the length of a fault, which may be shorter or longer than a lease.
func (w *world) faultDuration() time.Duration {
	if w.chance(0.35) {
		return w.between(14*time.Second, 28*time.Second)
	}
	return w.between(100*time.Millisecond, 8*time.Second)
}

func (w *world) faultKill(m *member) { w.kill(m, w.faultDuration()) }

func (w *world) kill(m *member, d time.Duration) {
	m.kill("fault")
	w.after(d, m.start)
}

func (w *world) faultPowerOff(m *member) { w.powerOff(m, w.faultDuration()) }

func (w *world) powerOff(m *member, d time.Duration) {
	m.crash()
	w.after(d, m.start)
}

// faultBlackout powers off all hosts at once. They return in random order.
func (w *world) faultBlackout(*member) {
	if !w.chance(0.3) {
		return
	}
	d := w.faultDuration()
	for _, m := range w.members {
		w.powerOff(m, d+w.between(0, 3*time.Second))
	}
}

func (w *world) faultFreeze(m *member) { m.freeze(w.faultDuration()) }

// faultDestroy removes a host permanently, at most once per run.
func (w *world) faultDestroy(m *member) {
	for _, o := range w.members {
		if o.dead {
			return
		}
	}
	if w.chance(0.4) {
		m.crash()
		m.dead = true
	}
}

func (w *world) faultIsolate(m *member) { w.isolate(m, w.faultDuration()) }

func (w *world) isolate(m *member, d time.Duration) {
	w.logf("%s is cut off for %s", m.id, d)
	for _, o := range w.members {
		if o != m {
			w.cutOff(m, o, d)
			w.cutOff(o, m, d)
		}
	}
}

// cutFromLeader partitions a node from the leader while both can reach the other nodes. That usually causes no
// election.
func (w *world) cutFromLeader(m *member) { w.cutFromLeaderFor(m, w.faultDuration()) }

func (w *world) cutFromLeaderFor(m *member, d time.Duration) {
	l := w.raft.leader
	if l == nil || l == m {
		return
	}
	w.logf("%s and %s are cut off from each other for %s", m.id, l.id, d)
	if w.chance(0.4) { // a lease based on the wall clock would then not expire
		w.after(w.between(0, 10*time.Second), func() { w.stepClock(m, -time.Hour, d) })
	}
	w.cutOff(m, l, d)
	w.cutOff(l, m, d)
}

func (w *world) faultOneWayPartition(m *member) {
	d := w.faultDuration()
	l := w.raft.leader
	if l == nil || l == m {
		l = w.members[w.rng.IntN(len(w.members))]
	}
	from, to := m, l
	if w.chance(0.5) {
		from, to = l, m
	}
	if from == to {
		return
	}
	w.logf("messages from %s to %s are blocked for %s", from.id, to.id, d)
	w.cutOff(from, to, d)
}

func (w *world) faultDepose(*member) {
	if l := w.raft.leader; l != nil {
		w.logf("%s is deposed", l.id)
		w.changeLeader()
	}
}

// faultDeposeAndReconnect deposes the leader and breaks streams before it notices, so that nodes may reconnect to
// the old leader.
func (w *world) faultDeposeAndReconnect(m *member) {
	w.faultDepose(m)
	for range 1 + w.rng.IntN(3) {
		w.after(w.between(0, 300*time.Millisecond), w.clients.push)
	}
	for _, o := range w.members {
		for range 2 {
			w.after(w.between(50*time.Millisecond, staleMax), func() {
				if o.responsive() && o.node.stream != nil {
					o.node.stream.closeNode()
				}
			})
		}
	}
}

// faultLateResponse delays the leader's responses to a node, delivers them when the last heartbeat is old, and then
// partitions the two. The node thus gets one late lease renewal and no more. It prefers a node with a job that must
// not run twice.
func (w *world) faultLateResponse(m *member) {
	l := w.raft.leader
	for _, r := range w.check.running {
		if r.m != l && w.check.exclusive(r.ref.Job) {
			m = r.m
			break
		}
	}
	if l == nil || l == m || m.node == nil || m.node.stream == nil {
		return
	}
	delay := m.node.beatAt + 2*beatInterval + w.between(1100*time.Millisecond, 1500*time.Millisecond) - w.now
	partitionFor := w.between(17*time.Second, 28*time.Second)
	if delay <= 0 {
		return // its heartbeats are already failing
	}
	w.logf("messages from %s to %s are blocked for %s, then in the other direction", l.id, m.id, delay)
	w.cutOff(l, m, delay)
	w.after(delay, func() {
		if !w.healed {
			w.cutOff(m, l, partitionFor)
		}
	})
	w.after(delay+800*time.Millisecond, func() {
		if !w.healed {
			w.cutFromLeaderFor(m, partitionFor)
		}
	})
}

// faultLeave removes a node permanently, as "narwhal leave" does. The node stops its jobs first.
func (w *world) faultLeave(m *member) {
	if m.voter != nil || m.dead || !w.chance(0.3) {
		return
	}
	m.crash()
	m.dead = true
	w.departed = append(w.departed, m.id)
}

func (w *world) faultBreakStream(m *member) {
	if m.node != nil && m.node.stream != nil {
		w.logf("the stream of %s breaks", m.id)
		m.node.stream.abort()
	}
}

func (w *world) faultLag(m *member) { w.lag(m, w.faultDuration()) }

func (w *world) lag(m *member, d time.Duration) {
	if v := m.voter; v != nil {
		v.lag = w.between(200*time.Millisecond, 3*time.Second)
		w.logf("%s applies entries %s late", m.id, v.lag)
		w.after(d, func() { v.lag = 0 })
	}
}

func (w *world) faultSlowDisk(m *member) { w.slowDisk(m, w.faultDuration()) }

func (w *world) slowDisk(m *member, d time.Duration) {
	m.disk.lag = w.between(50*time.Millisecond, 3*time.Second)
	w.logf("a write takes %s on %s", m.disk.lag, m.id)
	w.after(d, func() { m.disk.lag = 0 })
}

func (w *world) faultFullDisk(m *member) { w.fillDisk(m, w.faultDuration()) }

func (w *world) fillDisk(m *member, d time.Duration) {
	w.logf("the disk of %s is full for %s", m.id, d)
	m.diskFull = true
	w.after(d, func() { m.diskFull = false })
}

// faultPacketLoss makes a host lose some of its packets.
func (w *world) faultPacketLoss(m *member) {
	m.lossRate = 0.1 + 0.2*w.rng.Float64()
	w.logf("%s loses %.0f %% of its packets", m.id, 100*m.lossRate)
	w.after(w.faultDuration(), func() { m.lossRate = 0 })
}

func (w *world) faultClockStep(m *member) {
	const far = 40 * 24 * time.Hour // longer than an approval may take
	steps := []time.Duration{-far, -time.Hour, time.Hour, far}
	w.stepClock(m, steps[int(w.rng.Float64()*float64(len(steps)))], w.faultDuration())
}

// stepClock offsets a member's wall clock by step for the duration d.
func (w *world) stepClock(m *member, step, d time.Duration) {
	if w.healed {
		return
	}
	w.logf("the wall clock of %s steps by %s", m.id, step)
	m.wallOffset += step
	w.after(d, func() {
		if !w.healed {
			m.wallOffset -= step
		}
	})
}

func (w *world) faultDrain(m *member) {
	w.clients.drain(m.id, true)
	w.after(w.faultDuration(), func() { w.clients.drain(m.id, false) })
	if l := w.raft.leader; l != nil && w.chance(0.4) { // a deadline based on the wall clock would then come early
		w.after(w.between(time.Second, moveAfter/2), func() { w.stepClock(l, time.Hour, w.faultDuration()) })
	}
}

// killPoints lists the places in the code at which a member can be killed. Each is marked by a call of
// member.maybeKillAt.
var killPoints = []string{
	"attempts are persisted, before they start",
	"between a start and its ledger record",
	"a container has started",
	"an attempt has ended, before it is persisted",
	"an outcome is persisted, before it is reported",
	"a hello is sent",
	"elected, before the first round",
	"a round is submitted",
	"a node is registered, before its unstarted attempts are requeued",
	"reports are applied, before the acknowledgement",
	"a commit is applied, before the broker acknowledgement",
}

func (w *world) faultKillAtPoint(m *member) { m.killPoint = killPoints[w.rng.IntN(len(killPoints))] }
