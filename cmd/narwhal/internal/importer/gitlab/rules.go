package gitlab

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const (
	rewriteCondition = `rewrite the condition with narwhal's "when"`
	useInputs        = `builds from the API and from triggers have the event "manual"; tell them apart with "inputs"`
	maxRules         = 100
)

// variant is the form of a job that a group of rules produces.
type variant struct {
	builds       map[string]condition.Set // by the value of "when"
	allowFailure bool
	exitCodes    []int // the only ones that allowFailure would allow, instead of it
	optional     bool  // the job is manual, and later stages do not wait for it
	variables    []*source.Node
	needs        *source.Node
	implicit     bool // in a workflow: there are no rules
}

// all returns the builds that have the job.
func (v variant) all() condition.Set {
	var all condition.Set
	for _, when := range []string{"on_success", "manual", "on_failure", "always"} {
		all = all.Or(v.builds[when])
	}
	return all
}

func (v variant) sameJob(other variant) bool {
	sameVariable := func(a, b *source.Node) bool {
		return a.Key == b.Key && a.Value == b.Value && a.Kind == source.Scalar
	}
	return v.allowFailure == other.allowFailure && v.optional == other.optional && v.needs == other.needs &&
		slices.Equal(v.exitCodes, other.exitCodes) && slices.EqualFunc(v.variables, other.variables, sameVariable)
}

// rule is an entry of "rules".
type rule struct {
	variant
	matches condition.Set
	when    string
}

// variants groups rules by the job that they produce. The first rule that matches a build decides.
func variants(rules []rule, within condition.Set) []variant {
	var all []variant
	for _, r := range rules {
		var builds condition.Set
		for _, other := range slices.Backward(rules) {
			if other.when == r.when && other.sameJob(r.variant) {
				builds = other.matches.Or(builds)
			} else {
				builds = builds.And(other.matches.Not())
			}
		}
		if builds = builds.And(within); r.when == "never" || builds.IsEmpty() {
			continue
		}
		i := slices.IndexFunc(all, r.sameJob)
		if i < 0 {
			r.builds = map[string]condition.Set{}
			i, all = len(all), append(all, r.variant)
		}
		all[i].builds[r.when] = builds
	}
	return all
}

// workflowVariants returns the kinds of pipelines that workflow:rules allows. There is at least one.
func (s *scope) workflowVariants(n *source.Node) []variant {
	everything := []variant{{builds: map[string]condition.Set{"on_success": condition.All()}, implicit: n.IsNull()}}
	if n.IsNull() {
		return everything
	}
	problems := len(s.Problems)
	rules := s.rules(n, nil)
	for i := range rules {
		rules[i].when = strings.Replace(rules[i].when, "always", "on_success", 1)
	}
	all := variants(rules, condition.All())
	if len(all) == 0 {
		s.Problem(n.At(), "the workflow's rules match no build of narwhal", rewriteCondition)
	}
	if len(s.Problems) > problems {
		return everything
	}
	return all
}

// jobVariants returns the jobs that a job becomes in one kind of pipeline.
func (s *scope) jobVariants(job *source.Node, workflow variant) []variant {
	only, except := job.Get("only"), job.Get("except")
	if n := job.Get("rules"); !n.IsNull() {
		if !only.IsNull() || !except.IsNull() {
			s.Problem(n.At(), `the job has "rules" and also "only" or "except"`, "remove one of them and import again")
		}
		return variants(s.rules(n, job), workflow.all())
	}
	r := rule{matches: condition.All(), when: s.when(job.Get("when"))}
	r.allowFailure, r.exitCodes = s.allowFailure(job.Get("allow_failure"), r.when == "manual")
	r.optional = r.when == "manual" && r.allowFailure
	if (workflow.implicit || !only.IsNull()) && (only.IsNull() || only.Is(source.Map) && only.Get("refs") == nil) {
		r.matches = condition.On(condition.PullRequest).Not() // the default of "only" is branches and tags
	}
	for _, builds := range s.policy(only, true) {
		r.matches = r.matches.And(builds)
	}
	for _, builds := range s.policy(except, false) {
		r.matches = r.matches.And(builds.Not())
	}
	return variants([]rule{r}, workflow.all())
}

// rules reads the rules of a job, or those of the workflow if job is nil.
func (s *scope) rules(n, job *source.Node) []rule {
	var all []rule
	for _, item := range n.Flat() {
		if len(all) == maxRules {
			s.Problem(item.Pos, "there are too many rules", rewriteCondition)
			break
		}
		f := s.Fields(item)
		r := rule{matches: condition.All(), when: s.when(cmp.Or(f.Take("when"), job.Get("when")))}
		r.allowFailure, r.exitCodes = s.allowFailure(cmp.Or(f.Take("allow_failure"), job.Get("allow_failure")),
			r.when == "manual" && item.Get("when") == nil)
		r.optional = r.when == "manual" && r.allowFailure
		r.variables, r.needs = s.Entries(f.Take("variables")), f.Take("needs")
		if expression := f.Take("if"); !expression.IsNull() {
			r.matches = s.expression(expression, job != nil && r.when != "never")
		}
		if changes := f.Take("changes"); !changes.IsNull() {
			r.matches = r.matches.And(s.changes(changes))
		}
		if exists := f.Take("exists"); !exists.IsNull() {
			r.matches = r.matches.And(s.exists(exists))
		}
		f.Ignore(`to cancel outdated builds, set "concurrency"`, "interruptible", "auto_cancel")
		f.Take("start_in") // valid only with "when: delayed", which is reported
		f.Close()
		all = append(all, r)
	}
	return all
}

