package outcomes

// This file runs the real code. It proposes the commands that the API and the webhook handlers would.

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/sched"
)

const nodeID = "node"

type cluster struct {
	ctx      context.Context
	git      *remote
	checkout runner.Checkout
	trigger  func(*fsm.Job) fsm.TriggerBuild // returns the command that starts a trigger job's build
	state    *fsm.State
	fleet    sched.Fleet
	calendar *sched.Calendar
	now      time.Time
	attempts map[fsm.JobID]*attempt // of the running jobs
	worker   *compromisedWorker     // nil unless a scenario of the trust model has one
	bug      plantedBug             // nil unless a test checks the model itself

	grantsEngine bool // every job must have a private engine

	// failStart may end an attempt before it starts, and reports whether it has.
	failStart func(*cluster, *attempt) bool
}

// newEmptyCluster returns a cluster with a node and no repositories. The caller must set checkout and trigger.
func newEmptyCluster(ctx context.Context, git *remote, now time.Time) *cluster {
	c := &cluster{
		ctx: ctx, git: git, state: fsm.New(), fleet: sched.Fleet{}, calendar: sched.NewCalendar(), now: now,
		attempts: map[fsm.JobID]*attempt{},
	}
	c.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.addNode(nodeID)
	c.failStart = (*cluster).failSomeStarts
	return c
}

// addNode connects a node with unlimited capacity. Its label "node" is its ID.
func (c *cluster) addNode(id fsm.NodeID, reservedFor ...string) {
	c.addLabeledNode(id, string(id), reservedFor...)
}

func (c *cluster) addLabeledNode(id fsm.NodeID, label string, reservedFor ...string) {
	c.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: id, Name: string(id), Incarnation: 1, Capacity: pipeline.Resources{CPU: 1 << 30, Memory: 1 << 50},
		Labels: map[string]string{"node": label}, ReservedFor: reservedFor,
		Allow: pipeline.Allowlist{"docker", "engine", "image-build"},
	}}})
	c.fleet[id] = sched.Presence{Incarnation: 1, Connected: true}
}

func newCluster(ctx context.Context, s *scenario, git *remote, now time.Time) *cluster {
	c := newEmptyCluster(ctx, git, now)
	c.checkout, c.trigger = &checkout{git: git, files: cachedFiles(s)}, c.triggerHead
	c.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.KindGitHub, URL: "https://git.example", Sealed: []byte("token"), JobStatuses: true,
	}}})
	for _, repo := range []string{appRepo, downstreamRepo} {
		c.must(fsm.Command{AddRepo: &fsm.AddRepo{
			Name: repo, CloneURL: cloneURL(repo), DefaultBranch: "main", By: "admin",
			Settings: []fsm.SettingValue{
				{Name: fsm.AllowTriggersSetting, Value: appRepo + fsm.AnyRefSuffix},
				{Name: "pull-request-comments", Value: "true"},
			},
		}})
		for _, env := range []fsm.SetEnvironment{
			{Name: staging}, {Name: production, Approvers: []string{"approver"}}, {Name: legacy, RequireRollback: new(false)},
		} {
			env.Repo, env.By = repo, "admin"
			c.must(fsm.Command{SetEnvironment: &env})
		}
	}
	if s.Engine {
		c.grantEngine()
	}
	return c
}

// grantEngine grants all repositories the capability engine, which must change no outcome.
func (c *cluster) grantEngine() {
	set := []fsm.SettingValue{{Name: fsm.CapabilitiesSetting, Value: "engine"}}
	c.must(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: set, By: "admin"}})
	c.grantsEngine = true
}

func cachedFiles(s *scenario) func(repo string, v variant) map[string]string {
	cache := map[string]map[variant]map[string]string{appRepo: {}, downstreamRepo: {}}
	pipelines := s.byRepo()
	return func(repo string, v variant) map[string]string {
		if cache[repo][v] == nil {
			cache[repo][v] = pipelineFiles(pipelines[repo], v)
		}
		return cache[repo][v]
	}
}

func cloneURL(repo string) string { return "https://git.example/" + repo }

func (c *cluster) propose(command fsm.Command) error { return c.execute(command).Err }

func (c *cluster) execute(command fsm.Command) fsm.Result {
	command.At = c.now
	next, results := fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command})
	c.state = next
	return results[0]
}

// must proposes a command that is always valid. check reports the panic.
func (c *cluster) must(command fsm.Command) {
	if err := c.propose(command); err != nil {
		panic(fmt.Sprintf("%v was rejected: %v", command, err))
	}
}

// apply is like model.apply, but returns the reason for a rejection.
func (c *cluster) apply(e *event, w *webhook, elapsed time.Duration) error {
	c.now = c.now.Add(elapsed)
	err := c.submit(e, w)
	c.settle()
	return err
}

