package outcomes

// This file defines the scenarios of the workflow model, generates them, and writes their files.

import (
	"fmt"
	"slices"
	"strings"
)

// workflowScenario is one test input. Every value is valid, so that shrinking can remove any part.
type workflowScenario struct {
	Workflows []workflowDef `yaml:"workflows"`
	Events    []event       `yaml:"events"`
	// Then has further events, for which only the invariants are checked. They can reopen and restore builds.
	Then []event `yaml:"then,omitempty"`
}

type workflowDef struct {
	Name     string        `yaml:"name"`
	Without  []string      `yaml:"without,omitempty,flow"` // the events that "on" omits
	OnlyMain bool          `yaml:"only_main,omitempty"`    // its events have the filter "branches: [main]"
	Group    *groupDef     `yaml:"group,omitempty,flow"`
	Jobs     []workflowJob `yaml:"jobs,omitempty"`
}

// GitHub's names of the events.
const (
	onPush        = "push"
	onPullRequest = "pull_request"
	onMergeGroup  = "merge_group"
	onSchedule    = "schedule"
	onDispatch    = "workflow_dispatch"
)

var allEvents = []string{onPush, onPullRequest, onMergeGroup, onSchedule, onDispatch}

// cronMinutes is the period of each schedule. It is short, so that no job reaches its timeout.
const cronMinutes = 5

// lists reports whether the workflow has a file whose "on" has an event.
func (w *workflowDef) lists(event string) bool {
	return len(w.Jobs) > 0 && !slices.Contains(w.Without, event)
}

// onText returns the value of "on". It always has an event, because workflow_call starts no build.
func (w *workflowDef) onText() string {
	on, filter := fields{"workflow_call: {}"}, "{}"
	if w.OnlyMain {
		filter = "{branches: [main]}"
	}
	for _, name := range []string{onPush, onPullRequest, onMergeGroup} {
		on.add(w.lists(name), name, filter)
	}
	on.add(w.lists(onSchedule), onSchedule, fmt.Sprintf(`[{cron: "*/%d * * * *"}]`, cronMinutes))
	on.add(w.lists(onDispatch), onDispatch, "{inputs: {go: {}}}")
	return on.String()
}

type workflowJob struct {
	Name  string   `yaml:"name"`
	Needs []string `yaml:"needs,omitempty,flow"` // earlier jobs
	If    string   `yaml:"if,omitempty"`         // a key of conditions or eventConditions
	Here  string   `yaml:"here,omitempty"`       // hereWindows, hereSkip or hereRun

	Matrix      int  `yaml:"matrix,omitempty"`  // the number of values
	Dynamic     bool `yaml:"dynamic,omitempty"` // the matrix is the output "list" of the first need, or else has one value
	KeepGoing   bool `yaml:"keep_going,omitempty"`
	MaxParallel int  `yaml:"max_parallel,omitempty"`

	ContinueOnError bool      `yaml:"continue_on_error,omitempty"`
	Environment     string    `yaml:"environment,omitempty"`
	Group           *groupDef `yaml:"group,omitempty,flow"` // without Two
	// Secrets is namedSecrets or allSecrets for a job with steps. A call passes only TOKEN, or all with "inherit".
	Secrets string        `yaml:"secrets,omitempty"`
	Jobs    []workflowJob `yaml:"jobs,omitempty"` // of the workflow that it calls
}

const (
	namedSecrets = "named"
	allSecrets   = "all"

	forkPull = "2" // the number of a fork's pull request
)

// validJobs returns the jobs of a file without the settings that cannot apply. The first job of a called workflow has
// no condition or environment, so the call starts when that job is queued.
func validJobs(jobs []workflowJob, called bool) (valid []workflowJob) {
	for i, j := range jobs {
		j.Needs = slices.DeleteFunc(slices.Clone(j.Needs), func(name string) bool {
			return !slices.ContainsFunc(valid, func(earlier workflowJob) bool { return earlier.Name == name })
		})
		if len(j.Needs) == 0 {
			j.Dynamic = false
		}
		if len(j.Needs) == 0 && j.conditionReadsNeed() {
			j.If = ""
		}
		if called && i == 0 {
			j.If, j.Environment, j.Jobs = "", "", nil
		}
		if j.Jobs = validJobs(j.Jobs, true); j.Jobs != nil {
			j.ContinueOnError, j.Environment = false, ""
		}
		if j.Matrix > 0 || j.Dynamic {
			removeGroups(j.Jobs)
		}
		j.limitNotRun(called, i == 0)
		valid = append(valid, j)
	}
	return valid
}

