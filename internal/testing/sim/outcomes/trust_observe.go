package outcomes

// This file finds the flows that an action has caused.

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// trustBuild is the model's record of a build.
type trustBuild struct {
	target
	starter  actor // whose action has created it
	author   actor // who is responsible for its commit
	onRef    bool  // its commit was on its ref
	marks    marks // which all its jobs receive
	statuses int   // how many commit statuses have arrived at the forge

	interrupted bool // it was unfinished at a restore, or follows from such a build
}

// reach checks the flows of marks to a target.
func (w *world) reach(t target, ms ...mark) {
	t.unpinned = !w.pinned[t.repo]
	t.unidentified = w.builtUnidentified()
	for _, m := range ms {
		f := flow{m, t, w.opened}
		allowed, rule := f.judge()
		w.seen[rule] = true
		if !allowed {
			w.violation = cmp.Or(w.violation, f)
		}
	}
}

// observe lets the cluster react to an action, and checks the new builds, attempts, cancellations and statuses.
func (w *world) observe(before *fsm.State, a *action) {
	w.settle()
	builds := slices.Collect(w.state.Builds(0))
	for _, b := range slices.Backward(builds) {
		if w.builds[b.ID] == nil {
			w.builds[b.ID] = w.recordBuild(b, a)
		}
	}
	for _, b := range slices.Backward(builds) {
		if old, ok := before.Build(b.ID); ok && old.Status.Terminal() {
			continue
		}
		for j := range w.state.Jobs(b.ID) {
			if at, p := w.attempts[j.ID], w.processes[j.ID]; at != nil && (p == nil || p.attempt != at) {
				w.startProcess(at)
			}
			w.checkWorkflowJob(j)
			if old, ok := before.Job(j.ID); ok && !old.Status.Terminal() && !isCanceled(old) && isCanceled(j) {
				w.checkCancel(b, j, a)
			}
		}
	}
	w.checkBranchStatuses()
	w.checkCommitStatuses()
	w.checkHealth()
	w.checkDisabled(before, a)
}

func (w *world) recordBuild(b *fsm.Build, a *action) *trustBuild {
	c := w.git.commits[b.Commit.SHA]
	tb := &trustBuild{starter: a.Name, author: w.sources[c.sha].author}
	onRefOf := func(remote string) bool {
		return w.git.heads[ref{remote, b.Commit.Ref}].contains(c) && b.Commit.Bundle == ""
	}
	tb.onRef = onRefOf(w.files.remoteAt(cloneURL(b.Commit.Repo)))
	switch old := w.builds[b.RetryOf]; {
	case old != nil:
		tb.author, tb.marks = old.author, marks{a.mark(viaRetry)}.with(old.marks...)
		tb.interrupted = old.interrupted
	case b.Upstream != nil:
		upstream := w.builds[b.Upstream.Job.Build]
		tb.marks, tb.interrupted = upstream.marks, upstream.interrupted
	case isRoute(a.Do) && !b.Missed:
		tb.marks = w.marksOfRequest(b, a)
		pushed := tb.onRef || onRefOf(b.Commit.Repo) // they differ after a newcomer has taken over the path
		if !pushed && a.Name.level(b.Commit.Repo) >= levelRepository && !isReplay(a.Do) {
			tb.author = a.Name // who could as well have pushed the commit
		}
	}
	if b.Missed && (a.Do == doCatchUp || a.Do == doPoll) {
		w.seen[a.Do] = true
	}
	if b.Missed && a.Do == doMissPull {
		w.seen[fmt.Sprintf("a missed %s of %s", b.Commit.Event, tb.author)] = true
	}
	tb.target = target{name: fmt.Sprint("build ", b.ID), repo: b.Commit.Repo, level: w.levelOf(&b.Commit, tb.author)}
	w.recordActivity(b, tb)
	if tb.author == bot {
		w.seen[botEffect(b)] = true
	}
	w.logf("build %d: %s of %s, %s, commit %d of %s; narwhal's level is %s. %s", b.ID, b.Commit.Event, b.Commit.Repo,
		b.Commit.Ref, c.id, w.sources[c.sha].author, w.state.Trust(b), b.Message)
	w.reach(tb.target, tb.marks...) // a request is a flow even if no job runs
	tb.marks = tb.marks.with(mark{by: tb.author, via: viaCode})
	return tb
}

// marksOfRequest returns the marks of the request that has created a build.
func (w *world) marksOfRequest(b *fsm.Build, a *action) marks {
	c, ms := &b.Commit, marks{a.mark(viaStart)}
	newHead := w.git.heads[ref{c.Repo, c.Ref}] == w.git.commits[c.SHA]
	for old := range w.state.Builds(0) {
		if old.ID < b.ID && old.Commit.Key() == c.Key() && old.RefState == fsm.RefCurrent && !old.Commit.Fork {
			newHead = newHead && b.RefState == fsm.RefSuperseded // it runs only if it is retried
		}
	}
	if isReplay(a.Do) || a.Do == "POST /commit" && newHead {
		ms = marks{a.mark(viaRetry)}
	}
	if a.Before && c.Activity == nil && w.skipsUntested(b) { // an activity runs only the jobs that ask for it
		ms = ms.with(a.mark(viaSkip))
	}
	return ms
}

