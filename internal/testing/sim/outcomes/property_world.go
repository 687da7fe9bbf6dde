package outcomes

// This file runs a propertyScenario on the real code, and passes what users see to an observer.

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

var propertyBranches = []string{"main", "dev", "topic"}

type propertyWorld struct {
	*cluster
	scenario *propertyScenario
	seen     *observer

	eventID int
	builds  map[fsm.BuildID]*seenBuild
	newest  fsm.BuildID
	open    []openJob
	started map[*attempt]*execution // nil while the attempt waits at its manual step

	// These are set by the first doArchive.
	dataDir  string
	store    *history.Store
	archiver *history.Archiver
}

// openJob is a job that is on a node or awaits approval.
type openJob struct {
	*fsm.Job
	build *seenBuild
	held  bool
}

// newPropertyWorld returns a world in which nothing was pushed yet. The caller must call end.
func newPropertyWorld(ctx context.Context, s *propertyScenario) *propertyWorld {
	git := newRemote()
	w := &propertyWorld{
		cluster: newEmptyCluster(ctx, git, trustStart), scenario: s, seen: newObserver(git),
		builds: map[fsm.BuildID]*seenBuild{}, started: map[*attempt]*execution{},
	}
	w.checkout = &revisionCheckout{&checkout{git: git}, w.seen.revisions}
	w.trigger = w.triggerHead

	root := git.heads[refNamed("main")]
	git.heads[refNamed(otherBase)] = root
	w.seen.revisions[root] = s.revise(&revision{}, &propertyEvent{})
	w.seen.revisions[git.heads[ref{downstreamRepo, mainRef}]] = deploymentRevision()

	w.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.KindGitHub, URL: "https://git.example", Sealed: []byte("token"), JobStatuses: s.JobStatuses,
	}}})
	w.addRepo(appRepo, fsm.SettingValue{Name: "workflows", Value: fmt.Sprint(s.Workflows)})
	w.addRepo(downstreamRepo, fsm.SettingValue{Name: fsm.AllowTriggersSetting, Value: appRepo + fsm.AnyRefSuffix})

	w.must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: appRepo, Name: secretName, Sealed: []byte("key")}}})

	approvers := []string{"approver"}
	for _, env := range []fsm.SetEnvironment{
		{Repo: appRepo, Name: staging},
		{Repo: appRepo, Name: production, Approvers: approvers},
		{Repo: appRepo, Name: review, Approvers: approvers, RequireRollback: new(false)},
		{Repo: downstreamRepo, Name: staging},
	} {
		env.By = "admin"
		w.must(fsm.Command{SetEnvironment: &env})
	}
	return w
}

func (w *propertyWorld) addRepo(name string, settings ...fsm.SettingValue) {
	w.must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: name, CloneURL: cloneURL(name), DefaultBranch: "main", By: "admin", Settings: settings,
	}})
}

// checkProperties runs a scenario. The result has its violations and its trace.
func checkProperties(ctx context.Context, s *propertyScenario) *observer {
	w := newPropertyWorld(ctx, s)
	for _, e := range s.Events {
		w.step(e)
	}
	return w.end()
}

// end lets all commands end, and deletes the archive.
func (w *propertyWorld) end() *observer {
	w.step(propertyEvent{Do: doRun})
	if err := w.state.Verify(); err != nil {
		w.seen.violate("invalid-state", "%v", err)
	}
	if len(w.open) == 0 && w.state.LiveBuilds() > 0 {
		w.seen.violate("endless-build", "a build has not ended, although no job runs or awaits approval")
	}

	os.RemoveAll(w.dataDir)
	return w.seen
}

func (w *propertyWorld) step(e propertyEvent) {
	defer func() {
		if r := recover(); r != nil {
			w.seen.violate("panic", "%v\n%s", r, debug.Stack())
		}
	}()

	w.eventID = e.ID
	if e.Do != doRun {
		w.act(&e)
		w.observe()
		return
	}

	for {
		i := slices.IndexFunc(w.open, func(j openJob) bool { return !j.held && e.selects(j.build) })
		if i < 0 {
			return
		}
		w.endCommand(w.open[i], "")
		w.observe()
	}
}

