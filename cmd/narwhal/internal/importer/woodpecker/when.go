package woodpecker

import (
	"slices"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const rewriteCondition = `rewrite the condition with narwhal's "when"`

// outcomes holds the builds in which a step or workflow runs after success, and those in which it runs after a failure.
type outcomes struct{ success, failure condition.Set }

func (o outcomes) builds() condition.Set { return o.success.Or(o.failure) }

func (o outcomes) and(builds condition.Set) outcomes {
	return outcomes{o.success.And(builds), o.failure.And(builds)}
}

// trigger converts the conditions of the workflow. If it cannot, the job runs in every build, and fails.
func (w *workflow) trigger(f *source.Fields) {
	stepProblems := w.Problems
	w.Problems = nil
	key := "when"
	if w.modernDrone {
		key = "trigger"
	}
	o := w.when(f.Take(key))
	if branches := f.Take("branches"); branches != nil {
		o = o.and(w.branch(branches))
	}
	if runsOn := f.Take("runs_on"); runsOn != nil {
		o = w.status(runsOn, o.builds())
	}
	if steps := w.stepBuilds(); !w.modernDrone && len(stepProblems) == 0 && !o.builds().Within(steps) {
		// Woodpecker skips a workflow without steps, and those that depend on it.
		sets, _, err := w.comparer().Separate(o.and(steps).success)
		if _, conditionErr := sets[0].Conditions(draft.Condition{}); err == nil && conditionErr == nil {
			o = o.and(steps)
		}
	}
	w.graph = condition.Job{Name: w.name, Success: o.success, Failure: o.failure}
	w.job.When, w.job.If = w.conditions(w.doc.Pos, o)
	if len(w.Problems) > 0 {
		w.job.When, w.job.If = nil, ""
	}
	w.Problems = append(stepProblems, w.Problems...)
}

func (w *workflow) comparer() condition.Comparer {
	return condition.Comparer{Values: w.values, Escapes: true}
}

// conditions returns the "when" and the "if" of a job or step.
func (w *workflow) conditions(at draft.Pos, o outcomes) (when []draft.Condition, expression string) {
	sets, expression, err := w.comparer().Separate(o.success, o.failure)
	if err != nil {
		w.Problem(at, err.Error(), "test the secret in a command")
		return nil, ""
	}
	o = outcomes{sets[0], sets[1]}
	list := func(builds condition.Set, status ...string) []draft.Condition {
		all, err := builds.Conditions(draft.Condition{Status: status})
		if err != nil {
			w.Problem(at, err.Error(), rewriteCondition)
		}
		return w.nameActivities(all)
	}
	switch {
	case o.success.IsEmpty() && o.failure.IsEmpty():
		w.Note(at, "a condition matches no build")
		return draft.Never(), ""
	case o.success.Within(o.failure) && o.failure.Within(o.success):
		return list(o.success, "success", "failure"), expression
	}
	return append(list(o.success), list(o.failure, "failure")...), expression
}

// when reads one map of conditions, or a list of alternatives.
func (w *workflow) when(n *source.Node) outcomes {
	if len(n.Flat()) == 0 {
		return outcomes{success: condition.All()}
	}
	var all outcomes
	for _, item := range n.Flat() {
		f := w.Fields(item)
		status, builds := f.Take("status"), condition.All()
		for _, filter := range f.Rest() {
			if !filter.IsNull() {
				builds = builds.And(w.filter(filter))
			}
		}
		o := w.status(status, builds)
		all = outcomes{all.success.Or(o.success), all.failure.Or(o.failure)}
	}
	return all
}

func (w *workflow) status(n *source.Node, builds condition.Set) (o outcomes) {
	if n.IsNull() {
		return outcomes{success: builds}
	}
	include, exclude := w.lists(n)
	for _, item := range slices.Concat(include, exclude) {
		if item.Value != "success" && item.Value != "failure" {
			w.Problem(item.Pos, "narwhal has no status "+draft.Quote(item.Value), rewriteCondition)
		}
	}
	if selects(include, exclude, "success") {
		o.success = builds
	}
	if selects(include, exclude, "failure") {
		o.failure = builds
	}
	return o
}

// lists reads a value, a list, or a map with "include" and "exclude".
func (w *workflow) lists(n *source.Node) (include, exclude []*source.Node) {
	if !n.Is(source.Map) {
		return n.Flat(), nil
	}
	f := w.Fields(n)
	defer f.Close()
	return f.Take("include").Flat(), f.Take("exclude").Flat()
}

func selects(include, exclude []*source.Node, value string) bool {
	is := func(n *source.Node) bool { return n.Value == value }
	return (len(include) == 0 || slices.ContainsFunc(include, is)) && !slices.ContainsFunc(exclude, is)
}

// filter returns the builds that one key of a condition matches.
func (w *workflow) filter(n *source.Node) condition.Set {
	switch n.Key {
	case "event":
		return w.events(n)
	case "branch":
		return w.branch(n)
	case "ref":
		return w.patterns(n, condition.RefMatches)
	case "repo":
		return w.patterns(n, matching(draft.Ref("NARWHAL_REPO")))
	case "path", "paths":
		return w.paths(n)
	case "cron":
		return w.cron(n)
	case "matrix":
		return w.matrixFilter(n)
	case "evaluate":
		return w.evaluate(n)
	case "local":
		w.Note(n.At(), `"local" is left out: it affects only the command-line tool of `+string(w.system))
	case "target", "environment":
		if w.deploys {
			return w.target(n)
		}
		w.Problem(n.At(), "no condition names the event of deployments, which "+draft.Quote(n.Key)+" needs",
			`add "event: promote" or "event: deployment", and import again`)
	case "action", "instance", "platform":
		w.Problem(n.At(), "narwhal has no condition "+draft.Quote(n.Key), rewriteCondition)
	default:
		w.Unknown(n)
	}
	return condition.All()
}

func (w *workflow) eventName(e condition.Event) string {
	switch {
	case e == condition.Schedule:
		return "cron"
	case e == condition.Manual && w.system == Drone:
		return "custom"
	}
	return e.String()
}

func (w *workflow) events(n *source.Node) condition.Set {
	include, exclude := w.lists(n)
	for _, item := range include {
		switch name := w.String(item); name {
		case "push", "tag", "pull_request", "deployment", "promote", w.eventName(condition.Manual):
		case "cron":
			w.Note(item.Pos, `cron jobs are settings of the server; add them under "schedule"`)
		default:
			if w.system != Woodpecker || name != releaseEvent && name != closedEvent {
				w.Problem(item.Pos, "narwhal has no event "+draft.Quote(name), "use a manual build")
			}
		}
	}
	return condition.Where(func(e condition.Event) condition.Formula {
		if e == condition.Manual {
			return w.manualBuilds(include, exclude)
		}
		return w.buildsOf(e, include, exclude)
	})
}

// branch matches the branch, or the target of a pull request. Woodpecker does not apply it to tags.
func (w *workflow) branch(n *source.Node) condition.Set {
	builds := w.patterns(n, matching(draft.Ref("NARWHAL_BRANCH")+draft.Ref("NARWHAL_BASE")))
	if w.releases {
		w.Note(n.At(), `"branch" does not apply to a release, as to a tag; Woodpecker matched the release's target`)
	}
	if w.system == Woodpecker {
		return builds.Or(condition.On(condition.Tag))
	}
	return builds
}

type matcher func(condition.Event, []draft.Text) (condition.Formula, error)

func matching(value draft.Text) matcher {
	return func(e condition.Event, globs []draft.Text) (condition.Formula, error) {
		return condition.Matches(e.Resolve(value), globs)
	}
}

func (w *workflow) patterns(n *source.Node, match matcher) condition.Set {
	include, exclude := w.lists(n)
	builds := func(patterns []*source.Node) condition.Set {
		globs := w.globs(patterns)
		return condition.Where(func(e condition.Event) condition.Formula {
			f, err := match(e, globs)
			if err != nil {
				w.Problem(n.At(), err.Error(), rewriteCondition)
			}
			return f
		})
	}
	if len(include) == 0 {
		return builds(exclude).Not()
	}
	return builds(include).And(builds(exclude).Not())
}

func (w *workflow) globs(patterns []*source.Node) []draft.Text {
	var all []draft.Text
	for _, pattern := range patterns {
		globs, err := condition.Globs(w.text(pattern))
		if err != nil {
			w.Problem(pattern.Pos, err.Error(), rewriteCondition)
		}
		all = append(all, globs...)
	}
	return all
}

func (w *workflow) paths(n *source.Node) condition.Set {
	include, exclude := n, (*source.Node)(nil)
	if n.Is(source.Map) {
		f := w.Fields(n)
		include, exclude = f.Take("include"), f.Take("exclude")
		f.Ignore("it affects only commits that change no file", "on_empty")
		f.Reject("add an alternative with when.env.NARWHAL_COMMIT_MESSAGE", "ignore_message")
		f.Close()
	}
	globs := w.globs(include.Flat())
	if len(globs) > 0 && !exclude.IsNull() {
		w.Note(n.At(), `one changed file must now match "include" and not "exclude"; Woodpecker tested them separately`)
	}
	for _, glob := range w.globs(exclude.Flat()) {
		globs = append(globs, "!"+glob)
	}
	if len(globs) == 0 {
		return condition.All()
	}
	return condition.Where(func(condition.Event) condition.Formula { return condition.Changed(globs) })
}

// cron matches the name of a cron job. narwhal's schedules have no names, so only one name can be converted.
func (w *workflow) cron(n *source.Node) condition.Set {
	include, exclude := w.lists(n)
	for _, item := range slices.Concat(include, exclude) {
		if !slices.Contains(w.crons, item.Value) {
			w.crons = append(w.crons, item.Value)
		}
	}
	if len(w.crons) > 1 {
		w.Problem(n.At(), "the conditions distinguish several cron jobs",
			`give each "schedule" an input, and match it in when.env`)
	}
	w.Note(n.At(), `cron jobs are settings of the server; add them under "schedule"`)
	switch {
	case len(exclude) > 0:
		return condition.On(condition.Schedule).Not()
	case w.modernDrone:
		return condition.On(condition.Schedule)
	}
	return condition.All()
}

func (w *workflow) matrixFilter(n *source.Node) condition.Set {
	builds := condition.All()
	for _, entry := range w.Entries(n) {
		if entry.Key == "include" || entry.Key == "exclude" {
			matched := w.matrixFilter(entry)
			if entry.Key == "exclude" {
				matched = matched.Not()
			}
			builds = builds.And(matched)
			continue
		}
		builds = builds.And(w.patterns(entry, matching(w.matrixValue(entry.Key))))
	}
	return builds
}

// matrixValue returns a matrix variable in the form that "when" can match, or "".
func (w *workflow) matrixValue(name string) draft.Text {
	v, _ := w.matrix.Get(name)
	if _, isRef := v.Value.Name(); isRef {
		return draft.Ref(name)
	}
	return v.Value
}
