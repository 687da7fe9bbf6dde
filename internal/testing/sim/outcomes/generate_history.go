package outcomes

import (
	"context"
	"slices"
)

// explore generates the scenario of a seed and checks it. It returns the scenario up to its first difference.
func explore(ctx context.Context, seed uint64) (*scenario, *model, error) {
	g := newGenerator(seed)
	s := &scenario{Pipelines: g.pipelines(pick(g, 2, 4, 6), true), Downstream: g.pipelines(2, false)}
	s.Engine = seed%4 == 0
	c := newComparison(ctx, s)
	for n := 10 + g.IntN(30); len(s.Events) < n; {
		e := g.event(c.model)
		if !c.possible(&e) {
			continue
		}
		s.Events = append(s.Events, e)
		if err := c.step(e); err != nil {
			return s, c.model, err
		}
	}
	return s, c.model, c.cluster.state.Verify()
}

// event returns an event that suits the state of the model. It may be impossible, or one that narwhal must reject.
func (g *generator) event(m *model) event {
	open := m.openJobs()
	having := func(st status) []*job {
		return slices.DeleteFunc(slices.Clone(open), func(j *job) bool { return j.status != st })
	}
	active, waiting := having(running), having(held)
	switch {
	case g.use("restores", 0.01), slices.ContainsFunc(open, (*job).deploysOrIsManual) && g.use("restores", 0.08):
		return event{Do: doRestore, Survive: g.chance(0.5), Overdue: g.chance(0.3)}
	case len(m.builds) > 0 && g.use("restores", 0.01):
		return event{Do: doTryBackup, Back: g.IntN(10)}
	case len(active) > 0 && g.chance(0.6):
		return g.exit(pick(g, active...))
	case len(waiting) > 0 && g.chance(0.35):
		j := pick(g, waiting...)
		return event{Do: pick(g, doApprove, doApprove, doApprove, doReject), Build: j.id, Job: j.name, Rollback: g.use("rollback", 0.3)}
	case len(m.builds) > 0 && g.use("retries", 0.25):
		return g.request(m, pick(g, doRetry, doRetry, doRetryFailed))
	case len(m.builds) > 0 && g.use("cancels", 0.12):
		return g.request(m, doCancel)
	case len(open) > 20:
		return g.request(m, doCancel)
	}
	return g.newBuild(m)
}

func (g *generator) exit(j *job) event {
	e := event{Do: doFinish, Build: j.id, Job: j.name, Flag: g.chance(0.6), Count: g.IntN(3)}
	e.ShortLog = g.chance(0.1)
	switch {
	case j.stop != 0 && g.chance(0.6):
		e.Exit = exitStopped
	case j.def.Generate != nil && g.chance(0.15):
		e.Exit = exitBadFile
	case g.chance(0.1) || g.use("failures", 0.15):
		e.Exit = pick(g, exitFail, exitFail, exitFail, exitTemporary, exitError, exitLost)
	case g.use("host failures", 0.1):
		e.Exit = g.hostFailure()
	}
	return e
}

func (g *generator) hostFailure() string { return pick(g, hostFailures...) }

// request returns a retry or a cancellation of a recent build, or of one of its jobs.
func (g *generator) request(m *model, do string) event {
	b := pick(g, m.builds[max(0, len(m.builds)-pick(g, 1, 3, 10)):]...)
	e := event{Do: do, Build: b.id, Rollback: do != doCancel && g.use("rollback", 0.3)}
	if failed := b.failedJobs(); do == doRetry && len(failed) > 0 && g.chance(0.5) {
		e.Job = pick(g, failed...).name
	} else if do != doRetryFailed && len(b.jobs) > 0 && g.chance(0.5) {
		e.Job = pick(g, b.jobs...).name
	}
	return e
}

// newBuild returns a push or another event that may create a build.
func (g *generator) newBuild(m *model) event {
	e := event{Do: doPush, Downstream: g.use("trigger", 0.1)}
	if g.use("branches", 0.2) {
		e.Ref = "dev"
	}
	switch {
	case m.schedule != nil && g.chance(0.25):
		return event{Do: doTick}
	case g.use("activities", 0.2):
		return g.activity()
	case g.use("starts", 0.15):
		e.Do, e.Input, e.Rollback = doStart, g.chance(0.4), g.use("rollback", 0.3)
		e.Event = pick(g, "", "", "", doPush, doPullRequest, schedule)
		return e
	case g.use("tags", 0.1):
		return event{Do: doTag, Back: g.IntN(3)}
	case g.use("pull requests", 0.25):
		e = event{Do: doPullRequest, Ref: pick(g, "1", "2"), CatchUp: g.use("missed pushes", 0.3)}
	}
	if g.use("forced pushes", 0.2) {
		if e.Back = 1 + g.IntN(2); g.chance(0.5) {
			return e
		}
	}
	e.Touch, e.Missed = g.touch(), e.Do == doPush && g.use("missed pushes", 0.2)
	if g.use("edits", 0.25) {
		e.Edit = pick(g, editSkipCI, editBreak, editUnschedule, editWiden)
	}
	return e
}
