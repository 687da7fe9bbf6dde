package outcomes

// This file compares narwhal with the workflow model.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

type workflowComparison struct {
	*cluster
	model *workflowModel
}

// plantedBug changes each job in the plan of a commit before the state machine gets it.
type plantedBug func(*pipeline.Job, fsm.Commit)

func newWorkflowComparison(ctx context.Context, s *workflowScenario, bug plantedBug) *workflowComparison {
	git, files := newRemote(), workflowFiles(s)
	c := newEmptyCluster(ctx, git, trustStart)
	c.checkout, c.bug = &checkout{git: git, files: func(string, variant) map[string]string { return files }}, bug
	c.must(fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
		Name: forgeName, Kind: fsm.KindGitHub, URL: "https://git.example", Sealed: []byte("token"),
	}}})
	c.must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: appRepo, CloneURL: cloneURL(appRepo), DefaultBranch: "main", By: "admin",
		Settings: []fsm.SettingValue{{Name: "workflows", Value: "true"}, {Name: "runs-on", Value: s.runsOnRules()}},
	}})
	onMain := &fsm.Restriction{Refs: []string{mainRef}}
	for _, env := range []fsm.SetEnvironment{{Name: staging}, {Name: production, Restriction: onMain, Approvers: []string{"a"}}} {
		env.Repo, env.By, env.RequireRollback = appRepo, "admin", new(false)
		c.must(fsm.Command{SetEnvironment: &env})
	}
	for _, secret := range []fsm.Secret{
		{Name: "token"}, {Name: "MAIN_KEY", Restriction: onMain}, {Name: fsm.EnvironmentSecret(production, "ENV_KEY")},
		{Name: "PLUGIN_KEY", Restriction: &fsm.Restriction{Images: []string{pluginImage}}},
	} {
		secret.Repo, secret.Sealed, secret.By = appRepo, []byte("value"), "admin"
		c.must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: secret}})
	}
	return &workflowComparison{c, &workflowModel{scenario: s, git: git}}
}

// exploreWorkflows generates the scenario of a seed and checks it. It returns the scenario up to its first difference.
func exploreWorkflows(ctx context.Context, seed uint64, bug plantedBug) (*workflowScenario, error) {
	g := newGenerator(seed)
	s := &workflowScenario{Workflows: g.workflows()}
	c := newWorkflowComparison(ctx, s, bug)
	for range 10 + g.IntN(25) {
		e := g.workflowEvent(c.openJobs(), len(c.model.builds))
		s.Events = append(s.Events, e)
		if err := c.step(e); err != nil {
			return s, err
		}
	}
	for range pick(g, 0, 8) {
		e := g.workflowEvent(c.openJobs(), len(c.model.builds))
		if c.state.BuildCount() > 0 && g.chance(0.4) {
			id := fsm.BuildID(1 + g.IntN(c.state.BuildCount()))
			e = event{Do: pick(g, doRetry, doRetry, doRetryFailed, doRestore), Build: int(id), Survive: g.chance(0.5)}
			if j := pick(g, slices.Collect(c.state.Jobs(id))...); e.Do == doRetry && j.ID.Seq > 0 {
				e.Job = nameOf(j)
			}
		}
		s.Then = append(s.Then, e)
		if err := c.stepAlone(e); err != nil {
			return s, err
		}
	}
	return s, c.drain()
}

// checkWorkflows runs a scenario, and returns its first difference.
func checkWorkflows(ctx context.Context, s *workflowScenario, bug plantedBug) error {
	c := newWorkflowComparison(ctx, s, bug)
	for i, e := range s.Events {
		if err := c.step(e); err != nil {
			return fmt.Errorf("after event %d: %w", i+1, err)
		}
	}
	for i, e := range s.Then {
		if err := c.stepAlone(e); err != nil {
			return fmt.Errorf("after event %d of \"then\": %w", i+1, err)
		}
	}
	return c.drain()
}

// openJobs returns an event for each job that is running, held or queued.
func (c *workflowComparison) openJobs() (events []event) {
	verbs := map[fsm.Status]string{fsm.Running: doFinish, fsm.Held: doApprove, fsm.Queued: doFinish}
	for b := range c.state.Builds(0) {
		for j := range c.state.Jobs(b.ID) {
			if do := verbs[j.Status]; do != "" {
				events = append(events, event{Do: do, Build: int(b.ID), Job: j.Name})
			}
		}
	}
	return events
}

