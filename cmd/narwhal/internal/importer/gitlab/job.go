package gitlab

import (
	"cmp"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// job converts one variant of a job.
type job struct {
	*scope
	variant
	out                      *draft.Job
	node                     *source.Node // with extends, !reference and defaults resolved
	stage                    int
	dependencies             *source.Node
	exports                  []draft.Text // commands that set the variables that "env" cannot
	savesDotenv, loadsDotenv bool
	onHost                   bool // the job runs with the process executor

	graph  condition.Job
	listed []need
	// untilStarted and untilFailure are the builds in which the job, or one that it reaches through "needs", is an
	// optional manual job or has "when: on_failure".
	untilStarted, untilFailure condition.Set
}

func (c *converter) convert(original, n *source.Node, v variant, variables []*source.Node) {
	out := c.pipeline.AddJob(original.Key, original.At())
	s := c.newScope(source.Reader{Report: &out.Report}, original.Key, variables).withMatrix(n)
	j := &job{scope: s, variant: v, out: out, node: n}
	c.jobs = append(c.jobs, j)
	out.Matrix = s.matrix
	out.When, out.If = s.conditions(out.Pos, v)
	if s.parallel > 1 {
		out.Parallel = s.parallel
	}
	j.out.Blocking = !v.optional && !v.builds["manual"].IsEmpty()
	if v.allowFailure {
		out.AllowFailure = "true"
	}
	f := j.Fields(n)
	const readByAddJobs = "extends inherit variables rules only except when start_in allow_failure parallel"
	for key := range strings.FieldsSeq(readByAddJobs) {
		f.Take(key)
	}
	j.placement(f)
	j.environment(f.Take("environment"))
	if group := f.Take("resource_group"); !group.IsNull() {
		out.Concurrency.Group = draft.Ref("NARWHAL_REPO") + "/" + j.text(group)
	}
	if trigger := f.Take("trigger"); !trigger.IsNull() {
		j.trigger(trigger)
	} else {
		j.execution(f)
	}
	f.Ignore(`to cancel outdated builds, set "concurrency"`, "interruptible")
	f.Ignore("narwhal does not display coverage", "coverage")
	f.Ignore("narwhal's approvals have no message", "manual_confirmation")
	f.Reject("call the forge's API in a command, or use a release plugin", "release")
	f.Reject(`store the value with "narwhal secret set" and list it under "secrets"`, "secrets", "identity")
	f.Close()
}

// placement reads the keys that order the jobs.
func (j *job) placement(f *source.Fields) {
	stage := f.Take("stage", "type")
	name := cmp.Or(j.String(stage), "test")
	if j.stage = slices.Index(j.stages, name); j.stage < 0 {
		j.Problem(cmp.Or(stage, j.node).At(), "the stage "+draft.Quote(name)+` is not in "stages"`,
			"add it and import again")
	}
	j.facts = map[string]draft.Text{"CI_JOB_STAGE": draft.Lit(name)}
	own := f.Take("needs")
	j.needs, j.dependencies = cmp.Or(j.needs, own), f.Take("dependencies")
}

// execution reads the keys of a job that runs commands.
func (j *job) execution(f *source.Fields) {
	j.image(f.Take("image"))
	j.tags(f.Take("tags"))
	j.chooseExecutor()
	j.idTokens(f.Take("id_tokens"))
	j.defineVariables()
	j.checkout()
	j.services(f.Take("services"))
	j.scripts(f.Take("before_script"), f.Take("script"), f.Take("after_script"))
	j.caches(f.Take("cache"))
	j.artifacts(f.Take("artifacts"))
	j.retry(f.Take("retry"))
	j.out.Timeout = j.duration(f.Take("timeout"))
	j.pages(f)
}

func (j *job) idTokens(n *source.Node) {
	for _, entry := range j.Entries(n) {
		f := j.Fields(entry)
		token := draft.IDToken{Name: entry.Key}
		for _, audience := range f.Take("aud").Flat() {
			token.Audiences = append(token.Audiences, j.text(audience))
		}
		f.Close()
		j.out.IDTokens = append(j.out.IDTokens, token)
		j.Note(entry.At(), "identity tokens come from narwhal's issuer; configure the services that accept them")
	}
}

func (j *job) environment(n *source.Node) {
	if n.IsNull() {
		return
	}
	name := n
	if n.Is(source.Map) {
		f := j.Fields(n)
		name, j.out.EnvironmentURL = f.Take("name"), j.text(f.Take("url"))
		if action := f.Take("action"); action != nil && action.Text() != "start" {
			j.Problem(action.At(), "narwhal's environments have no actions",
				`remove "environment", and keep the commands`)
		}
		f.Ignore("narwhal's environments have no tiers", "deployment_tier")
		f.Reject("stop the deployment in a manual or scheduled job", "on_stop", "auto_stop_in", "kubernetes")
		f.Close()
	}
	j.out.Environment = j.text(name)
	j.facts["CI_ENVIRONMENT_NAME"], j.facts["CI_ENVIRONMENT_URL"] = j.out.Environment, j.out.EnvironmentURL
	if text, isLiteral := j.out.Environment.Literal(); isLiteral {
		j.Note(n.At(), "create the environment "+draft.Quote(text)+` with "narwhal environment set"`)
	} else {
		j.Problem(n.At(), "the name of the environment is not a constant",
			"use an environment that an admin has created")
	}
}

func (j *job) trigger(n *source.Node) {
	project, t := n, &draft.Trigger{}
	if n.Is(source.Map) {
		f := j.Fields(n)
		project, t.Ref, t.Wait = f.Take("project"), j.text(f.Take("branch")), j.String(f.Take("strategy")) != ""
		f.Reject(`import the child pipeline too, and use "include" or "generate"`, "include")
		f.Close()
	}
	if project == nil {
		return
	}
	t.Repo, j.out.Trigger = j.text(project), t
	j.Note(n.At(), "set allow-triggers-from for the repository "+draft.Quote(t.Repo.String()))
	if len(j.scope.variables) > 0 || j.axes != nil {
		j.Problem(n.At(), "GitLab passes the job's variables to the other pipeline",
			`pass those that it needs as "inputs"`)
	}
}

// checkout converts the variables that configure the runner's checkout.
func (j *job) checkout() {
	setting := func(name string) string {
		n := j.definition(name)
		if n == nil {
			return ""
		}
		j.out.Env.Delete(name)
		return j.text(cmp.Or(n.Get("value"), n)).String()
	}
	depth, _ := strconv.Atoi(setting("GIT_DEPTH")) // the runner ignores an invalid depth
	submodules, strategy := setting("GIT_SUBMODULE_STRATEGY"), setting("GIT_STRATEGY")
	j.out.Clone = draft.Clone{
		Depth: max(depth, 0), Submodules: submodules == "normal" || submodules == "recursive",
		LFS: j.definition("GIT_LFS_SKIP_SMUDGE") == nil && source.UsesLFS(j.repo),
	}
	if strategy == "none" || strategy == "empty" {
		j.out.Clone = draft.Clone{Skip: true}
	}
	if setting("GIT_CHECKOUT") == "false" || j.definition("GIT_CLONE_PATH") != nil ||
		strings.Contains(setting("GIT_SUBMODULE_UPDATE_FLAGS"), "--remote") {
		j.Problem(j.out.Pos,
			"narwhal has no equivalent of GIT_CHECKOUT, GIT_CLONE_PATH or submodule updates with --remote",
			"run git in a command")
	}
}

// tags converts the tags of the runner to labels.
func (j *job) tags(n *source.Node) {
	for _, item := range n.Flat() {
		tag, isLiteral := j.text(item).Literal()
		switch lower := strings.ToLower(tag); {
		case !isLiteral || strings.Contains(lower, "windows") || strings.Contains(lower, "macos") || lower == "osx":
			j.Problem(item.Pos, "the tag "+draft.Quote(tag)+" is not a constant, or selects another system than Linux",
				`select a node with "labels", or remove the job`)
		case strings.HasPrefix(tag, "saas-linux-") && strings.HasSuffix(tag, "arm64"):
			j.out.Labels = append(j.out.Labels, draft.Pair{Name: "arch", Value: "arm64"})
		case slices.Contains([]string{"docker", "linux", "shared"}, lower) || strings.HasPrefix(tag, "gitlab-org") ||
			strings.HasPrefix(tag, "saas-linux-") && strings.HasSuffix(tag, "amd64"):
			j.Note(item.Pos, "the tag "+draft.Quote(tag)+" is left out: any node can run the job")
		default:
			j.out.Labels = append(j.out.Labels, draft.Pair{Name: draft.Slug(tag, "tag"), Value: "true"})
		}
	}
}

func (j *job) retry(n *source.Node) {
	if !n.Is(source.Map) {
		j.out.Retry.Max = j.Int(n)
		return
	}
	f := j.Fields(n)
	retry := draft.Retry{Max: j.Int(f.Take("max"))}
	for _, code := range f.Take("exit_codes").Flat() {
		retry.ExitCodes, retry.When = append(retry.ExitCodes, j.Int(code)), []string{"failure"}
	}
	causes := j.Strings(f.Take("when"))
	f.Close()
	for _, cause := range causes {
		name := map[string]string{
			"always": "always", "script_failure": "failure", "job_execution_timeout": "timeout",
			"stuck_or_timeout_failure": "timeout",
		}[cause]
		if name == "always" || name == "failure" {
			retry.ExitCodes = nil
		}
		if name == "" {
			j.Note(n.At(), "retry for "+draft.Quote(cause)+
				" is left out: narwhal retries infrastructure failures itself")
		} else if !slices.Contains(retry.When, name) {
			retry.When = append(retry.When, name)
		}
	}
	if retry.When != nil || causes == nil {
		j.out.Retry = retry
	}
}

// duration reads a value such as "1h 30m", "3 weeks and 2 days" or a number of seconds.
func (j *job) duration(n *source.Node) time.Duration {
	const day, limit = 24 * time.Hour, 3650 * 24 * time.Hour
	units := map[string]time.Duration{
		"": time.Second, "s": time.Second, "sec": time.Second, "second": time.Second,
		"m": time.Minute, "min": time.Minute, "minute": time.Minute, "h": time.Hour, "hr": time.Hour, "hour": time.Hour,
		"d": day, "day": day, "w": 7 * day, "wk": 7 * day, "week": 7 * day,
		"mo": 30 * day, "month": 30 * day, "y": 365 * day, "yr": 365 * day, "year": 365 * day,
	}
	text := strings.ToLower(j.String(n))
	switch text {
	case "":
		return 0
	case "never":
		return limit
	}
	var total float64
	part := regexp.MustCompile(`(\d+(?:\.\d+)?)\s*([a-z]*)(?:[\s,]|and)*`)
	rest := part.ReplaceAllStringFunc(text, func(s string) string {
		m := part.FindStringSubmatch(s)
		count, err := strconv.ParseFloat(m[1], 64)
		unit := cmp.Or(units[m[2]], units[strings.TrimSuffix(m[2], "s")])
		if total += count * float64(unit); err != nil || unit == 0 {
			return s
		}
		return ""
	})
	if rest != "" {
		j.Invalid(n, `a duration such as "1h 30m" or "2 weeks"`)
		return 0
	}
	return time.Duration(min(total, float64(limit))).Round(time.Second)
}