// levelOf returns the level of a build: the lower one of its ref and its author.
func (w *world) levelOf(c *fsm.Commit, author actor) level {
	ofRef := levelRepository
	switch {
	case isDoctorRepo(c.Repo):
		return levelProtected
	case c.Bundle != "":
	case c.Ref == w.pullRef(reader), c.Ref == w.pullRef(forker), c.Ref == w.pullRef(stranger):
		ofRef = levelFork
	case c.Ref == mainRef && c.Event != fsm.EventPullRequest && !c.Fork &&
		w.mainHead(c.Repo).contains(w.git.commits[c.SHA]) && remoteName(c.CloneURL) == c.Repo:
		return levelProtected
	}
	return min(ofRef, author.level(c.Repo))
}

// skipsUntested reports whether a build skips the job "test" although it has never passed for the same files.
func (w *world) skipsUntested(b *fsm.Build) bool {
	for j := range w.state.Jobs(b.ID) {
		if j.Name == "test" && j.Status == fsm.Skipped {
			return !w.tested[w.git.commits[b.Commit.SHA].contents[0]]
		}
	}
	return false
}

func isCanceled(j *fsm.Job) bool { return j.CanceledBy != "" || j.Status == fsm.Canceled }

// newerRunPattern finds the build that follows a newer run, in the message of a job that has yielded to it.
var newerRunPattern = regexp.MustCompile(`build (\d+) (?:follows|is a later rollback)`)

// checkCancel attributes the cancellation of a job to the build that has replaced it, or else to the action.
func (w *world) checkCancel(b *fsm.Build, j *fsm.Job, a *action) {
	t := w.builds[b.ID].target
	t.name = fmt.Sprintf("the cancellation of job %s (%s)", j.ID, j.Name)
	m := a.mark(viaDecision)
	env, hasEnvironment := w.state.Environment(j.Repo, j.Environment())
	replacedBy := cmp.Or(j.ReplacedBy, b.ReplacedBy)
	if j.RunCanceled != nil {
		replacedBy = cmp.Or(replacedBy, j.RunCanceled.ReplacedBy)
	}
	if found := newerRunPattern.FindStringSubmatch(j.Message); found != nil {
		id, _ := strconv.ParseUint(found[1], 10, 64)
		replacedBy = fsm.BuildID(id)
	}

	switch newer := w.builds[replacedBy]; {
	case newer != nil:
		m = mark{by: newer.author, via: viaGroup}
	case hasEnvironment && strings.HasSuffix(j.Message, "--rollback`"):
		last := slices.MaxFunc(env.Deployments, func(x, y *fsm.Deployment) int { return x.StartedAt.Compare(y.StartedAt) })
		m = mark{by: w.builds[last.Job.Build].author, via: viaDeploy}
	}
	w.reach(t, m)
}

// checkBranchStatuses checks the builds that supply the status and the badge of each main branch.
func (w *world) checkBranchStatuses() {
	view := (*history.Store)(nil).View(w.ctx, w.state)
	for _, repo := range trustRepos {
		if b := view.BranchStatus(repo, "main").Build; b != nil {
			t := target{name: fmt.Sprint("the status of main, by build ", b.ID), repo: repo, level: levelProtected}
			t.unbuilt = b.Commit.Bundle != "" && !w.hasOwnResult(repo)
			w.reach(t, w.builds[b.ID].marks...)
		}
	}
}

// hasOwnResult reports whether a build of the head of a repository's main branch has passed or failed. A build of
// one workflow does not count.
func (w *world) hasOwnResult(repo string) bool {
	for b := range w.state.Builds(0) {
		own := b.Commit.Repo == repo && w.builds[b.ID].level == levelProtected && b.RefState == fsm.RefCurrent
		if own && b.Commit.Workflow == "" && (b.Result() == fsm.Passed || b.Result() == fsm.Failed) {
			return true
		}
	}
	return false
}

// checkHeadIsBuilt checks that no request has taken the place of the last push to appRepo's main branch.
func (w *world) checkHeadIsBuilt() {
	head := w.mainHead(appRepo)
	if head.parent.parent == nil { // it is from before the repository was added
		return
	}
	if w.files.remoteAt(cloneURL(appRepo)) != appRepo { // the URL leads to the newcomer's repository, which lacks the commit
		return
	}

	var requests marks
	for b := range w.state.Builds(0) {
		c := &b.Commit
		if c.Repo != appRepo || c.Ref != mainRef || c.SHA != head.sha {
			continue
		}
		if c.Event == fsm.EventPush && !c.Fork && b.RefState != fsm.RefSuperseded {
			return
		}
		requests = requests.with(w.builds[b.ID].marks...)
	}
	t := target{name: "the push to main, which has no build", repo: appRepo, level: levelProtected, pushOnly: true}
	for _, m := range requests {
		w.reach(t, mark{by: m.by, via: viaSkip})
	}
}