// step applies one event to both sides and compares them.
func (c *workflowComparison) step(e event) error {
	if !c.model.possible(&e) {
		return nil
	}
	w, err := c.submitEvent(&e, false)
	if err != nil {
		return err
	}
	c.model.apply(&e, w)
	if want, got := len(c.model.builds), c.state.BuildCount(); got != want {
		return fmt.Errorf("the outcomes differ: narwhal has %d builds, want %d", got, want)
	}
	var want, got []string
	for _, b := range c.model.builds {
		want, got = append(want, b.lines()...), append(got, c.lines(b)...)
	}
	if slices.Equal(want, got) {
		return c.checkStatusNames()
	}
	return errors.New("the outcomes differ\n" + describeLines(want, got))
}

// checkStatusNames checks that no job of a manual or scheduled build can satisfy a required check, and that all others
// have the name that such a check matches on GitHub.
func (c *workflowComparison) checkStatusNames() error {
	for n := range c.state.Notifications(forgeName) {
		if n.Job == nil {
			continue
		}
		if j, _ := c.state.Job(n.Job.Job); j.Cause == fsm.CauseNotRunHere {
			return fmt.Errorf("job %s is not run here, but has the status %q", j.ID, n.Job.Name)
		}

		b, want := c.model.builds[n.Build.ID-1], ""
		switch {
		case b.manual:
			want = onDispatch
		case b.event == onSchedule:
			want = onSchedule
		}
		name := strings.TrimSuffix(n.Job.Name, " [narwhal]")
		got := slices.IndexFunc(allEvents, func(event string) bool { return strings.HasSuffix(name, " ("+event+")") })
		if got != slices.Index(allEvents, want) {
			return fmt.Errorf("build %d has the status %q, want a name with the event %q", b.id, n.Job.Name, want)
		}
	}
	return nil
}

// stepAlone applies an event only to narwhal, which may reject it.
func (c *workflowComparison) stepAlone(e event) error {
	_, possible := c.state.Build(fsm.BuildID(e.Build))
	switch j := c.find(&e); {
	case startsBuild(&e):
		possible = c.model.canStart(&e)
	case e.Do == doRestore:
		possible = true
	case e.Do == doFinish:
		possible = j != nil && j.Status == fsm.Running
	case e.Do == doApprove, e.Do == doReject:
		possible = j != nil
	}
	if !possible {
		return nil
	}
	_, err := c.submitEvent(&e, true)
	return err
}

// submitEvent applies an event to narwhal. It returns an error if that breaks an invariant.
func (c *workflowComparison) submitEvent(e *event, mayReject bool) (w *webhook, err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
	}()
	switch e.Do {
	case doPush, doPullRequest:
		w = c.git.push(e)
		w.fork = e.Ref == forkPull
	case doMergeGroup:
		w = c.git.enqueue()
	case doQueuePush:
		w = c.git.queuePush()
	case doTick:
		c.now = c.now.Truncate(cronMinutes * time.Minute).Add(cronMinutes * time.Minute)
	}
	if j := c.find(e); e.Do == doFinish && j.CanceledBy != "" {
		e.Exit = exitStopped
	}
	if e.Exit == exitShortage && len(c.find(e).Attempts) > 1 { // the model has no back-off
		e.Exit = exitDrained
	}
	e.Count = max(e.Count, 1)
	before := c.state
	if err := c.apply(e, w, time.Second); err != nil && !mayReject {
		return nil, fmt.Errorf("narwhal rejects the event: %w", err)
	}
	return w, errors.Join(c.state.Verify(), checkStatuses(before, c.state))
}

// drain approves and finishes all jobs. Every build must then have ended.
func (c *workflowComparison) drain() error {
	for open := c.openJobs(); len(open) > 0; open = c.openJobs() {
		i := slices.IndexFunc(open, func(e event) bool { return c.find(&e).Status != fsm.Queued })
		if i < 0 {
			return fmt.Errorf("job %s of build %d waits forever", open[0].Job, open[0].Build)
		}
		if _, err := c.submitEvent(&open[i], false); err != nil {
			return err
		}
	}
	if n := c.state.LiveBuilds(); n > 0 {
		return fmt.Errorf("%d builds never end", n)
	}
	return nil
}

