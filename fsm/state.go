package fsm

import (
	"iter"
	"time"

	"github.com/codepr/narwhal/fsm/internal/radix"
)

// DefaultHistory is the number of ended builds that a State keeps before state version 7. From that version on, the
// leader archives ended builds instead; see Manifest.
const DefaultHistory = 10_000

// State is the replicated state: everything that must survive the loss of a node. It is immutable, and Apply returns
// a new one. All methods are safe for concurrent use. Callers must not modify the values they return.
type State struct {
	index      uint64    // index of the last applied Raft log entry
	now        time.Time // see setTime
	setBacks   []setBack // replaced, never modified
	epoch      uint64    // first part of fence tokens; see RaiseEpoch
	resumedAt  time.Time // when the epoch was last raised; zero if that was before state version 11
	history    int       // maximum number of ended builds
	version    uint      // see Version
	endedCount int       // current number of ended builds

	nextBuild    BuildID
	sinks        SetSinks
	leaseBound   time.Duration // see SetLeaseBound
	nextEvent    uint64        // Seq of the next transition
	outboxLen    int           // transitions in the outbox
	dropped      uint64        // transitions dropped because the outbox was full
	cacheCount   int           // number of caches
	nextAuditSeq uint64        // Seq of the next audit event

	remoteCount, headCount int
	lastRepo               RepoID // the highest ID that a repository has had

	rotation *KeyRotation // nil before the first key rotation

	signIn signInState

	nextNotification uint64 // Seq of the next notification

	removedNodes []NodeID // see RemovedNodes; replaced, never modified

	manifest *Manifest // nil if it is empty

	acme *acmeState // nil before its first change

	issuerKeys []IssuerKey // replaced, never modified

	backups *Backups // nil before the first scheduled backup

	restoreUnconfirmed bool // see UnconfirmedRestore

	renamedPublicRead RenamedEntries

	pools []*Pool // replaced, never modified

	changedBuilds []BuildID // builds whose timelines the last entry extended

	builds *radix.Tree[*Build]     // by BuildID
	jobs   *radix.Tree[*Job]       // by JobID
	nodes  *radix.Tree[*Node]      // by NodeID
	keys   *radix.Tree[BuildID]    // by Build.Key
	outbox *radix.Tree[Transition] // by Seq

	secrets       *radix.Tree[*Secret]             // by repository and name
	caches        *radix.Tree[*CacheEntry]         // by repository, scope and key
	results       *radix.Tree[*JobResult]          // by repository, scope, job name and key
	schedules     *radix.Tree[*Schedule]           // by repository, branch and spec
	auditEvents   *radix.Tree[*AuditEvent]         // the audit log, by Seq
	timelines     *radix.Tree[*timeline]           // by BuildID
	remotes       *radix.Tree[*Remote]             // by repository
	heads         *radix.Tree[*Head]               // by repository and ref
	apiTokens     *radix.Tree[*APIToken]           // by SHA-256
	workerTokens  *radix.Tree[*WorkerToken]        // by ID
	targets       *radix.Tree[*NotificationTarget] // by name
	notifications *radix.Tree[*Notification]       // by target and Seq
	repos         *radix.Tree[*Repo]               // by name
	settings      *radix.Tree[*Setting]            // by repository and name

	commitRecords *radix.Tree[*commitRecord] // by repository, host and SHA
	branchRecords *radix.Tree[*branchRecord] // by repository, host and ref

	// Indexes. They are not in snapshots; Restore rebuilds them.
	live        *radix.Tree[struct{}] // builds that have not ended, by BuildID
	unfinished  *radix.Tree[int]      // number of builds that have not ended, by repository
	queued      *radix.Tree[*Job]     // jobs with status Queued, by JobID
	held        *radix.Tree[*Job]     // jobs with status Held, by JobID
	placed      *radix.Tree[*Job]     // assigned and running jobs, by node and JobID
	groups      *radix.Tree[*Job]     // jobs of a concurrency group that have not ended, by group and JobID
	statusSlots *radix.Tree[uint64]   // Seq of each pending forge notification, by target and StatusSlot
	jobStatuses *radix.Tree[uint64]   // Seq of each pending notification about a job, by jobStatusKey
	commits     *radix.Tree[BuildID]  // builds, by SHA and BuildID
	pushes      *radix.Tree[BuildID]  // builds that pushes created, by repository, host, ref and BuildID

	newestDelayed, newestFollower BuildID // see OrderBounds
}

// New returns the empty state that precedes the first Raft log entry.
func New() *State { return NewWithHistory(DefaultHistory) }

