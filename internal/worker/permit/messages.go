package permit

import (
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// Limits on a worker's claims. The timeouts would otherwise delay the failover of other nodes' jobs.
const (
	maxNames      = 1000 // of mirrors, and of images
	maxNameLength = 500
	maxFenceGrace = link.DefaultLost / 10
	maxCapacity   = 1 << 50
)

// Hello returns the hello that the scheduler gets in place of the worker's.
func (w Worker) Hello(claimed *link.Hello) *link.Hello {
	node := claimed.Node
	node.ID = w.ID
	node.Capacity = pipeline.Resources{
		CPU: clamp(node.Capacity.CPU), Memory: clamp(node.Capacity.Memory), Disk: clamp(node.Capacity.Disk),
	}
	return &link.Hello{
		Node: w.Token.Registration(node), Runs: claimed.Runs, Have: names(claimed.Have), Images: names(claimed.Images),
		DiskFull: claimed.DiskFull, Problem: display.Line(claimed.Problem, maxNameLength), StateVersion: claimed.StateVersion,
		Lost: link.DefaultLost, FenceGrace: min(max(claimed.FenceGrace, time.Second), maxFenceGrace), NoExec: claimed.NoExec,
	}
}

func clamp(quantity int64) int64 { return min(max(quantity, 0), maxCapacity) }

func names(claimed []string) []string {
	return slices.DeleteFunc(claimed[:min(len(claimed), maxNames)], func(name string) bool { return len(name) > maxNameLength })
}

// Beat returns the heartbeat that the scheduler gets in place of the worker's.
func Beat(claimed *link.Beat) *link.Beat {
	beat := *claimed
	beat.Have, beat.Images = names(beat.Have), names(beat.Images)
	if cpu := beat.Load.CPU; !(cpu >= 0 && cpu < maxCapacity) { // JSON cannot encode NaN
		beat.Load.CPU = 0
	}
	beat.Load.Memory, beat.Load.Disk = clamp(beat.Load.Memory), clamp(beat.Load.Disk)
	beat.Load.Problem = display.Line(beat.Load.Problem, maxNameLength)
	return &beat
}

// Work returns the part of an attempt's work that the worker gets. Its secrets still have the cluster's encryption.
func (w Worker) Work(ref fsm.AttemptRef, full *link.Work) *link.Work {
	j, _, ok := w.attempt(ref)
	refusal := "the attempt has ended"
	if ok {
		refusal = w.state.WorkerRefusal(w.Token, j)
	}
	if refusal != "" { // the job's trust level has changed since it was placed
		return &link.Work{Kind: full.Kind, Name: full.Name, Spec: &pipeline.Job{Name: full.Name}, Refusal: refusal}
	}
	work := *full
	work.Access, work.GitPeers = cloneAccess(full), w.gitNodes(j)
	work.Includes = slices.Clone(full.Includes)
	for i := range work.Includes { // the plan job has stored the actions of these repositories
		work.Includes[i].Access = nil
	}
	return &work
}

// cloneAccess returns the credentials that a worker gets for submodules and LFS files. It fetches the commit itself through
// a node. A connected forge is only named, because its credentials are for all repositories.
func cloneAccess(work *link.Work) *fsm.CloneAccess {
	if fetched := clone(work.Spec); work.Access == nil || !fetched.Submodules && !fetched.LFS {
		return nil
	}
	access := *work.Access
	if access.Forge != nil {
		access.Forge = &fsm.ForgeCredentials{}
	}
	if work.FromFork() {
		access.Credentials, access.DeployKey = nil, nil
	}
	return &access
}

// clone returns what a job fetches, including its checkout steps.
func clone(job *pipeline.Job) pipeline.Clone {
	all := job.Clone
	if spec := job.StepRuntime(); spec != nil {
		for _, c := range spec.Checkouts {
			all.Submodules, all.LFS = all.Submodules || c.Submodules, all.LFS || c.LFS
		}
	}
	return all
}

const maxGitNodes = 4

// gitNodes returns the nodes through which a job's commit can be fetched. The one that planned the build comes first,
// because it has the commit.
func (w Worker) gitNodes(j *fsm.Job) (nodes []fsm.NodeID) {
	plan, ok := w.state.Job(fsm.JobID{Build: j.ID.Build})
	if !ok {
		return nil
	}
	planned, _ := plan.Current()
	for n := range w.state.Nodes() {
		if n.Worker != nil { // the hexadecimal IDs of members sort first
			break
		}
		if _, refusal := w.state.Reservation(n, plan); refusal == "" {
			nodes = append(nodes, n.ID)
		}
	}
	nodes = fsm.Rank(j.Repo, nodes)
	if i := slices.Index(nodes, planned.Node); i > 0 {
		nodes = slices.Insert(slices.Delete(nodes, i, i+1), 0, planned.Node)
	}
	return nodes[:min(len(nodes), maxGitNodes)]
}

// Receipts verifies that the worker has uploaded a file, and returns it with its real size and holders.
type Receipts func(claimed fsm.Blob) (fsm.Blob, bool)

// Report returns the report that the scheduler gets in place of the worker's. ok is false if the attempt is not one of the
// worker's, or if the report must be rejected as stale.
func (w Worker) Report(claimed link.Report, uploaded Receipts) (r link.Report, ok bool) {
	j, _, ok := w.attempt(claimed.Ref)
	if !ok {
		return r, false
	}
	r = link.Report{ID: claimed.ID, Ref: claimed.Ref, Started: true, Waiting: claimed.Waiting}
	switch {
	case claimed.Outcome != nil:
		r.Outcome = w.outcome(j, claimed.Ref, *claimed.Outcome, uploaded)
	case claimed.Checkpoint != nil:
		stored := w.checkpoints(claimed.Ref, []fsm.Checkpoint{*claimed.Checkpoint}, uploaded)
		if len(stored) == 0 {
			return r, false
		}
		r.Checkpoint = &stored[0]
	case claimed.Ready:
		r = link.Report{ID: claimed.ID, Ref: claimed.Ref, Ready: true}
	}
	return r, true
}

func (w Worker) checkpoints(ref fsm.AttemptRef, claimed []fsm.Checkpoint, uploaded Receipts) (valid []fsm.Checkpoint) {
	for _, c := range claimed {
		var ok bool
		if c.Blob, ok = uploaded(c.Blob); ok && c.Attempt == ref && w.Runs(ref) == nil {
			valid = append(valid, c)
		}
	}
	return valid
}

// causes lists the causes with which a runner ends an attempt. Each other value would add series to the metrics.
var causes = []fsm.Cause{
	fsm.CauseFailure, fsm.CauseTimeout, fsm.CauseOOM, fsm.CauseImagePull, fsm.CauseCheckout, fsm.CauseEngine,
	fsm.CauseNodeLost, fsm.CauseCanceled, fsm.CauseConfig, fsm.CauseRejected, fsm.CauseDenied,
}

// outcome keeps the fields that a job with steps reports. Those of plan jobs decide about trust and about other builds.
func (w Worker) outcome(j *fsm.Job, ref fsm.AttemptRef, claimed fsm.Outcome, uploaded Receipts) *fsm.Outcome {
	lost := func(message string) *fsm.Outcome {
		return &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Message: message, LogBytes: claimed.LogBytes}
	}
	if refusal := w.state.WorkerRefusal(w.Token, j); refusal != "" {
		return lost("its worker may no longer run it: " + refusal)
	}
	if !claimed.Status.Terminal() || claimed.Status == fsm.Skipped { // a skipped job has no attempt
		return lost("its worker reported an invalid status")
	}
	c := &claimed
	o := &fsm.Outcome{
		Status: c.Status, Cause: c.Cause, ExitCode: c.ExitCode, Message: c.Message, Permanent: c.Permanent, Steps: c.Steps,
		LogBytes: c.LogBytes, LogOneCopy: c.LogOneCopy, LogUnwritten: c.LogUnwritten, Warnings: c.Warnings,
		PeakMemory: c.PeakMemory, CPUTime: c.CPUTime, Throttled: c.Throttled, BuildCache: c.BuildCache,
		Unstarted: c.Unstarted, FailedStart: c.FailedStart, MemoryShortage: c.MemoryShortage,
		Tests: c.Tests, TestList: c.TestList, Durations: c.Durations, Coverage: c.Coverage,
		Outputs: c.Outputs, LiteralOutputs: c.LiteralOutputs, Summary: c.Summary, EnvironmentURL: c.EnvironmentURL,
		Generated: c.Generated, DeletedArtifacts: c.DeletedArtifacts, Checkpoints: w.checkpoints(ref, c.Checkpoints, uploaded),
		Commits: c.Commits, CheckedOut: c.CheckedOut,
	}
	if !slices.Contains(causes, o.Cause) {
		o.Cause = ""
	}
	if c.Artifacts != nil {
		artifacts, ok := *c.Artifacts, false
		if artifacts.Archive, ok = uploaded(artifacts.Archive); !ok {
			return lost("its worker could not upload the artifacts")
		}
		o.Artifacts = &artifacts
	}
	if c.Reuse != nil {
		w.addReuse(o, j, c.Reuse)
	}
	return o
}

