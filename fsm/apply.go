package fsm

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Apply applies the commands of one Raft log entry to s, in order, and returns the new state and one Result per
// command. A rejected command changes nothing and does not affect the other commands in the entry. The closing of a pull
// request counts even if it starts no build.
//
// Apply is deterministic: the same state and entry produce the same state on every node. It takes the time from the
// commands.
func Apply(s *State, index, term uint64, commands []Command) (*State, []Result) {
	tx := begin(s, index)
	tx.term = term
	results := make([]Result, len(commands))
	for i := range commands {
		tx.unsettled = commands[i].Unsettled
		tx.newHolders = nil
		tx.setTime(commands[i].At)
		results[i] = tx.apply(&commands[i])
		results[i].Index = index
		tx.checkDeployments()
		if tx.version >= stateversion.AwaitingApproval {
			tx.updateAwaitingApproval()
		}
	}
	return tx.commit(), results
}

// txn is a mutable copy of a State. It exists only during one call of Apply.
type txn struct {
	State  // scalar fields; commit replaces the trees
	builds radix.Txn[*Build]
	jobs   radix.Txn[*Job]
	nodes  radix.Txn[*Node]
	keys   radix.Txn[BuildID]
	outbox radix.Txn[Transition]
	live   radix.Txn[struct{}]
	queued radix.Txn[*Job]
	held   radix.Txn[*Job]
	placed radix.Txn[*Job]
	groups radix.Txn[*Job]

	unfinished radix.Txn[int]

	secrets       radix.Txn[*Secret]
	caches        radix.Txn[*CacheEntry]
	results       radix.Txn[*JobResult]
	schedules     radix.Txn[*Schedule]
	auditEvents   radix.Txn[*AuditEvent]
	timelines     radix.Txn[*timeline]
	remotes       radix.Txn[*Remote]
	heads         radix.Txn[*Head]
	apiTokens     radix.Txn[*APIToken]
	workerTokens  radix.Txn[*WorkerToken]
	targets       radix.Txn[*NotificationTarget]
	notifications radix.Txn[*Notification]
	repos         radix.Txn[*Repo]
	settings      radix.Txn[*Setting]
	commitRecords radix.Txn[*commitRecord]
	branchRecords radix.Txn[*branchRecord]
	statusSlots   radix.Txn[uint64]
	jobStatuses   radix.Txn[uint64]
	commits       radix.Txn[BuildID]
	pushes        radix.Txn[BuildID]

	at             time.Time     // the proposer's clock, which may be behind State.now
	unsettled      time.Duration // see Command.Unsettled
	term           uint64
	dirtyTimelines map[BuildID]*timeline // copies made by this entry, safe to modify in place

	dirtyBuilds []BuildID // builds that updateAwaitingApproval must check
	newHolders  []BuildID // builds whose wait for a workflow's group has ended in this command
	dirtyRepos  []string  // repositories that checkDeployments must check
	afterRuns   []JobID   // queued jobs that refuseRepeatedJobs must check
	dirtyRuns   []runID   // runs that startWorkflowRuns must check
	changedRuns []BuildID // builds that updateRuns must check
	endedJobs   []JobID   // jobs that updateBranch must record
}

func begin(s *State, index uint64) *txn {
	tx := &txn{
		State:  *s,
		builds: s.builds.Txn(),
		jobs:   s.jobs.Txn(),
		nodes:  s.nodes.Txn(),
		keys:   s.keys.Txn(),
		outbox: s.outbox.Txn(),
		live:   s.live.Txn(),
		queued: s.queued.Txn(),
		held:   s.held.Txn(),
		placed: s.placed.Txn(),
		groups: s.groups.Txn(),

		unfinished: s.unfinished.Txn(),

		secrets:       s.secrets.Txn(),
		caches:        s.caches.Txn(),
		results:       s.results.Txn(),
		schedules:     s.schedules.Txn(),
		auditEvents:   s.auditEvents.Txn(),
		timelines:     s.timelines.Txn(),
		remotes:       s.remotes.Txn(),
		heads:         s.heads.Txn(),
		apiTokens:     s.apiTokens.Txn(),
		workerTokens:  s.workerTokens.Txn(),
		targets:       s.targets.Txn(),
		notifications: s.notifications.Txn(),
		repos:         s.repos.Txn(),
		settings:      s.settings.Txn(),
		commitRecords: s.commitRecords.Txn(),
		branchRecords: s.branchRecords.Txn(),
		statusSlots:   s.statusSlots.Txn(),
		jobStatuses:   s.jobStatuses.Txn(),
		commits:       s.commits.Txn(),
		pushes:        s.pushes.Txn(),
	}
	tx.index = index
	return tx
}

