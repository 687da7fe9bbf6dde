package outcomes

// This file generates and shrinks the scenarios of the property test.

import (
	"context"
	"slices"
	"strings"
)

// serviceDirs has the directories of the services. No job reads the remaining directory.
const serviceDirs = "ab"

// exploreProperties generates the scenario of a seed and runs it.
func exploreProperties(ctx context.Context, seed uint64) (*propertyScenario, *observer) {
	g := newGenerator(seed)
	s := &propertyScenario{Workflows: g.chance(0.3), JobStatuses: g.chance(0.4), Jobs: g.propertyJobs()}
	variation := newGenerator(^seed)
	for i := range s.Jobs {
		s.Jobs[i].Slow = variation.use("quick commits", 0.15)
		s.Jobs[i].Strict = variation.use("results", 0.25)
		if j := &s.Jobs[i]; j.role() == roleDeploy && variation.use("workflow_run", 0.3) {
			*j = propertyJob{Name: j.Name, For: forRun, Gate: j.Gate, Group: j.Group, Cancel: j.Cancel}
		}
	}
	if selection := newGenerator(seed << 32); selection.chance(0.25) {
		s.Jobs = selection.withDetectors(s.Jobs)
	}
	opening := newGenerator(seed + 2<<32).addSmokeTest(s)
	if opening == nil {
		opening = newGenerator(seed + 5<<32).breakSkippedTest(s)
	}
	if opening == nil {
		opening = newGenerator(seed + 6<<32).breakTestBesideDeployment(s)
	}
	hotfixes := newGenerator(seed + 1<<32)
	hasHotfixes := hotfixes.deployFromBranches(s)
	if hasHotfixes && opening == nil {
		opening = hotfixes.openOldBranch(s)
	}
	w := newPropertyWorld(ctx, s)

	e := propertyEvent{Do: doPush, Touch: serviceDirs}
	for i := range len(opening) + 8 + g.IntN(16) {
		e = variation.vary(e, w)
		if hasHotfixes && i > 0 {
			e = hotfixes.varyHotfix(e, w)
		}
		if i < len(opening) {
			e = opening[i]
		}
		e.ID = i + 1
		s.Events = append(s.Events, e)
		w.step(e)
		e = g.propertyEvent(w)
	}
	return s, w.end()
}

// shrinkProperties returns a scenario that still has a violation of this kind, and from which nothing can be removed.
func shrinkProperties(ctx context.Context, s *propertyScenario, kind string) *propertyScenario {
	for progress := true; progress; {
		progress = false
		trySimplifications(s, func(candidate *propertyScenario) bool {
			isUnordered := func(j propertyJob) bool { return deploysWithoutEnvironment(j) && !j.deploysFromBranches() }
			isOtherCase := candidate.Workflows != s.Workflows || slices.ContainsFunc(candidate.Jobs, isUnordered)
			if isOtherCase || !slices.Contains(checkProperties(ctx, candidate).violations, kind) {
				return false
			}
			s = candidate
			progress = true
			return true
		})
	}
	return s
}

func (g *generator) propertyJobs() (jobs []propertyJob) {
	var shared []string
	if g.chance(0.5) {
		jobs = append(jobs, g.checkingJob("lint", nil))
		shared = []string{"lint"}
	}

	for dir := range strings.SplitSeq(serviceDirs[:1+g.IntN(len(serviceDirs))], "") {
		jobs = append(jobs, g.serviceJobs(dir, g.subset(shared, 0.3))...)
	}

	if g.use("handlers", 0.2) {
		last := jobs[len(jobs)-1]
		condition := pick(g, ifFailure, ifCanceled)
		jobs = append(jobs, propertyJob{Name: "notify-" + last.dir(), Needs: []string{last.Name}, If: condition})
	}
	if g.use("schedules", 0.4) {
		jobs = append(jobs, propertyJob{Name: "nightly", For: forSchedule})
	}
	if g.use("pull requests", 0.3) {
		jobs = append(jobs, propertyJob{Name: "guarded", For: pick(g, forLabel, forNoHold)})
	}
	if g.use("pull requests", 0.4) {
		group := g.chance(0.7)
		preview := propertyJob{Name: rolePreview, Needs: shared, Group: group, Cancel: g.chance(0.3), Gate: g.gate(0.1)}
		if g.chance(0.2) {
			preview.For = forLabel
			preview.Needs = nil
		}
		jobs = append(jobs, preview, propertyJob{Name: roleCleanup, Group: group, Cancel: g.chance(0.4)})
	}
	return append(jobs, propertyJob{Name: roleExtra})
}