// observe lets narwhal react to an action, and checks the properties.
func (w *propertyWorld) observe() {
	w.settle()
	quiet := w.observeJobs()
	w.deliverStatuses()

	builds := w.store.View(w.ctx, w.state)
	for _, branch := range propertyBranches {
		if r := refNamed(branch); w.git.reported[r] != nil {
			shown := builds.BranchStatus(appRepo, branch)
			var linked *seenBuild
			if shown.Build != nil {
				linked = w.builds[shown.Build.ID]
			}
			w.seen.showBadge(r, colorOf(shown.Result), linked)
		}
	}
	if quiet {
		w.seen.checkQuiet()
		w.observeWorkflowBadges(builds)
	}
	if err := builds.Err(); err != nil {
		panic(err)
	}

	w.seen.advance()
	w.now = w.now.Add(time.Second)
}

// observeWorkflowBadges checks the badge of each workflow that has failed on main.
func (w *propertyWorld) observeWorkflowBadges(builds *history.View) {
	for _, x := range w.seen.executions {
		if !w.scenario.Workflows || x.exit != exitFail || x.build.ref.name != mainRef {
			continue
		}
		if shown := builds.WorkflowStatus(appRepo, x.job.workflow()+".yml", "main"); colorOf(shown.Result) == green {
			w.seen.checkGreenWorkflow(x, w.builds[shown.Build.ID])
		}
	}
}

// observeJobs finds the new builds and commands. It reports whether each build has ended or awaits approval.
func (w *propertyWorld) observeJobs() (quiet bool) {
	w.findBuilds()
	w.open = nil
	w.seen.held = nil

	var live []fsm.BuildID
	for b := range w.state.Builds(0) {
		if !b.Status.Terminal() {
			live = append(live, b.ID)
		}
	}
	slices.Sort(live)

	for _, id := range live {
		for j := range w.state.Jobs(id) {
			w.observeJob(j)
		}
	}
	w.settle() // a job may have reached its manual step

	return !slices.ContainsFunc(live, func(id fsm.BuildID) bool {
		b, _ := w.state.Build(id)
		return b.Outcome() != fsm.AwaitingApproval
	})
}

// findBuilds records the new builds. A triggered build counts as a part of the build that has triggered it.
func (w *propertyWorld) findBuilds() {
	for {
		b, ok := w.state.Build(w.newest + 1)
		if !ok {
			return
		}
		w.newest = b.ID

		isInvalid := w.seen.revisions[w.git.commits[b.Commit.SHA]].isInvalid
		if b.Cause == fsm.CauseConfig && !isInvalid || b.Cause == fsm.CauseCheckout {
			w.seen.violate("invalid-file", "build %d: %s", b.ID, b.Message)
		}
		if b.Commit.Repo == downstreamRepo {
			w.builds[b.ID] = w.builds[b.Upstream.Job.Build]
			w.seen.logf("  build %d triggers build %d", b.Upstream.Job.Build, b.ID)
			continue
		}

		c := &b.Commit
		w.builds[b.ID] = w.seen.addBuild(seenBuild{
			id: int(b.ID), eventID: w.eventID, ref: ref{appRepo, c.Ref}, commit: w.git.commits[c.SHA],
			event: string(c.StatusEvent()), base: c.Base, labels: c.Labels,
		})
		if c.Event == workflowRun && b.RetryOf == 0 {
			w.builds[b.ID].follow(w.builds[fsm.BuildID(c.Activity.Run.Build)])
		}
	}
}

func (w *propertyWorld) observeJob(j *fsm.Job) {
	a := w.attempts[j.ID]
	onNode := j.Status == fsm.Running && a != nil
	if !onNode && j.Status != fsm.Held {
		return
	}

	open := openJob{Job: j, build: w.builds[j.ID.Build], held: !onNode}
	if x, known := w.started[a]; onNode && x == nil && j.CanceledBy == "" {
		current, _ := j.Current()
		open.held = a.work.Spec.Steps[0].When.Manual && len(current.Decisions) == 0
		switch {
		case !open.held:
			w.started[a] = w.seen.start(open.build, keyOf(j.Name))
			w.observeCheckout(j, w.started[a])
		case !known:
			w.started[a] = nil
			w.must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: a.ref, Waiting: []string{commandStep}}})
		}
	}

	w.open = append(w.open, open)
	if open.held {
		w.seen.hold(buildJob{open.build, keyOf(j.Name)})
	}
}