// addReuse adds the claim that a job has stored or reused a result, if it has the right to that.
func (w Worker) addReuse(o *fsm.Outcome, j *fsm.Job, claimed *fsm.ReuseReport) {
	b, _ := w.state.Build(j.ID.Build)
	switch i := slices.Index(w.state.JobGrant(b, j).ResultScopes, claimed.Scope); {
	case i == 0 && claimed.From == nil:
		o.Reuse = claimed
		return
	case i < 0 || claimed.From == nil:
		return
	}
	result, ok := w.state.JobResult(j.Repo, []string{claimed.Scope}, j.Name, claimed.Key)
	if !ok || result.Key != claimed.Key {
		return
	}
	if w.mayHaveReplaced(result, *claimed.From, j) {
		o.Reuse = &fsm.ReuseReport{Scope: result.Scope, From: claimed.From} // without a key, it changes no result
		return
	}

	o.Reuse = &fsm.ReuseReport{Scope: result.Scope, Key: result.Key, From: &result.Job}
	if a, stored := o.Artifacts, result.Artifacts; a != nil && stored != nil { // Apply copies them to the result
		a.Files, a.Bytes, a.Named = stored.Files, stored.Bytes, stored.Named
		if a.ExpireIn != 0 {
			a.ExpireAt = w.state.Now().Add(a.ExpireIn)
			a.ExpireIn = 0
		}
		if stored.ExpireAt.IsZero() || a.ExpireAt.Before(stored.ExpireAt) {
			a.ExpireAt = stored.ExpireAt
		}
	}
}

// mayHaveReplaced reports whether a result may have replaced that of source since j looked it up.
func (w Worker) mayHaveReplaced(result *fsm.JobResult, source fsm.JobID, j *fsm.Job) bool {
	if source == result.Job {
		return false
	}
	if old, ok := w.state.Job(source); ok {
		return old.Repo == j.Repo && old.Name == j.Name && old.Status == fsm.Passed
	}
	return source.Build != 0 && source.Build < max(j.ID.Build, result.Job.Build) // it may be archived
}