func (s *scope) when(n *source.Node) string {
	switch when := s.String(n); when {
	case "on_success", "on_failure", "always", "manual", "never":
		return when
	case "":
	default:
		s.Problem(n.At(), "when: "+draft.Quote(when)+" has no equivalent in narwhal",
			`use "when: manual", or sleep in a command`)
	}
	return "on_success"
}

func (s *scope) allowFailure(n *source.Node, byDefault bool) (always bool, exitCodes []int) {
	switch {
	case n.IsNull():
		return byDefault, nil
	case !n.Is(source.Map):
		return s.Bool(n), nil
	}
	f := s.Fields(n)
	for _, code := range f.Take("exit_codes").Flat() {
		exitCodes = append(exitCodes, s.Int(code))
	}
	f.Close()
	return false, exitCodes
}

// expression evaluates an "if". selects says whether a match makes the job run.
func (s *scope) expression(n *source.Node, selects bool) condition.Set {
	text := s.String(n)
	const otherSources = `CI_PIPELINE_SOURCE\s*=[=~][^&]*` +
		`\b(api|trigger|pipeline|parent_pipeline|chat|external|webide)\b`
	if selects && regexp.MustCompile(otherSources).MatchString(text) {
		s.Problem(n.Pos, "narwhal does not distinguish the pipeline sources in "+draft.Quote(text),
			useInputs)
	}
	builds, err := s.comparer().Expression(s.decideNulls(n.Pos, text), func(e condition.Event, name string) draft.Text {
		return s.conditionValue(n.Pos, e, name)
	})
	if err != nil {
		s.Problem(n.Pos, err.Error(), rewriteCondition)
		return condition.All()
	}
	return builds
}

func (s *scope) comparer() condition.Comparer { return condition.Comparer{Values: s.values} }

func (s *scope) conditionValue(at draft.Pos, e condition.Event, name string) draft.Text {
	switch {
	case name == "CI_PIPELINE_SOURCE":
		return [...]draft.Text{"push", "push", "merge_request_event", "web", "schedule"}[e]
	case name == "CI_MERGE_REQUEST_SOURCE_BRANCH_NAME" && e == condition.PullRequest:
		return draft.Ref("NARWHAL_SOURCE_BRANCH")
	case strings.HasPrefix(name, "CI_MERGE_REQUEST_") && e != condition.PullRequest:
		return ""
	case name == "CI_OPEN_MERGE_REQUESTS" && s.jobName == "":
		s.Note(at, name+" is empty, so a branch with an open merge request is built for both events")
		return ""
	case slices.Contains(s.axes, name):
		return draft.Ref(name)
	}
	if _, isFixed := s.value(at, name).Literal(); isFixed && s.definition(name) != nil {
		s.Note(at, "the rule uses the file's value of "+name+"; if a CI/CD variable overrides it, change the condition")
	}
	return s.settle(at, s.value(at, name).Map(draft.Lit, func(ref string) draft.Text {
		if name, ok := strings.CutPrefix(ref, external); ok && draft.LooksSecret(name) {
			return condition.Secret(name)
		}
		return draft.Ref(ref)
	}))
}

func (s *scope) changes(n *source.Node) condition.Set {
	if n.Is(source.Map) {
		f := s.Fields(n)
		f.Reject("narwhal compares a push with the previous push, and a pull request with its base", "compare_to")
		n = f.Take("paths")
		f.Close()
	}
	var all []draft.Text
	for _, item := range n.Flat() {
		globs, err := condition.Globs(s.text(item))
		if err != nil {
			s.Problem(item.Pos, err.Error(), rewriteCondition)
		}
		for _, glob := range globs {
			if dir, ok := strings.CutSuffix("/"+string(glob), "/**"); ok { // in GitLab, only **/ descends
				glob = draft.Text(dir + "/*")[1:]
			}
			all = append(all, glob)
		}
	}
	return condition.Where(func(condition.Event) condition.Formula { return condition.Changed(all) })
}

// conditions returns the "when" and the "if" of a variant.
func (s *scope) conditions(at draft.Pos, v variant) (all []draft.Condition, expression string) {
	sets, expression, err := s.comparer().Separate(
		v.builds["on_success"], v.builds["always"], v.builds["on_failure"], v.builds["manual"])
	for i, base := range []draft.Condition{{}, draft.Always()[0], {Status: []string{"failure"}}, {Manual: true}} {
		conditions, conditionErr := sets[i].Conditions(base)
		if err = cmp.Or(err, conditionErr); err != nil {
			s.Problem(at, err.Error(), rewriteCondition)
			return nil, ""
		}
		all = append(all, conditions...)
	}
	if builds := v.all(); !builds.IsEmpty() && builds.Within(condition.On(condition.Schedule)) {
		s.Note(at, `pipeline schedules are settings of the project; add them under "schedule"`)
	}
	if all == nil {
		return draft.Never(), ""
	}
	return all, expression
}
