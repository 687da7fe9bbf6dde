package outcomes

// This file turns the events of a propertyScenario into the commands that the API and the webhook handlers propose.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/workflow/payload"
)

// otherBase is the base branch of pull request 2. That of pull request 1 is main.
const otherBase = "release"

// refNamed returns a branch or, for a number, a pull request of appRepo.
func refNamed(name string) ref {
	if name == "1" || name == "2" {
		return ref{appRepo, "refs/pull/" + name + "/head"}
	}
	return ref{appRepo, branchPrefix + name}
}

func (e *propertyEvent) selects(b *seenBuild) bool { return e.Of == 0 || e.Of == b.eventID }

func (w *propertyWorld) requestKey() string { return fmt.Sprint("request-", w.state.Index()) }

func (w *propertyWorld) act(e *propertyEvent) {
	if w.newest == 0 && (e.Do != doPush || e.Ref != "") { // a history starts with a push to main
		return
	}

	switch e.Do {
	case doPush:
		if hook := w.moveRef(refNamed(cmp.Or(e.Ref, "main")), e); hook != nil {
			w.sendWebhook(hook.fsmCommit(w.requestKey()))
		}
	case doPullRequest, doLabel, doClose:
		w.changePullRequest(e)
	case doTag:
		w.pushTag(e)
	case doDelete:
		w.deleteRef(e)
	case doStart:
		w.startBuild(e)
	case doTick:
		w.seen.logf("the next hour begins")
		w.now = w.now.Truncate(time.Hour).Add(time.Hour)
	case doArchive:
		w.seen.logf("old builds are archived")
		w.seen.unrelated = doArchive
		if err := w.archiveBuilds(); err != nil {
			panic(err)
		}
	case doRetry, doRetryFailed:
		w.retry(e)
	default:
		w.actOnOpenJob(e)
	}
}

// moveRef applies a push to a branch or pull request. It returns nil if the ref cannot move forward.
func (w *propertyWorld) moveRef(r ref, e *propertyEvent) *webhook {
	before := w.git.reported[r]
	head := w.git.reported[refNamed(e.From)]
	switch {
	case e.Merge && before != nil:
		head = w.mergeMain(before, e)
	case e.From == "":
		parent := cmp.Or(before, w.git.heads[r.main()].ancestor(e.Back))
		head = w.git.commitOn(parent, &event{Touch: e.Touch})
		w.seen.revisions[head] = w.scenario.revise(w.seen.revisions[parent], e)
		w.seen.broken[head.id] = e.Break
		w.seen.smokeFails[head] = e.BreakSmoke
	}
	if head == nil || head == before || before != nil && !head.contains(before) {
		return nil
	}

	w.git.heads[r] = head
	w.git.reported[r] = head
	w.seen.logf("%s moves to commit %d, with the versions %v of a, b and c", r.name, head.id, head.contents)
	if r.name != mainRef {
		w.seen.unrelated = "branch"
	}
	return &webhook{event: e.Do, ref: r, before: before, commit: head}
}

func (w *propertyWorld) pushTag(e *propertyEvent) {
	w.git.tags++
	r := ref{appRepo, fmt.Sprintf("refs/tags/%s-%d", cmp.Or(e.Touch, "a"), w.git.tags)}
	w.git.heads[r] = w.git.heads[r.main()].ancestor(e.Back)

	w.seen.logf("%s is created", r.name)
	w.sendWebhook((&webhook{event: doTag, ref: r, commit: w.git.heads[r]}).fsmCommit(w.requestKey()))
}

func (w *propertyWorld) deleteRef(e *propertyEvent) {
	r := refNamed(e.Ref)
	drop := &fsm.DropSchedules{Repo: appRepo, Branch: e.Ref, By: fsm.ByWebhook}
	for _, b := range w.seen.builds {
		if tag, ok := strings.CutPrefix(b.ref.name, "refs/tags/"); ok && e.Ref == "" {
			r = b.ref
			drop.Tag = tag
		}
	}
	if w.git.heads[r] == nil {
		return
	}

	delete(w.git.heads, r)
	delete(w.git.reported, r)
	w.seen.deleteRef(r)
	w.request(fsm.Command{DropSchedules: drop})
}