func (tx *txn) commit() *State {
	tx.updateRuns()

	s := tx.State
	s.builds = tx.builds.CommitOnly()
	s.jobs = tx.jobs.CommitOnly()
	s.nodes = tx.nodes.CommitOnly()
	s.keys = tx.keys.CommitOnly()
	s.outbox = tx.outbox.CommitOnly()
	s.live = tx.live.CommitOnly()
	s.queued = tx.queued.CommitOnly()
	s.held = tx.held.CommitOnly()
	s.placed = tx.placed.CommitOnly()
	s.groups = tx.groups.CommitOnly()
	s.unfinished = tx.unfinished.CommitOnly()
	s.secrets = tx.secrets.CommitOnly()
	s.caches = tx.caches.CommitOnly()
	s.results = tx.results.CommitOnly()
	s.schedules = tx.schedules.CommitOnly()
	s.auditEvents = tx.auditEvents.CommitOnly()
	s.timelines = tx.timelines.CommitOnly()
	s.remotes = tx.remotes.CommitOnly()
	s.heads = tx.heads.CommitOnly()
	s.apiTokens = tx.apiTokens.CommitOnly()
	s.workerTokens = tx.workerTokens.CommitOnly()
	s.targets = tx.targets.CommitOnly()
	s.notifications = tx.notifications.CommitOnly()
	s.repos = tx.repos.CommitOnly()
	s.settings = tx.settings.CommitOnly()
	s.commitRecords = tx.commitRecords.CommitOnly()
	s.branchRecords = tx.branchRecords.CommitOnly()
	s.statusSlots = tx.statusSlots.CommitOnly()
	s.jobStatuses = tx.jobStatuses.CommitOnly()
	s.commits = tx.commits.CommitOnly()
	s.pushes = tx.pushes.CommitOnly()
	s.changedBuilds = slices.Sorted(maps.Keys(tx.dirtyTimelines))
	return &s
}

func (tx *txn) apply(c *Command) Result {
	switch {
	case c.AddBuild != nil:
		return tx.addRequestedBuild(c.AddBuild)
	case c.AssignJob != nil:
		return Result{Err: tx.assignJob(c.AssignJob)}
	case c.StartAttempt != nil:
		return Result{Err: tx.startAttempt(c.StartAttempt)}
	case c.FinishAttempt != nil:
		return Result{Err: tx.finishAttempt(c.FinishAttempt)}
	case c.LoseAttempt != nil:
		return Result{Err: tx.loseAttempt(c.LoseAttempt)}
	case c.CancelBuild != nil:
		return Result{Err: tx.cancelBuild(c.CancelBuild)}
	case c.CancelJob != nil:
		return Result{Err: tx.cancelJob(c.CancelJob)}
	case c.DecideJob != nil:
		return Result{Err: tx.decideJob(c.DecideJob)}
	case c.DecideStep != nil:
		return Result{Err: tx.decideStep(c.DecideStep)}
	case c.ExpireAttempt != nil:
		return Result{Err: tx.expireAttempt(c.ExpireAttempt)}
	case c.MoveAttempt != nil:
		return Result{Err: tx.moveAttempt(c.MoveAttempt)}
	case c.TriggerBuild != nil:
		return tx.triggerBuild(c.TriggerBuild)
	case c.FireSchedule != nil:
		return tx.fireSchedule(c.FireSchedule)
	case c.AddRepo != nil, c.ChangeRepo != nil, c.ObserveRepo != nil, c.RenameRepo != nil, c.RemoveRepo != nil:
		return Result{Err: tx.applyRepoCommand(c)}
	case c.AddGrant != nil:
		return tx.addAPIToken(c.AddGrant)
	case c.UpsertNode != nil:
		return Result{Err: tx.upsertNode(c.UpsertNode)}
	case c.SetHealth != nil:
		return Result{Err: tx.setHealth(c.SetHealth)}
	case c.DrainNode != nil:
		return Result{Err: tx.drainNode(c.DrainNode)}
	case c.RemoveNode != nil:
		return Result{Err: tx.removeNode(c.RemoveNode)}
	case c.RemoveDeadNode != nil:
		return Result{Err: tx.removeDeadNode(c.RemoveDeadNode)}
	case c.ChangeWorkerToken != nil:
		return Result{Err: tx.changeWorkerToken(c.ChangeWorkerToken)}
	case c.SetPools != nil:
		return Result{Err: tx.setPools(c.SetPools)}
	case c.ChangePool != nil:
		return Result{Err: tx.changePool(c.ChangePool)}
	case c.SetLeaseBound != nil:
		return Result{Err: tx.setLeaseBound(c.SetLeaseBound)}
	case c.SetSinks != nil:
		return Result{Err: tx.setSinks(c.SetSinks)}
	case c.AckEvents != nil:
		return Result{Err: tx.ackEvents(c.AckEvents)}
	case c.ConfirmRestore != nil:
		tx.confirmRestore(c.ConfirmRestore)
		return Result{}
	case c.RaiseEpoch != nil:
		tx.raiseEpoch(c.RaiseEpoch)
		return Result{}
	default:
		return Result{Err: tx.applyStore(c)}
	}
}