func (j *workflowJob) conditionReadsNeed() bool {
	return strings.Contains(strings.ToUpper(j.If), "NEED")
}

// removeGroups is for the jobs of a call with a matrix. Their copies could reach a group at once, in no defined order.
func removeGroups(jobs []workflowJob) {
	for i := range jobs {
		jobs[i].Group = nil
		removeGroups(jobs[i].Jobs)
	}
}

// workflowFiles returns the files of a scenario by path.
func workflowFiles(s *workflowScenario) map[string]string {
	files := make(map[string]string)
	for _, w := range s.Workflows {
		if jobs := validJobs(w.Jobs, false); jobs != nil {
			top := fields{"on: " + w.onText()}
			top.add(w.Group != nil, "concurrency", w.Group.workflowText("run"))
			writeWorkflow(files, w.Name, top, jobs)
		}
	}
	return files
}

func writeWorkflow(files map[string]string, name string, top fields, jobs []workflowJob) {
	text := strings.Join(top, "\n") + "\njobs:\n"
	for i := range jobs {
		j := &jobs[i]
		key := name + "-" + j.Name
		text += fmt.Sprintf("  %s: %s\n", j.Name, j.text(key))
		if j.Jobs != nil {
			outputs := fmt.Sprintf(`{flag: {value: "${{ jobs.%s.outputs.flag }}"}}`, j.Jobs[0].Name)
			call := "on: {workflow_call: {secrets: {token: {required: false}}, outputs: " + outputs + "}}"
			writeWorkflow(files, key, fields{call}, j.Jobs)
		}
	}
	files[".github/workflows/"+name+".yml"] = text
}

// text returns the job's YAML. key is unique in the repository.
func (j *workflowJob) text(key string) string {
	var f, strategy fields
	need := "needs." + strings.Join(j.Needs[:min(len(j.Needs), 1)], "")
	f.add(len(j.Needs) > 0, "needs", list(j.Needs))
	f.add(j.If != "", "if", `"${{ `+strings.ReplaceAll(j.If, "NEED", need)+` }}"`)
	strategy.add(j.Dynamic, "matrix", `{n: "${{ fromJSON(`+need+`.outputs.list || '[1]') }}"}`)
	strategy.add(!j.Dynamic && j.Matrix > 0, "matrix", "{n: "+list(numbers(j.Matrix))+"}")
	strategy.add(strategy != nil && j.KeepGoing, "fail-fast", "false")
	strategy.add(strategy != nil && j.MaxParallel > 0, "max-parallel", fmt.Sprint(j.MaxParallel))
	f.add(strategy != nil, "strategy", strategy.String())
	f.add(j.Group != nil, "concurrency", j.Group.workflowText(key))
	if j.Jobs != nil {
		f.add(true, "uses", "./.github/workflows/"+key+".yml")
		f.add(j.Secrets == allSecrets, "secrets", "inherit")
		f.add(j.Secrets == namedSecrets, "secrets", `{token: "${{ secrets.TOKEN }}"}`)
		return f.String()
	}
	f.add(j.Here != hereWindows, "runs-on", "ubuntu-latest")
	f.add(j.Here == hereWindows, "runs-on", "windows-latest")
	f.add(j.ContinueOnError, "continue-on-error", "true")
	f.add(j.Environment != "", "environment", j.Environment)
	f.add(true, "outputs", `{flag: "${{ steps.s.outputs.flag }}", list: "${{ steps.s.outputs.list }}"}`)
	script := map[string]string{
		namedSecrets: "${{ secrets.Token }} ${{ secrets.MAIN_KEY }} ${{ secrets.PLUGIN_KEY }} ${{ secrets.ENV_KEY }} " +
			"${{ secrets.MISSING }}",
		allSecrets: "${{ toJSON(secrets) }}",
	}
	f.add(true, "steps", `[{id: s, run: "make `+script[j.Secrets]+`"}]`)
	return f.String()
}

// workflowText returns the value of a workflow's "concurrency". g may be nil. Its case depends on the event.
func (g *groupDef) workflowText(scope string) string {
	if g == nil {
		return ""
	}
	name := "${{ github.event_name == 'push' && 'G' || 'g' }}-" + scope + g.Name
	if g.PerRef {
		name += "-${{ github.ref }}"
	}
	if g.PerEvent {
		name += "-${{ github.event_name }}"
	}
	return fmt.Sprintf(`{group: "%s", cancel-in-progress: %t}`, name, g.Cancel)
}