func (w *propertyWorld) changePullRequest(e *propertyEvent) {
	r := refNamed(cmp.Or(e.Ref, "1"))
	pull := w.seen.pull(r)
	hook := &webhook{event: doPullRequest, ref: r, commit: w.git.heads[r]}
	if e.Do == doPullRequest {
		hook = w.moveRef(r, e)
	}
	if hook == nil || hook.commit == nil || e.Do != doPullRequest && pull.closedAt > 0 {
		return
	}

	c := hook.fsmCommit(w.requestKey())
	if c.PullRequest == 2 {
		c.Base = otherBase
	}
	if e.Do != doPullRequest {
		c.Activity = &activity.Activity{ID: c.Delivery, Closed: e.Do == doClose}
		c.Previous = ""
	}

	switch {
	case e.Do == doClose:
		c.Action = activity.Closed
		pull.closedAt = w.seen.now
		pull.wasClosed = true
	case e.Do == doLabel:
		c.Activity.Subjects = []string{cmp.Or(e.Label, labelOther)}
		c.Action = toggleLabel(pull, c.Activity.Subject())
		w.seen.unrelated = doLabel
	case pull.closedAt > 0:
		c.Action = activity.Reopened
		c.Reopened = true
		pull.closedAt = 0
	case hook.before == nil:
		c.Action = activity.Opened
	default:
		c.Action = activity.Synchronize
	}

	c.Labels = slices.Clone(pull.labels)
	if w.scenario.Workflows {
		c.Payload = pullPayload(&c)
	}
	w.seen.logf("pull request %d: %s, with the labels %v", c.PullRequest, c.Action, c.Labels)
	w.sendWebhook(c)
}

func toggleLabel(pull *seenPull, label string) (action string) {
	if i := slices.Index(pull.labels, label); i >= 0 {
		pull.labels = slices.Delete(pull.labels, i, i+1)
		return activity.Unlabeled
	}
	pull.labels = append(pull.labels, label)
	return activity.Labeled
}

func pullPayload(c *fsm.Commit) []byte {
	var labels []string
	for _, name := range c.Labels {
		labels = append(labels, fmt.Sprintf(`{"name": %q}`, name))
	}
	return payload.Pack(fmt.Appendf(nil, `{"action": %q, "number": %d, "pull_request": {"number": %[2]d, "labels": %s}}`,
		c.Action, c.PullRequest, list(labels)))
}

func (w *propertyWorld) startBuild(e *propertyEvent) {
	c := w.manualCommit(refNamed("main"), "")
	if w.scenario.Workflows {
		j := w.seen.revisions[w.git.commits[c.SHA]].jobs.find(e.Job)
		if j == nil || !strings.HasPrefix(j.workflow(), "ci") {
			return
		}
		c.Workflow = j.workflow() + ".yml"
	}

	w.seen.logf("a user starts a build of main")
	w.request(fsm.Command{AddBuild: &fsm.AddBuild{Key: w.requestKey(), Commit: c, By: "user"}})
}