// applyStore applies the commands for secrets, caches, blobs and other data besides builds and nodes.
func (tx *txn) applyStore(c *Command) error {
	switch {
	case c.SetSecret != nil:
		return tx.setSecret(c.SetSecret)
	case c.RemoveSecret != nil:
		return tx.removeSecret(c.RemoveSecret)
	case c.RestrictSecret != nil:
		return tx.restrictSecret(c.RestrictSecret)
	case c.SetEnvironment != nil:
		return tx.setEnvironment(c.SetEnvironment)
	case c.RemoveEnvironment != nil:
		return tx.removeEnvironment(c.RemoveEnvironment)
	case c.StartKeyRotation != nil:
		return tx.startKeyRotation(c.StartKeyRotation)
	case c.UpdateKeyRotation != nil:
		return tx.updateKeyRotation(c.UpdateKeyRotation)
	case c.Reseal != nil:
		return tx.reseal(c.Reseal)
	case c.SetSignInProvider != nil, c.RemoveSignInProvider != nil, c.OpenSession != nil, c.RefreshPerson != nil,
		c.EndSessions != nil, c.ChangeAllowRules != nil:
		return tx.applySignIn(c)
	case c.RemoveGrant != nil:
		return tx.removeAPIToken(c.RemoveGrant)
	case c.SaveCheckpoint != nil:
		return tx.saveCheckpoint(c.SaveCheckpoint)
	case c.SaveCache != nil:
		return tx.saveCache(c.SaveCache)
	case c.UseCache != nil:
		return tx.useCache(c.UseCache)
	case c.DropCache != nil:
		return tx.dropCache(c.DropCache)
	case c.ClearRepo != nil:
		return tx.clearRepo(c.ClearRepo)
	case c.SetBackups != nil:
		return tx.setBackups(c.SetBackups)
	case c.SetIssuerKeys != nil:
		return tx.setIssuerKeys(c.SetIssuerKeys)
	case c.SetACMEFile != nil:
		return tx.setACMEFile(c.SetACMEFile)
	case c.LockACME != nil:
		return tx.lockACME(c.LockACME)
	case c.ForgetLostBuilds != nil:
		return tx.forgetLostBuilds(c.ForgetLostBuilds)
	case c.ChangeHistory != nil:
		return tx.changeHistory(c.ChangeHistory)
	case c.SealLog != nil:
		return tx.sealLog(c.SealLog)
	case c.DropSchedules != nil:
		return tx.dropSchedules(c.DropSchedules)
	case c.RehomeBlob != nil:
		return tx.setBlobHolders(c.RehomeBlob)
	case c.RaiseVersion != nil:
		tx.raiseVersion(c.RaiseVersion)
		return nil
	case c.NoteVisit != nil:
		return tx.recordShellSession(c.NoteVisit)
	case c.SeeHeads != nil:
		return tx.updateRefs(c.SeeHeads)
	case c.SetListener != nil:
		return tx.setTarget(c.SetListener)
	case c.RemoveListener != nil:
		return tx.removeTarget(c.RemoveListener)
	case c.ChangeSettings != nil:
		return tx.changeSettings(c.ChangeSettings)
	case c.RecordAudit != nil:
		return tx.recordAudit(c.RecordAudit)
	case c.SetJobToken != nil:
		return tx.setJobToken(c.SetJobToken)
	case c.SetJobStatuses != nil:
		return tx.setJobStatuses(c.SetJobStatuses)
	case c.SettleNotice != nil:
		return tx.recordDelivery(c.SettleNotice)
	default:
		return fmt.Errorf("%w: no operation is set", ErrInvalid)
	}
}