func (c *cluster) submit(e *event, w *webhook) error {
	key := fmt.Sprint("request-", c.state.Index())
	id, j := fsm.BuildID(e.Build), c.find(e)
	switch {
	case w != nil:
		commit := w.fsmCommit(key)
		if e.CatchUp {
			commit.Delivery = ""
			commit.Previous = ""
		}
		return c.propose(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit, Missed: e.CatchUp}})
	case e.isActivity():
		commit := c.activityCommit(e, key)
		return c.propose(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit}})
	case e.Do == doStart:
		add := &fsm.AddBuild{Key: key, Commit: c.manualCommit(branchOf(e), e.Event), By: key, Rollback: e.Rollback}
		if e.Input {
			add.Inputs = map[string]string{"go": "yes"}
		}
		if e.Workflow != "" {
			add.Commit.Workflow = e.Workflow + ".yml"
		}
		return c.propose(fsm.Command{AddBuild: add})
	case e.Do == doRestore:
		c.restore(e.Survive)
		c.must(fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{By: key}})
		c.listRemotes()
	case e.Do == doFinish:
		c.finish(j, e)
	case e.Do == doApprove || e.Do == doReject:
		return c.propose(fsm.Command{DecideJob: &fsm.DecideJob{Job: j.ID, Approve: e.Do == doApprove, By: key, Rollback: e.Rollback}})
	case e.Do == doCancel && j != nil:
		return c.propose(fsm.Command{CancelJob: &fsm.CancelJob{Job: j.ID, By: key}})
	case e.Do == doCancel:
		b, _ := c.state.Build(id)
		return c.propose(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id, By: key, Force: b.CanceledBy != ""}})
	case e.Do == doRetry || e.Do == doRetryFailed:
		b, _ := c.state.Build(id)
		add := &fsm.AddBuild{
			Key: key, Commit: b.Commit, Inputs: b.Inputs, RetryOf: id, Failed: e.Do == doRetryFailed, By: key, Rollback: e.Rollback,
		}
		if j != nil {
			add.RetryJob = j.ID.Seq
		}
		return c.propose(fsm.Command{AddBuild: add})
	}
	return nil
}

func (w *webhook) fsmCommit(delivery string) fsm.Commit {
	c := fsm.Commit{
		Repo: w.ref.repo, CloneURL: cloneURL(w.ref.repo), Ref: w.ref.name, SHA: w.commit.sha, Event: fsm.Event(w.event),
		Forge: "github", Delivery: delivery, Previous: strings.Repeat("0", 40), Fork: w.fork,
	}
	if w.before != nil {
		c.Previous, c.Before = w.before.sha, w.before.sha
	}
	switch {
	case c.Event != fsm.EventPullRequest:
	case c.InMergeQueue():
		c.PullRequest, c.Base, c.Previous = 1, "main", ""
	default:
		c.PullRequest, c.Base, c.Before = int(c.Ref[len("refs/pull/")]-'0'), "main", ""
	}
	return c
}

func (c *cluster) manualCommit(r ref, whenEvent string) fsm.Commit {
	commit := fsm.Commit{
		Repo: r.repo, CloneURL: cloneURL(r.repo), Ref: r.name, SHA: c.git.heads[r].sha, Event: fsm.EventManual,
		Unverified: true, WhenEvent: fsm.Event(whenEvent),
	}
	if commit.WhenEvent == fsm.EventPullRequest {
		commit.Base = "main"
	}
	return commit
}

// find returns the job of an event, or nil.
func (c *cluster) find(e *event) *fsm.Job {
	for j := range c.state.Jobs(fsm.BuildID(e.Build)) {
		if j.ID.Seq > 0 && nameOf(j) == e.Job {
			return j
		}
	}
	return nil
}

// nameOf returns the name that the model has for a job. It is unique in the build, and stays the same when a
// placeholder becomes a plan job.
func nameOf(j *fsm.Job) string {
	spec := j.Spec
	if j.IsFollowUp() {
		spec = j.Placeholder
	}
	switch {
	case spec.Deferred == nil:
		return j.Name
	case spec.Deferred.File != "":
		return spec.Name + "/"
	}
	return "plan " + spec.Name
}

func (c *cluster) view() (v view) {
	for id := range fsm.BuildID(c.state.BuildCount()) {
		b, _ := c.state.Build(id + 1)
		line := buildView{
			commit: c.git.commits[b.Commit.SHA].id, outcome: status(b.Outcome()), result: status(b.Result()), duration: b.Duration(),
		}
		for j := range c.state.Jobs(b.ID) {
			if j.ID.Seq > 0 {
				line.jobs = append(line.jobs, jobView{nameOf(j), status(j.Status), j.Status == fsm.Running && j.CanceledBy != ""})
			}
		}
		v.builds = append(v.builds, line)
	}
	builds := (*history.Store)(nil).View(c.ctx, c.state)
	for i, r := range viewedBranches {
		if st := builds.BranchStatus(r.repo, r.branch()); st.Build != nil {
			v.branches[i] = status(st.Result)
		} else if st.Running {
			v.branches[i] = running
		}
	}
	for i, e := range viewedEnvironments {
		if env, _ := c.state.Environment(e.repo, e.name); env.Current != nil {
			v.environments[i] = c.git.commits[env.Current.SHA].id
		}
	}
	return v
}