func (w *propertyWorld) sendWebhook(c fsm.Commit) {
	w.request(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
}

// request proposes a command as the leader does, after it has recalled the archived builds that the command needs.
func (w *propertyWorld) request(c fsm.Command) fsm.Result {
	if w.archiver != nil {
		recalls, done := w.archiver.Recall(w.ctx, []fsm.Command{c})
		defer done()
		for _, recall := range recalls {
			w.must(recall)
		}
	}

	result := w.execute(c)
	if result.Err != nil {
		w.seen.logf("  narwhal refuses: %v", result.Err)
	}
	return result
}

func (w *propertyWorld) retry(e *propertyEvent) {
	var id fsm.BuildID
	for _, b := range w.seen.builds {
		if e.selects(b) {
			id = fsm.BuildID(b.id)
		}
	}
	state := w.store.View(w.ctx, w.state).StateWith(id)
	b, ok := state.Build(id)
	if !ok {
		return
	}

	add := &fsm.AddBuild{
		Key: w.requestKey(), Commit: b.Commit, Inputs: b.Inputs, RetryOf: id, By: "user",
		Failed: e.Do == doRetryFailed, Rollback: e.Rollback,
	}
	for j := range state.Jobs(id) {
		switch {
		case j.Kind == fsm.KindPlan || keyOf(j.Name).String() != e.Job:
		case e.namesRunOf(j):
			add.RetryRun = j.Spec.Workflow.File
		default:
			add.RetryJob = j.ID.Seq
		}
	}
	if e.Job != "" && add.RetryJob == 0 && add.RetryRun == "" {
		return
	}

	w.logRequest(e, id, cmp.Or(add.RetryRun, e.Job))
	result := w.request(fsm.Command{AddBuild: add})
	if result.Err != nil {
		return
	}

	w.findBuilds()
	seen, names := w.builds[result.Build], []string{e.Job}
	if add.RetryRun != "" {
		names = seen.jobsOfRun(e.Job)
	}
	for _, name := range names {
		w.seen.retry(seen, name, e.Rollback)
	}
}

func (e *propertyEvent) namesRunOf(j *fsm.Job) bool { return e.Run && j.Spec.Workflow != nil }

// jobsOfRun returns the names of the jobs that share a workflow with the job that has a key.
func (b *seenBuild) jobsOfRun(key string) (names []string) {
	jobs := b.revision.jobs
	name, _, _ := strings.Cut(key, " ")
	for i := range jobs {
		if jobs[i].workflow() == jobs.find(name).workflow() {
			names = append(names, jobs[i].Name)
		}
	}
	return names
}

func (w *propertyWorld) logRequest(e *propertyEvent, id fsm.BuildID, job string) {
	flag := ""
	if e.Rollback {
		flag = " --rollback"
	}
	w.seen.logf("%s%s: %s of build %d", e.Do, flag, cmp.Or(job, "all"), id)
}

// actOnOpenJob applies an event to the newest job that fits it.
func (w *propertyWorld) actOnOpenJob(e *propertyEvent) {
	for _, j := range slices.Backward(w.open) {
		switch {
		case !e.selects(j.build), e.Job != "" && e.Job != keyOf(j.Name).String():
			continue
		case e.Do == doFinish && !j.held:
			w.endCommand(j, e.Exit)
		case e.Do == doCancel && j.Repo == appRepo:
			w.cancel(j, e)
		case (e.Do == doApprove || e.Do == doReject) && j.held:
			w.decide(j, e)
		default:
			continue
		}
		return
	}
}

func (w *propertyWorld) cancel(j openJob, e *propertyEvent) {
	c := fsm.Command{CancelBuild: &fsm.CancelBuild{Build: j.ID.Build, By: "user"}}
	target, names := e.Job, []string{""}
	switch {
	case e.namesRunOf(j.Job):
		target = j.Spec.Workflow.File
		c.CancelBuild.Run = target
		names = j.build.jobsOfRun(e.Job)
	case e.Job != "":
		c = fsm.Command{CancelJob: &fsm.CancelJob{Job: j.ID, By: "user"}}
		names = []string{keyOf(j.Name).name}
	}

	w.logRequest(e, j.ID.Build, target)
	if w.request(c).Err != nil {
		return
	}
	for _, name := range names {
		w.seen.stop(j.build, name, doCancel)
	}
}

func (w *propertyWorld) decide(j openJob, e *propertyEvent) {
	key := keyOf(j.Name)
	approve := e.Do == doApprove
	atStep := j.Status == fsm.Running
	c := fsm.Command{DecideJob: &fsm.DecideJob{Job: j.ID, Approve: approve, By: "approver", Rollback: e.Rollback}}
	if atStep {
		c = fsm.Command{DecideStep: &fsm.DecideStep{
			Job: j.ID, Step: commandStep, Approve: approve, By: "approver", Rollback: e.Rollback,
		}}
	}

	w.logRequest(e, j.ID.Build, key.String())
	if w.request(c).Err != nil {
		return
	}

	if approve {
		w.seen.approve(j.build, key, e.Rollback)
	} else {
		w.seen.stop(j.build, key.name, doReject)
	}

	switch {
	case atStep && approve:
		w.must(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: w.attempts[j.ID].ref}})
	case atStep:
		step := fsm.StepResult{Name: commandStep, Status: fsm.Failed, Cause: fsm.CauseRejected}
		w.report(w.attempts[j.ID], fsm.Outcome{Status: step.Status, Cause: step.Cause, Steps: []fsm.StepResult{step}})
	}
}