// NewWithHistory is like New, but the state keeps the given number of ended builds. The limit is stored in
// snapshots, so a restored state has it too.
func NewWithHistory(builds int) *State {
	return &State{
		history:      builds,
		version:      1,
		nextBuild:    1,
		nextEvent:    1,
		nextAuditSeq: 1,
		signIn:       newSignInState(),

		nextNotification: 1,

		builds:        radix.New[*Build](),
		jobs:          radix.New[*Job](),
		nodes:         radix.New[*Node](),
		keys:          radix.New[BuildID](),
		outbox:        radix.New[Transition](),
		live:          radix.New[struct{}](),
		unfinished:    radix.New[int](),
		queued:        radix.New[*Job](),
		held:          radix.New[*Job](),
		placed:        radix.New[*Job](),
		groups:        radix.New[*Job](),
		secrets:       radix.New[*Secret](),
		caches:        radix.New[*CacheEntry](),
		results:       radix.New[*JobResult](),
		schedules:     radix.New[*Schedule](),
		auditEvents:   radix.New[*AuditEvent](),
		timelines:     radix.New[*timeline](),
		remotes:       radix.New[*Remote](),
		heads:         radix.New[*Head](),
		apiTokens:     radix.New[*APIToken](),
		workerTokens:  radix.New[*WorkerToken](),
		targets:       radix.New[*NotificationTarget](),
		notifications: radix.New[*Notification](),
		repos:         radix.New[*Repo](),
		settings:      radix.New[*Setting](),
		commitRecords: radix.New[*commitRecord](),
		branchRecords: radix.New[*branchRecord](),
		statusSlots:   radix.New[uint64](),
		jobStatuses:   radix.New[uint64](),
		commits:       radix.New[BuildID](),
		pushes:        radix.New[BuildID](),
	}
}

// Index returns the index of the last applied Raft log entry.
func (s *State) Index() uint64 { return s.index }

// Now returns the leader's time at the last command. It goes back if a clock is corrected.
func (s *State) Now() time.Time { return s.now }

// Epoch returns the cluster's generation, which is the first part of every fence token.
func (s *State) Epoch() uint64 { return s.epoch }

// Build looks up a build.
func (s *State) Build(id BuildID) (*Build, bool) { return s.builds.Get(id.key()) }

// BuildByKey returns the newest build with the given key.
func (s *State) BuildByKey(key string) (*Build, bool) {
	id, ok := s.keys.Get([]byte(key))
	if !ok {
		return nil, false
	}
	return s.Build(id)
}

// Builds yields the builds with an ID lower than before, newest first. If before is 0, it yields all of them.
func (s *State) Builds(before BuildID) iter.Seq[*Build] {
	return func(yield func(*Build) bool) {
		it := s.builds.Root().ReverseIterator()
		if before > 0 {
			it.SeekReverseLowerBound((before - 1).key())
		}
		for {
			_, b, ok := it.Previous()
			if !ok || !yield(b) {
				return
			}
		}
	}
}

// LiveBuilds counts the builds that have not ended.
func (s *State) LiveBuilds() int { return s.live.Len() }

// BuildCount counts the builds in the state. Manifest.Builds counts the archived ones.
func (s *State) BuildCount() int { return s.builds.Len() }

// Job looks up a job.
func (s *State) Job(id JobID) (*Job, bool) { return s.jobs.Get(id.key()) }

// Jobs yields a build's jobs in order, starting with the plan job.
func (s *State) Jobs(build BuildID) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		it := s.jobs.Root().Iterator()
		it.SeekPrefix(build.key())
		eachJob(it, yield)
	}
}

// Queued yields the jobs that wait for a node, the oldest build's first.
func (s *State) Queued() iter.Seq[*Job] {
	return func(yield func(*Job) bool) { eachJob(s.queued.Root().Iterator(), yield) }
}

// QueuedCount counts the jobs that wait for a node.
func (s *State) QueuedCount() int { return s.queued.Len() }

// Held yields the jobs that await approval, the oldest build's first.
func (s *State) Held() iter.Seq[*Job] { return values(s.held) }

// Placed yields the jobs that are placed on a node.
func (s *State) Placed(node NodeID) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		it := s.placed.Root().Iterator()
		it.SeekPrefix(placedPrefix(node))
		eachJob(it, yield)
	}
}

// AllPlaced yields all placed jobs, grouped by node.
func (s *State) AllPlaced() iter.Seq[*Job] {
	return func(yield func(*Job) bool) { eachJob(s.placed.Root().Iterator(), yield) }
}

// PlacedCount counts the placed jobs on all nodes.
func (s *State) PlacedCount() int { return s.placed.Len() }

// Node looks up a node.
func (s *State) Node(id NodeID) (*Node, bool) { return s.nodes.Get([]byte(id)) }

// Nodes yields all nodes, ordered by ID.
func (s *State) Nodes() iter.Seq[*Node] { return values(s.nodes) }

// Sinks returns the enabled consumers of transitions.
func (s *State) Sinks() SetSinks { return s.sinks }

// Outbox yields the unacknowledged transitions with a Seq greater than after.
func (s *State) Outbox(after uint64) iter.Seq[Transition] {
	return func(yield func(Transition) bool) {
		it := s.outbox.Root().Iterator()
		it.SeekLowerBound(seqKey(after + 1))
		for _, t, ok := it.Next(); ok && yield(t); _, t, ok = it.Next() {
		}
	}
}

// OutboxLen returns the number of pending transitions, and the number dropped because the outbox was full.
func (s *State) OutboxLen() (waiting int, dropped uint64) { return s.outboxLen, s.dropped }

// values yields the values of a tree in key order.
func values[T any](tree *radix.Tree[T]) iter.Seq[T] {
	return func(yield func(T) bool) {
		it := tree.Root().Iterator()
		for _, v, ok := it.Next(); ok && yield(v); _, v, ok = it.Next() {
		}
	}
}

func eachJob(it *radix.Iterator[*Job], yield func(*Job) bool) {
	for _, j, ok := it.Next(); ok && yield(j); _, j, ok = it.Next() {
	}
}

func seqKey(seq uint64) []byte { return BuildID(seq).key() }