// withDetectors lets outputs select some tests.
func (g *generator) withDetectors(jobs []propertyJob) (all []propertyJob) {
	for _, j := range jobs {
		if j.role() == roleTest && g.chance(0.8) {
			all = append(all, propertyJob{Name: j.detector()})
			j.Needs = append(slices.Clip(j.Needs), j.detector())
			j.Selected = true
			j.Filter = j.Filter && g.chance(0.2)
			j.Matrix = j.Matrix || !j.Group && g.chance(0.3)
			j.If = "" // the outputs exist only after a pass
			j.Optional = false
		}
		all = append(all, j)
	}
	return all
}

// addSmokeTest sometimes adds a job that follows a deployment, and that a condition can skip. It returns the first events
// of the history, in which that job fails and is then skipped. Random events rarely do that.
func (g *generator) addSmokeTest(s *propertyScenario) (opening []propertyEvent) {
	jobs := propertyJobs(s.Jobs)
	deploy := jobs.find(roleDeploy + "-a")
	if deploy == nil || deploy.For != "" || !g.chance(0.15) {
		return nil
	}

	smoke := propertyJob{Name: roleSmoke + "-a", Needs: []string{deploy.Name}, Slow: g.chance(0.3)}
	if !smoke.Slow {
		smoke.Selected = true
		smoke.Needs = append(smoke.Needs, smoke.detector())
		if jobs.find(smoke.detector()) == nil {
			s.Jobs = append(s.Jobs, propertyJob{Name: smoke.detector()})
		}
	}
	s.Jobs = append(s.Jobs, smoke)

	run, unrelated := propertyEvent{Do: doRun}, propertyEvent{Do: doPush, Touch: "c", Quick: smoke.Slow}
	return []propertyEvent{{Do: doPush, Touch: serviceDirs, BreakSmoke: true}, run, unrelated, run, unrelated, run}
}

// serviceJobs returns a chain of jobs that test, package and deploy one directory.
func (g *generator) serviceJobs(dir string, needs []string) (jobs []propertyJob) {
	for _, role := range []string{roleTest, "package"}[:pick(g, 1, 1, 1, 2)] {
		j := g.checkingJob(role+"-"+dir, needs)
		j.Filter = g.use("filters", 0.7)
		jobs = append(jobs, j)
		needs = []string{j.Name}
	}
	if g.chance(0.25) {
		return jobs
	}

	deploy := propertyJob{
		Name: roleDeploy + "-" + dir, Needs: g.subset(needs, 0.8), Optional: g.use("optional", 0.2), If: g.statusCondition(),
		Filter: g.use("filters", 0.4), Gate: g.gate(0.35), Group: g.chance(0.5), Cancel: g.use("replacing", 0.3),
		Trigger: g.use("triggers", 0.25), NoWait: g.chance(0.2),
	}
	if g.use("tags", 0.25) {
		deploy.For = forTags
	}
	return append(jobs, deploy)
}

func (g *generator) checkingJob(name string, needs []string) propertyJob {
	j := propertyJob{
		Name: name, For: pick(g, "", "", "", forChanges, forChanges, forBranches), Needs: needs,
		Optional: g.use("optional", 0.2), If: g.statusCondition(), Gate: g.gate(0.1),
	}

	switch {
	case g.use("matrices", 0.15):
		j.Matrix = true
		j.Partial = g.chance(0.3)
	case g.use("replacing", 0.2):
		j.Group = true
		j.Cancel = true
	}
	return j
}

func (g *generator) gate(p float64) string {
	if !g.use("approvals", p) {
		return ""
	}
	return pick(g, gateJob, gateBlocking, gateStep, gateEnvironment)
}

func (g *generator) statusCondition() string {
	if !g.use("status functions", 0.25) {
		return ""
	}
	return pick(g, ifAlways, ifNotCanceled, ifNoProblem, ifNoProblem, ifNoFailedNeed)
}