func (g *generator) workflowGroup(name string) *groupDef {
	return &groupDef{Name: name, PerRef: g.chance(0.3), PerEvent: g.chance(0.15), Cancel: g.chance(0.5)}
}

func (g *generator) workflows() []workflowDef {
	all := []workflowDef{{Name: "p"}, {Name: "q"}}[:pick(g, 1, 1, 2)]
	for i := range all {
		all[i].Jobs = g.workflowJobs(1+g.IntN(6/len(all)), 0)
		if g.use("run groups", 0.5) {
			all[i].Group = g.workflowGroup(all[i].Name)
		}
		if g.use("on", 0.4) {
			all[i].Without, all[i].OnlyMain = g.subset(allEvents, 0.3), g.chance(0.4)
		}
	}
	if len(all) == 2 && all[0].Group != nil && g.chance(0.4) { // both enter the group as soon as they are planned
		all[1].Group = new(*all[0].Group)
		all[1].Group.Cancel = g.chance(0.5)
		all[0].Jobs[0], all[1].Jobs[0] = workflowJob{Name: "j1"}, workflowJob{Name: "j1"}
	}
	return all
}

func (g *generator) workflowJobs(n, depth int) (jobs []workflowJob) {
	var earlier []string
	for i := range n {
		j := workflowJob{Name: fmt.Sprint("j", i+1), Needs: g.subset(earlier, 0.6)}
		g.Shuffle(len(j.Needs), func(a, b int) { j.Needs[a], j.Needs[b] = j.Needs[b], j.Needs[a] })
		if g.chance(0.5) {
			j.If = pick(g, conditionTexts...)
		}
		if g.use("event conditions", 0.15) {
			j.If = pick(g, eventConditionTexts...)
		}
		if g.use("matrix", 0.25) {
			j.Matrix, j.Dynamic = 1+g.IntN(3), g.chance(0.3)
			j.KeepGoing, j.MaxParallel = g.chance(0.4), pick(g, 0, 0, 1, 2)
		}
		j.ContinueOnError = g.use("continue-on-error", 0.2)
		if g.use("environments", 0.15) {
			j.Environment = pick(g, staging, production)
		}
		if g.use("job groups", 0.2) {
			j.Group = g.workflowGroup("")
		}
		if g.use("secrets", 0.4) {
			j.Secrets = pick(g, namedSecrets, allSecrets)
		}
		if g.use("not run here", 0.15) {
			j.Here = pick(g, hereWindows, hereWindows, hereSkip, hereRun)
		}
		if depth < 2 && g.use("calls", 0.2) {
			j.Jobs = g.workflowJobs(1+g.IntN(3-depth), depth+1)
		}
		jobs, earlier = append(jobs, j), append(earlier, j.Name)
	}
	return jobs
}

// workflowEvent returns an event for one of the open jobs, or for one of n builds. It may have no effect.
func (g *generator) workflowEvent(open []event, n int) event {
	switch {
	case len(open) > 0 && g.chance(0.7):
		e := pick(g, open...)
		switch {
		case g.use("job cancels", 0.05):
			e.Do = doCancel
		case e.Do == doApprove && g.chance(0.2):
			e.Do = doReject
		case e.Do == doFinish:
			e.Exit, e.Flag, e.Count = pick(g, "", "", "", exitFail), g.chance(0.5), 1+g.IntN(2)
			if g.use("host failures", 0.15) {
				e.Exit = g.hostFailure()
			}
		}
		return e
	case len(open) > 0 && (g.use("cancels", 0.3) || len(open) > 12):
		return event{Do: doCancel, Build: pick(g, open...).Build}
	case n > 0 && g.use("retries", 0.3):
		return event{Do: pick(g, doRetry, doRetryFailed, doRetryFailed), Build: 1 + g.IntN(n)}
	case g.use("pull requests", 0.3):
		return event{Do: doPullRequest, Ref: pick(g, "", forkPull)}
	case g.use("merge groups", 0.3):
		return event{Do: pick(g, doMergeGroup, doMergeGroup, doQueuePush)}
	case g.use("schedules", 0.3):
		return event{Do: doTick}
	case g.use("starts", 0.3):
		e := event{Do: doStart, Ref: pick(g, "", "", "dev"), Workflow: pick(g, "", "p", "p", "q")}
		e.Input = e.Workflow != "" && g.chance(0.5)
		return e
	case g.use("branches", 0.3):
		return event{Do: doPush, Ref: "dev"}
	}
	return event{Do: doPush}
}
