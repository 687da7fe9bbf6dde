package sim

import (
	"reflect"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// check records the history of a run and checks the invariants against it.
type check struct {
	w             *world
	newest        *fsm.State
	previous      *fsm.State            // the one before newest
	states        map[uint64]*fsm.State // by index, from the first voter that applied it
	hashes        map[uint64]string
	bySHA         map[string]fsm.BuildID
	ended         map[fsm.BuildID]int
	startedOn     map[fsm.AttemptRef]fsm.NodeID // all containers ever started
	nodeOutcomes  map[fsm.AttemptRef]fsm.Outcome
	reported      map[fsm.AttemptRef]fsm.Outcome
	rejected      map[fsm.AttemptRef]bool // attempts with a report that was rejected as stale
	running       []*container
	fenced        map[fsm.AttemptRef]bool
	orphanedSince map[*container]time.Duration // since when it has been running without being assigned
	workSentBy    map[fsm.AttemptRef]*term     // for Bugs.WorkOncePerLeader

	approved        map[fsm.JobID]bool // approval has been requested, but may not be applied yet
	startedAt       map[fsm.AttemptRef]time.Duration
	drainDeadlines  map[fsm.NodeID]drainDeadline
	expired         map[fsm.AttemptRef]bool
	fired           map[firing]fsm.BuildID
	skipped         map[string]time.Time // by repository: runs due before this time were missed and need not start
	scheduledBuilds map[string]int       // number of scheduled builds, by repository
	scheduledSince  map[string]time.Time // since when each repository has had its schedule
	setBackFrom     time.Time            // runs that are due until then may be lost to a far step back
	holdsSlot       map[fsm.BuildID]bool // builds that hold a slot in the build-level group
	heads           map[string]string    // the commit of each repository's newest push
}

// hashEvery is the interval, in entries, at which voters' states are compared. Sampling is enough, because states
// that have diverged stay different.
const hashEvery = 16

func newCheck(w *world) check {
	return check{
		w: w, newest: fsm.New(), drainDeadlines: make(map[fsm.NodeID]drainDeadline),
		states: make(map[uint64]*fsm.State), hashes: make(map[uint64]string),
		bySHA: make(map[string]fsm.BuildID), ended: make(map[fsm.BuildID]int),
		startedOn: make(map[fsm.AttemptRef]fsm.NodeID), nodeOutcomes: make(map[fsm.AttemptRef]fsm.Outcome),
		reported:   make(map[fsm.AttemptRef]fsm.Outcome),
		workSentBy: make(map[fsm.AttemptRef]*term), rejected: make(map[fsm.AttemptRef]bool),
		fenced: make(map[fsm.AttemptRef]bool), orphanedSince: make(map[*container]time.Duration),
		approved: make(map[fsm.JobID]bool), startedAt: make(map[fsm.AttemptRef]time.Duration), expired: make(map[fsm.AttemptRef]bool),
		fired: make(map[firing]fsm.BuildID), skipped: make(map[string]time.Time),
		scheduledSince: make(map[string]time.Time), scheduledBuilds: make(map[string]int),
		holdsSlot: make(map[fsm.BuildID]bool), heads: make(map[string]string),
	}
}

// applied is called for each entry that a voter applies.
func (c *check) applied(m *member, index uint64, before, next *fsm.State, commands []fsm.Command, results []fsm.Result) {
	if c.states[index] != nil {
		c.compare(m, next, index%hashEvery == 0)
		return
	}
	c.states[index], c.previous, c.newest = next, c.newest, next
	if err := next.Verify(); err != nil {
		c.w.fail("index %d: %v", index, err)
		return
	}
	for i := range commands {
		c.trace(index, &commands[i], results[i])
		if l := commands[i].LoseAttempt; l != nil && results[i].Err == nil {
			c.lost(before, l)
		}
		if f := commands[i].FinishAttempt; f != nil && results[i].Err == nil {
			c.reportedLost(before, f)
		}
		if e := commands[i].ExpireAttempt; e != nil && results[i].Err == nil {
			c.attemptExpired(before, e)
		}
		if results[i].Err == nil {
			c.checkDrainDeadline(before, &commands[i])
		}
		if f := commands[i].FireSchedule; f != nil {
			c.scheduleFired(index, commands[i].At, f, results[i])
		}
	}
	c.checkGroups(index, next)
	c.checkTime(before, next, commands)
	c.trackSchedules(next, commands)
	c.checkHeads(index, before.Version(), next, commands, results)
	for n := range next.Nodes() {
		if r, capacity := n.Reserved, n.Capacity; r.CPU > capacity.CPU || r.Memory > capacity.Memory || r.Disk > capacity.Disk {
			if old, ok := before.Node(n.ID); ok && old.Capacity == capacity {
				c.w.fail("index %d: node %s has capacity %+v, but %+v is reserved", index, n.ID, capacity, r)
			}
		}
	}
	for b := range next.Builds(0) {
		if old, ok := before.Build(b.ID); !ok || old != b {
			c.checkBuild(index, old, b)
		}
		for j := range next.Jobs(b.ID) {
			if old, ok := before.Job(j.ID); !ok || old != j {
				c.checkJob(index, old, j)
			}
		}
	}
}

// compare checks a voter's state against the first state that was recorded for the same index.
func (c *check) compare(m *member, s *fsm.State, force bool) {
	index := s.Index()
	first := c.states[index]
	if first == nil || first == s || !force {
		return
	}
	if c.hashes[index] == "" {
		h, err := first.Hash()
		if err != nil {
			c.w.fail("hash index %d: %v", index, err)
		}
		c.hashes[index] = h
	}
	if h, err := s.Hash(); err != nil || h != c.hashes[index] {
		c.w.fail("%s diverges at index %d from the first voter that applied it", m.id, index)
	}
}

func (c *check) checkBuild(index uint64, old, b *fsm.Build) {
	switch {
	case old == nil && b.Commit.Event == fsm.EventSchedule:
		if c.scheduledBuilds[b.Commit.Repo]++; c.scheduledBuilds[b.Commit.Repo] > len(dueTimes()) {
			c.w.fail("index %d: %d scheduled builds of %s, but the schedule was due only %d times", index,
				c.scheduledBuilds[b.Commit.Repo], b.Commit.Repo, len(dueTimes()))
		}
	case b.Commit.Repo == remoteRepo && (old == nil || old.Jobs != b.Jobs):
		c.w.remote.checkOrder()
	case old == nil && b.RetryOf == 0:
		if prev, ok := c.bySHA[b.Commit.SHA]; ok {
			c.w.fail("index %d: commit %s is built twice, as %d and %d", index, b.Commit.SHA, prev, b.ID)
		}
		c.bySHA[b.Commit.SHA] = b.ID
	case old != nil && old.Status.Terminal() && !reflect.DeepEqual(old, b):
		c.w.fail("index %d: build %d changed after it ended: %+v, was %+v", index, b.ID, b, old)
	}
	if old != nil && old.Verdict == "" && b.Verdict != "" {
		c.w.result.AwaitingApproval++
	}
	if b.Status.Terminal() && (old == nil || !old.Status.Terminal()) {
		if c.ended[b.ID]++; c.ended[b.ID] > 1 {
			c.w.fail("index %d: build %d ends a second time", index, b.ID)
		}
	}
}

func (c *check) checkJob(index uint64, old, j *fsm.Job) {
	c.checkApprovalAndSkip(index, old, j)
	if old == nil {
		return
	}
	if old.Status.Terminal() && !reflect.DeepEqual(old, j) {
		c.w.fail("index %d: job %s changed after it ended: %+v, was %+v", index, j.ID, j, old)
		return
	}
	for i, prev := range old.Attempts {
		a := j.Attempts[i]
		switch {
		case prev.Status.Terminal() && !reflect.DeepEqual(prev, a):
			c.w.fail("index %d: attempt %s has a second result: %s %s, was %s %s", index, j.Ref(a), a.Status, a.Cause,
				prev.Status, prev.Cause)
		case !prev.Status.Terminal() && a.Status.Terminal():
			c.checkResult(index, j, a)
		}
	}
	if len(j.Attempts) > len(old.Attempts) {
		if last, ok := old.Current(); ok && last.Cause == fsm.CauseNodeLost && c.exclusive(j.ID) {
			c.w.fail("index %d: job %s has on_node_loss: fail, but was placed again after a node loss", index, j.ID)
		}
		c.w.result.Attempts++
	}
	if j.Status == fsm.Queued && old.Status.Placed() && !j.NotBefore.IsZero() {
		c.w.result.Retried++
	}
	if j.Status.Terminal() && j.Losses() > 1 {
		c.w.result.Quarantined++
	}
	if j.Losses() > 2 {
		c.w.fail("index %d: job %s has lost %d nodes and was not quarantined", index, j.ID, j.Losses())
	}
}

// checkResult checks an attempt's recorded result against the outcome that its node observed.
func (c *check) checkResult(index uint64, j *fsm.Job, a fsm.Attempt) {
	if a.Status == fsm.Canceled && a.Cause == "" {
		c.w.result.Requeued++
		return
	}
	if a.Cause == fsm.CauseNodeLost || c.expired[j.Ref(a)] {
		return // checked by lost and attemptExpired
	}
	o, ok := c.nodeOutcomes[j.Ref(a)]
	b, _ := c.previous.Build(j.ID.Build)
	moved := b != nil && b.Commit.Event == fsm.EventSchedule && o.Ref != nil && o.Ref.Head != b.Commit.SHA
	if moved && j.CanceledBy == "" {
		o.Status, o.Cause = fsm.Canceled, fsm.CauseReplaced // the build follows its branch, and is planned again
	}
	if !ok || o.Status != a.Status || o.Cause != a.Cause {
		c.w.fail("index %d: attempt %s on %s is recorded as %s %s, but its node observed %q %s", index, j.Ref(a),
			a.Node, a.Status, a.Cause, o.Status, o.Cause)
	}
}

// lost is called for each accepted LoseAttempt.
func (c *check) lost(before *fsm.State, l *fsm.LoseAttempt) {
	j, ok := before.Job(l.Ref.Job)
	if !ok {
		return
	}
	a, _ := j.Current()
	if j.Ref(a) != l.Ref || a.Status.Terminal() {
		return
	}
	if l.NeverStarted && a.Status == fsm.Assigned && j.CanceledBy == "" {
		if node, ok := c.startedOn[l.Ref]; ok {
			c.w.fail("attempt %s was requeued as never started, but it started on %s", l.Ref, node)
		}
		return
	}
	c.w.result.Losses++
	i := slices.IndexFunc(c.running, func(r *container) bool { return r.ref == l.Ref })
	if i < 0 || !c.exclusive(l.Ref.Job) {
		return
	}
	c.w.fail("attempt %s has on_node_loss: fail and was declared lost, but still runs on %s", l.Ref, c.running[i].m.id)
}

// reportedLost is called for each accepted FinishAttempt. A node may report an attempt as lost only after a restart
// or after its lease has expired.
func (c *check) reportedLost(before *fsm.State, f *fsm.FinishAttempt) {
	j, ok := before.Job(f.Ref.Job)
	if !ok || f.Outcome.Cause != fsm.CauseNodeLost {
		return
	}
	a, _ := j.Current()
	if j.Ref(a) != f.Ref || a.Status.Terminal() || c.fenced[f.Ref] {
		return
	}
	for _, m := range c.w.members {
		if m.id == a.Node && uint64(m.gen) == a.Incarnation {
			c.w.fail("node %s reported %s as lost without a restart or an expired lease", m.id, f.Ref)
		}
	}
}

// decided is called for each scheduling round before it is submitted. Apply must accept all its commands on the
// state s.
func (c *check) decided(m *member, s *fsm.State, commands []fsm.Command) {
	for _, cmd := range commands {
		if a := cmd.AssignJob; a != nil && m.raftLeader() {
			c.assigned(a)
			if m.leaderTerm.diskFull[a.Node] {
				c.w.fail("job %s is placed on %s, whose disk is full", a.Job, a.Node)
			}
		}
	}
	trial := slices.Clone(commands)
	for i := range trial {
		trial[i].At = m.wall()
	}
	_, results := fsm.Apply(s, s.Index()+1, 1, trial)
	for i, r := range results {
		if r.Err != nil {
			c.w.fail("%s proposed %+v, which the state at index %d rejects: %v", m.id, commandForLog(trial[i]), s.Index(), r.Err)
		}
	}
}

// assigned is called for each placement that a leader proposes.
func (c *check) assigned(a *fsm.AssignJob) {
	for _, m := range c.w.members {
		if m.id == a.Node && !m.up && c.w.now-m.downSince > suspect+maxMessageDelay {
			c.w.fail("job %s is placed on %s, which has been silent for %s", a.Job, m.id, c.w.now-m.downSince)
		}
	}
}

func commandForLog(c fsm.Command) any {
	switch {
	case c.AssignJob != nil:
		return *c.AssignJob
	case c.LoseAttempt != nil:
		return *c.LoseAttempt
	}
	return c
}

// workAlreadySent reports whether this leader has already sent an attempt's Work, and records that it has. Only a
// planted bug uses it.
func (c *check) workAlreadySent(t *term, ref fsm.AttemptRef) bool {
	if c.workSentBy[ref] == t {
		return true
	}
	c.workSentBy[ref] = t
	return false
}