func (g *generator) propertyEvent(w *propertyWorld) propertyEvent {
	if len(w.open) > 0 && g.chance(0.55) {
		return g.openJobEvent(pick(g, w.open...))
	}

	jobs := w.scenario.Jobs
	if len(w.seen.executions) > 0 {
		x := pick(g, w.seen.executions...)
		e := propertyEvent{Do: doRetry, Of: x.build.eventID, Job: pick(g, "", x.key.String(), x.key.String())}
		e.Rollback = x.job.role() == roleDeploy && g.use("rollbacks", 0.4)
		switch {
		case e.Rollback, g.use("retries", 0.08):
			return e
		case x.endedAt > 0 && !x.passed() && g.use("retries", 0.3):
			return propertyEvent{Do: doRetryFailed, Of: e.Of}
		}
	}

	switch j := pick(g, jobs...); {
	case j.For == forTags || g.use("tags", 0.04):
		return propertyEvent{Do: doTag, Touch: j.dir(), Back: pick(g, 0, 0, 1, 2)}
	case slices.ContainsFunc(jobs, needsSchedule) && g.chance(0.15):
		return propertyEvent{Do: doTick}
	case w.state.BuildCount()-w.state.LiveBuilds() > 1 && g.use("archives", 0.1):
		return propertyEvent{Do: doArchive}
	case g.use("starts", 0.06):
		return propertyEvent{Do: doStart, Job: j.Name}
	case g.use("pull requests", 0.3):
		return g.pullEvent(w)
	case g.use("branches", 0.25):
		return g.commitEvent(w, doPush, pick(g, "dev", "dev", "topic"))
	}
	return g.commitEvent(w, doPush, "")
}

// vary sometimes makes the commit of an event quick or invalid, or deletes a ref instead of the event. It also
// extends a request for a job to its workflow, and makes the retry of a whole build a rollback.
func (g *generator) vary(e propertyEvent, w *propertyWorld) propertyEvent {
	if len(w.seen.builds) > 0 && g.use("deletions", 0.1) {
		if r := pick(g, w.seen.builds...).ref; r.isTag() || r.branch() != "" && r.name != mainRef {
			return propertyEvent{Do: doDelete, Ref: r.branch()}
		}
	}

	namesJob := e.Job != "" && (e.Do == doRetry || e.Do == doCancel)
	if namesJob && w.scenario.Workflows && g.use("runs", 0.5) {
		e.Run = true
		if e.Do == doRetry && !e.Rollback {
			e.Do = pick(g, doRetry, doRetryFailed)
		}
	}

	followsRun := func(j propertyJob) bool { return j.For == forRun }
	if e.Do == doRetry && slices.ContainsFunc(w.scenario.Jobs, followsRun) && g.use("rollbacks", 0.5) {
		e = propertyEvent{Do: doRetry, Of: e.Of, Rollback: true}
	}

	e.Quick = e.Do == doPush && g.use("quick commits", 0.25)
	e.Invalid = e.Do == doPush && g.use("invalid files", 0.06)
	return e
}

func (g *generator) openJobEvent(j openJob) propertyEvent {
	key := keyOf(j.Name)
	e := propertyEvent{Do: doFinish, Of: j.build.eventID, Job: key.String()}
	switch {
	case g.use("cancels", 0.08):
		e.Do = doCancel
		e.Job = pick(g, "", e.Job)
	case j.held && g.chance(0.2):
		e.Do = doReject
	case j.held:
		e.Do = doApprove
		e.Rollback = strings.HasPrefix(key.name, roleDeploy) && g.use("rollbacks", 0.1)
	case g.use("flaky jobs", 0.15):
		e.Exit = exitFail
	case g.use("lost nodes", 0.04):
		e.Exit = exitLost
	case g.chance(0.65):
		return propertyEvent{Do: doRun, Of: pick(g, 0, e.Of)}
	}
	return e
}

func (g *generator) pullEvent(w *propertyWorld) propertyEvent {
	number := pick(g, "1", "1", "2")
	switch r := refNamed(number); {
	case w.git.heads[r] == nil, w.seen.pull(r).closedAt > 0, g.chance(0.25):
		return g.commitEvent(w, doPullRequest, number)
	case g.chance(0.4):
		return propertyEvent{Do: doClose, Ref: number}
	}
	return propertyEvent{Do: doLabel, Ref: number, Label: pick(g, labelReady, labelHold, labelOther)}
}

func (g *generator) commitEvent(w *propertyWorld, do, name string) propertyEvent {
	e := propertyEvent{Do: do, Ref: name}
	from := pick(g, "main", "dev", "dev", "1", "1", "2")
	if w.git.heads[refNamed(from)] != nil && from != name && (name != "" && g.chance(0.7) || from != "main" && g.chance(0.3)) {
		e.From = from
		return e
	}

	e.Touch = pick(g, "a", "a", "b", "b", "ab", "c", "c")
	e.Break = g.use("broken commits", 0.25)
	switch j := pick(g, w.scenario.Jobs...); {
	case g.use("renames", 0.25):
		e.Rename = j.Name
	case g.use("removals", 0.08):
		e.Remove = j.Name
	case g.use("additions", 0.1):
		e.Add = true
	}
	return e
}