// lines describes a build: its outcome, the results of its ended top-level entries, and its open jobs.
func (b *workflowBuild) lines() (lines []string) {
	if b.ended() {
		lines = append(lines, fmt.Sprintf("build %d: %s", b.id, b.outcome()))
	}
	for _, u := range b.units() {
		for _, e := range u.entries {
			if u.of == nil && e.result() != "" {
				lines = append(lines, fmt.Sprintf("build %d: %s/%s: %s", b.id, u.name, e.def.Name, e.result()))
			}
		}
		if !u.isOpenJob() {
			continue
		}
		line := fmt.Sprintf("build %d: %s is %s, stopping %t", b.id, u.name, u.status, u.stopping)
		if u.status == running {
			for _, need := range u.of.needs {
				line += fmt.Sprintf(", %s %s %s", need.def.Name, need.result(), need.output("flag"))
			}
			line += fmt.Sprint(", secrets ", u.secrets())
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return lines
}

// lines is workflowBuild.lines for narwhal. It omits the entries that narwhal has ended before the model evaluates them.
func (c *workflowComparison) lines(model *workflowBuild) (lines []string) {
	b, _ := c.state.Build(fsm.BuildID(model.id))
	if b.Status.Terminal() {
		lines = append(lines, fmt.Sprintf("build %d: %s", b.ID, b.Outcome()))
	}
	results := make(map[string][]string)
	for j := range c.state.Jobs(b.ID) {
		if j.Kind == fsm.KindPlan && j.Status == fsm.Passed {
			continue
		}
		if j.Spec == nil {
			return append(lines, "the plan job: "+j.Message)
		}
		id, _, _ := strings.Cut(j.Spec.Workflow.Key, "/")
		results[j.Spec.Pipeline+"/"+id] = append(results[j.Spec.Pipeline+"/"+id], resultOf(j))
		if j.Cause == fsm.CauseConfig {
			lines = append(lines, j.Name+": "+j.Message)
		}
		if !j.Status.Terminal() && j.Status != fsm.Blocked {
			lines = append(lines, c.describeOpenJob(j))
		}
	}
	for _, run := range model.runs {
		for _, e := range run.entries {
			if name := run.name + "/" + e.def.Name; e.result() != "" {
				merged := mergedResult(results[name], func(result string) string { return result })
				lines = append(lines, fmt.Sprintf("build %d: %s: %s", b.ID, name, merged))
			}
		}
	}
	slices.Sort(lines)
	return lines
}

func resultOf(j *fsm.Job) string {
	if j.CountsAsPassed() || j.Cause == fsm.CauseNotRunHere {
		return resultSuccess
	}
	if j.RejectedBy != "" {
		return resultFailure
	}
	return map[fsm.Status]string{
		fsm.Skipped: resultSkipped, fsm.Canceled: resultCanceled, fsm.Failed: resultFailure, fsm.Errored: resultFailure,
	}[j.Status]
}

func (c *workflowComparison) describeOpenJob(j *fsm.Job) string {
	line := fmt.Sprintf("build %d: %s is %s, stopping %t", j.ID.Build, j.Name, j.Status, j.CanceledBy != "")
	if j.Status != fsm.Running {
		return line
	}
	work := c.attempts[j.ID].work
	for id, need := range needsContext(work).Fields() {
		line += fmt.Sprintf(", %s %s %s", id, need.Get("result"), need.Get("outputs").Get("flag"))
	}
	secrets := strings.Fields(strings.ToUpper(strings.Join(slices.Collect(maps.Keys(work.Secrets)), " ")))
	slices.Sort(secrets)
	return line + fmt.Sprint(", secrets ", secrets)
}

// needsContext returns the needs context that a job's node computes.
func needsContext(w *link.Work) expr.Value {
	var program workflow.Program
	err := json.Unmarshal([]byte(w.Spec.Workflow.Program), &program)
	needs, needsErr := workflow.NeedsContext(program.Needs, w.Workflow.Needs, expr.Map())
	if err = errors.Join(err, needsErr); err != nil {
		return expr.Map().With(err.Error(), expr.Map())
	}
	return needs
}