// observeCheckout checks what the job would get from a first step that checks out the build's branch by its name.
func (w *propertyWorld) observeCheckout(j *fsm.Job, x *execution) {
	head := w.git.heads[x.build.ref]
	if j.Repo != appRepo || head == nil || head == x.build.commit {
		return
	}
	if slices.ContainsFunc(x.build.revision.jobs, deploysWithoutEnvironment) { // the file does not show that it deploys
		return
	}

	b, _ := w.state.Build(j.ID.Build)
	switch rule := w.state.OwnRefRule(b, j); {
	case rule.IgnoresHead():
		w.seen.checkOldCheckout(x)
	case !rule.Guarded: // otherwise the step fails
		w.seen.checkNewCheckout(x)
	}
}

// endCommand ends a job that is on a node. If narwhal has asked the node to stop it, the command has no effect.
func (w *propertyWorld) endCommand(j openJob, exit string) {
	x := w.started[w.attempts[j.ID]]
	switch {
	case j.CanceledBy != "":
		exit = exitStopped
	case x.job.NoWait: // the author has chosen not to see a failure
		exit = ""
	case exit == "" && x.job.role() == roleTest && w.seen.broken[x.build.commit.version(x.job.dir())]:
		exit = exitFail
	case exit == "" && x.job.role() == roleSmoke && w.seen.smokeFails[x.build.commit]:
		exit = exitFail
	}

	e := &event{Exit: exit, Count: 1}
	if x != nil {
		w.seen.finish(x, exit)
	}
	if x != nil && strings.Contains(x.build.revision.touched, x.job.dir()) {
		e.Flag = true
		e.Count = 2
	}
	w.finish(j.Job, e)
}

// deliverStatuses empties the forge's queue. It reads a notification as package notice does.
func (w *propertyWorld) deliverStatuses() {
	var deliveries []fsm.Command
	for n := range w.state.Notifications(forgeName) {
		deliveries = append(deliveries, fsm.Command{At: w.now, SettleNotice: &fsm.RecordDelivery{
			To: n.To, Seq: n.Seq, Try: n.Tries, Answer: fsm.DeliveryResult{Fate: fsm.Delivered},
		}})
		c := &n.Build.Commit
		if n.Comment || c.Repo != appRepo {
			continue
		}

		name := "narwhal/" + string(c.StatusEvent())
		result := n.Build.Result()
		var job jobKey
		if n.Job != nil {
			name += "/" + n.Job.Name
			result = n.Job.Status
			job = keyOf(n.Job.Name)
		}
		if n.Job != nil && n.Job.Workflow != "" {
			name = n.Job.Name
		}
		if result == fsm.Skipped {
			result = fsm.Passed
		}
		w.seen.showStatus(w.git.commits[c.SHA], name, string(c.StatusEvent()), job, colorOf(result))
	}

	if deliveries != nil {
		w.state, _ = fsm.Apply(w.state, w.state.Index()+1, 1, deliveries)
	}
}

func colorOf(s fsm.Status) color {
	switch s {
	case fsm.Passed:
		return green
	case fsm.Failed, fsm.Errored, fsm.Canceled:
		return red
	}
	return gray
}

// archiveBuilds runs the real archiver once.
func (w *propertyWorld) archiveBuilds() (err error) {
	if w.store == nil {
		log := slog.New(slog.DiscardHandler)
		if w.dataDir, err = os.MkdirTemp("", "narwhal-properties-"); err != nil {
			return err
		}
		if w.store, err = history.Open(w.dataDir, nil, log); err != nil {
			return err
		}

		w.archiver = history.NewArchiver(history.ArchiverConfig{
			Store: w.store, Window: 1, Log: log,
			State:     func() *fsm.State { return w.state },
			Propose:   func(_ context.Context, c fsm.Command) error { return w.propose(c) },
			Replicate: func(context.Context, *fsm.Segment) error { return nil },
		})
	}

	_, err = w.archiver.Archive(w.ctx)
	return err
}
