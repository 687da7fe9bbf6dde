package draft

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// encoder turns the model into YAML nodes.
type encoder struct {
	unrepresentable []Text
	refs, secrets   []string
}

func (e *encoder) check(t Text) {
	for _, name := range t.Refs() {
		if e.refs = append(e.refs, name); strings.HasPrefix(name, "{") {
			e.template("${" + name + "}")
		}
	}
	if !t.representable() {
		e.unrepresentable = append(e.unrepresentable, t)
	}
}

func (e *encoder) text(t Text) node {
	e.check(t)
	return str(t.value())
}

func (e *encoder) command(t Text) node {
	e.check(t)
	return str(t.command())
}

// template returns a string in which only ${{ is special, and records the secrets that it reads.
func (e *encoder) template(s string) node {
	for _, ref := range expr.ReferencesIn(expr.Str(s)) {
		if len(ref) > 1 && ref[0] == "secrets" && !strings.EqualFold(ref[1], "GITHUB_TOKEN") {
			e.secrets = append(e.secrets, strings.ToUpper(ref[1]))
		}
	}
	return str(s)
}

// expression returns the value of "if".
func (e *encoder) expression(source string) node {
	e.template("${{ " + source + " }}")
	if strings.Contains(source, "${{") { // in a string
		return str("${{ " + source + " }}")
	}
	return str(source)
}

func (e *encoder) texts(all []Text) node { return listOf(all, e.text) }

func (e *encoder) literal(s string) node { return e.text(Lit(s)) }

func (e *encoder) boolean(t Text) node {
	if t == "true" || t == "false" {
		return node{kind: rawKind, text: string(t)}
	}
	return e.text(t)
}

func (e *encoder) pairs(all []Pair) node {
	var entries []node
	for _, p := range all {
		entries = append(entries, e.text(p.Value).orEmpty().as(p.Name))
	}
	return mapOf(entries...)
}

func (e *encoder) env(all Env) node {
	var entries []node
	for _, v := range all {
		entries = append(entries, e.variable(v).as(v.Name))
	}
	return mapOf(entries...).inBlock()
}

func (e *encoder) variable(v Variable) node {
	switch {
	case v.Secret != "":
		e.secrets = append(e.secrets, v.Secret)
		return mapOf(e.literal(v.Secret).as("from_secret"))
	case v.Nested != nil && v.Nested.Map:
		return node{kind: mapKind, children: e.env(v.Nested.Items).children}
	case v.Nested != nil:
		return node{kind: listKind, children: listOf(v.Nested.Items, e.variable).children}
	case v.Typed && json.Valid([]byte(v.Value)) && !strings.ContainsAny(string(v.Value), "\"[{ \t\r\n"):
		return node{kind: rawKind, text: string(v.Value)}
	}
	return e.text(v.Value).orEmpty()
}

// Uses returns the names of the references and of the secrets in a job.
func (j *Job) Uses() (refs, secrets []string) {
	var e encoder
	e.job(j)
	secrets = slices.Concat(e.secrets, j.Secrets)
	for _, s := range j.Steps {
		secrets = append(secrets, s.Secrets...)
	}
	return e.refs, secrets
}

func duration(d time.Duration) node {
	const day = 24 * time.Hour
	switch {
	case d <= 0:
		return node{}
	case d%day == 0:
		return str(strconv.Itoa(int(d/day)) + "d")
	}
	return str(strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String()))
}

// header returns the top-level keys other than "jobs".
func (e *encoder) header(p *Pipeline) node {
	var inputs []node
	for _, in := range p.Inputs {
		input := mapOf(e.literal(in.Type).as("type"), e.literal(in.Default).as("default"),
			flag(in.Required).as("required"), listOf(in.Options, e.literal).as("options"),
			e.literal(in.Description).as("description"))
		input.kind = mapKind
		inputs = append(inputs, input.as(in.Name))
	}
	schedules := listOf(p.Schedules, func(s Schedule) node {
		return mapOf(e.literal(s.Cron).as("cron"), e.literal(s.Timezone).as("timezone"),
			e.literal(s.Branch).as("branch"), e.pairs(s.Inputs).as("inputs"))
	})
	return mapOf(e.text(p.Name).as("name"), mapOf(inputs...).inBlock().as("inputs"), schedules.inBlock().as("schedule"),
		e.concurrency(p.Concurrency).as("concurrency"), e.env(p.Env).as("env"))
}

func (e *encoder) job(j *Job) node {
	environment := e.text(j.Environment)
	if j.EnvironmentURL != "" {
		environment = mapOf(environment.as("name"), e.text(j.EnvironmentURL).as("url"))
	}
	clone := mapOf(number(j.Clone.Depth).as("depth"), flag(j.Clone.Submodules).as("submodules"),
		flag(j.Clone.LFS).as("lfs"), flag(j.Clone.Merge).as("merge"), flag(j.Clone.Skip).as("skip"))
	return mapOf(slices.Concat([]node{
		listOf(j.Needs, e.need).as("needs"), e.when(j.When, e.condition).as("when"), e.expression(j.If).as("if"),
		flag(j.Blocking).as("blocking"), flag(j.Auxiliary).as("auxiliary"), e.matrix(j.Matrix).as("matrix"),
		number(j.Parallel).as("parallel"), flag(j.FailFast).as("fail_fast"),
		e.boolean(j.AllowFailure).as("allow_failure"), environment.as("environment"),
	}, e.container(j.Container), []node{
		listOf(j.Secrets, e.literal).as("secrets"), e.permissions(j.Permissions).as("permissions"),
		e.idTokens(j.IDTokens).as("id_tokens"), e.pairs(j.Labels).as("labels"),
		mapOf(e.text(j.CPU).as("cpu"), e.text(j.Memory).as("memory")).as("resources"),
		duration(j.Timeout).as("timeout"), e.retry(j.Retry).as("retry"), clone.as("clone"),
		e.concurrency(j.Concurrency).as("concurrency"), e.literal(j.Shell).as("shell"),
		listOf(j.Services, e.service).inBlock().as("services"), listOf(j.Caches, e.cache).inBlock().as("cache"),
		listOf(j.Steps, e.step).inBlock().as("steps"), e.trigger(j.Trigger).as("trigger"),
		listOf(j.Artifacts, e.artifact).inBlock().single().as("artifacts"), e.pairs(j.Outputs).inBlock().as("outputs"),
	})...).inBlock().as(j.Name)
}

func (e *encoder) permissions(p *Permissions) node {
	switch {
	case p == nil:
		return node{}
	case p.All != "":
		return str(p.All + "-all")
	}
	return node{kind: mapKind, children: e.pairs(p.Scopes).children}
}

func (e *encoder) idTokens(all []IDToken) node {
	var entries []node
	for _, t := range all {
		entries = append(entries, mapOf(e.texts(t.Audiences).single().as("aud")).as(t.Name))
	}
	return mapOf(entries...).inBlock()
}

func (e *encoder) container(c Container) []node {
	return []node{
		e.text(c.Image).as("image"), e.literal(c.Pull).as("pull"), e.text(c.User).as("user"),
		e.text(c.Workdir).as("workdir"), e.texts(c.Entrypoint).as("entrypoint"), flag(c.Docker).as("docker"),
		flag(c.Privileged).as("privileged"), e.texts(c.Volumes).as("volumes"), e.texts(c.Devices).as("devices"),
		e.literal(c.GPUs).as("gpus"), e.env(c.Env).as("env"),
	}
}

func (s *Step) runs() bool {
	return len(s.Commands) > 0 || s.Run != "" || s.Uses != "" || s.Plugin || s.Build != nil
}

func (e *encoder) step(s *Step) node {
	if !s.runs() {
		return node{kind: commentKind, comments: s.Comments}
	}
	needs, settings := listOf(s.Needs, e.literal), e.env(s.Settings)
	if s.Needs != nil {
		needs.kind = listKind
	}
	if s.Plugin {
		settings.kind = mapKind
	}
	commands := listOf(s.Commands, e.command).inBlock().as("commands")
	if len(s.Commands) == 1 {
		commands = commands.single().as("command")
	}
	step := mapOf(slices.Concat([]node{
		e.literal(s.Name).as("name"), e.literal(s.ID).as("id"), needs.as("needs"), e.stepWhen(s.When).as("when"),
		e.expression(s.If).as("if"), e.boolean(s.AllowFailure).as("allow_failure"),
	}, e.container(s.Container), []node{
		listOf(s.Secrets, e.literal).as("secrets"), duration(s.Timeout).as("timeout"), e.retry(s.Retry).as("retry"),
		e.text(s.Shell).as("shell"), e.texts(s.Dependencies).as("dependencies"),
		e.template(s.Run).as("run"), e.literal(s.Uses).as("uses"),
		e.pairs(s.With).inBlock().as("with"), commands, settings.as("settings"), e.build(s.Build).as("build"),
	})...).inBlock()
	step.comments = s.Comments
	return step
}

func (e *encoder) build(b *Build) node {
	if b == nil {
		return node{}
	}
	context := b.Context
	if context == "" {
		context = "."
	}
	return mapOf(e.text(context).as("context"), e.text(b.File).as("file"), e.text(b.Target).as("target"),
		e.pairs(b.Args).as("args"), listOf(b.Secrets, e.literal).as("secrets"), e.pairs(b.Labels).as("labels"),
		e.texts(b.Platforms).as("platforms"), e.boolean(b.Cache).as("cache"), e.texts(b.Tags).as("tags"),
		e.boolean(b.Push).as("push")).inBlock()
}

func (e *encoder) service(s Service) node {
	ready := mapOf(number(s.ReadyPort).as("port"), e.command(s.ReadyCommand).as("command"),
		duration(s.ReadyTimeout).as("timeout"))
	return mapOf(slices.Concat([]node{e.literal(s.Name).as("name")}, e.container(s.Container), []node{
		e.command(s.Command).as("command"), e.texts(s.Args).as("command"), listOf(s.Ports, e.literal).as("ports"),
		ready.as("ready"),
	})...).inBlock()
}

func (e *encoder) need(n Need) node {
	artifacts := e.texts(n.Artifacts)
	if n.NoArtifacts {
		artifacts = e.boolean("false")
	}
	return mapOf(e.literal(n.Job).as("job"), flag(n.Optional).as("optional"), artifacts.as("artifacts")).single()
}

func (e *encoder) when(all []Condition, encode func(Condition) node) node {
	when := listOf(all, encode).inBlock().single()
	if when.text == "on_success" {
		return node{}
	}
	return when
}

// stepWhen avoids the keyword "always", with which a step also runs after a cancellation.
func (e *encoder) stepWhen(all []Condition) node {
	return e.when(all, func(c Condition) node {
		if n := e.condition(c); n.text != "always" {
			return n
		}
		return mapOf(listOf(c.Status, e.literal).as("status"))
	})
}

func (e *encoder) condition(c Condition) node {
	var env []node
	for _, m := range c.Env {
		e.refs = append(e.refs, m.Name)
		env = append(env, e.texts(m.Globs).single().as(m.Name))
	}
	filters := []node{
		listOf(c.Events, e.literal).single().as("event"), listOf(c.Actions, e.literal).single().as("action"),
		e.texts(c.Workflows).single().as("workflow"), e.texts(c.Branches).single().as("branch"),
		e.texts(c.Tags).single().as("tag"), e.texts(c.Paths).single().as("path"), mapOf(env...).as("env"),
	}
	status := strings.Join(c.Status, " ")
	keyword := map[string]string{"": "on_success", "success": "on_success", "failure": "on_failure",
		"success failure": "always", "failure success": "always"}[status]
	unfiltered := mapOf(filters...).kind == absent
	switch {
	case unfiltered && !c.Manual && keyword != "":
		return str(keyword)
	case unfiltered && keyword == "on_success":
		return str("manual")
	case keyword != "on_success":
		filters = append(filters, listOf(c.Status, e.literal).single().as("status"))
	}
	return mapOf(append(filters, flag(c.Manual).as("manual"))...)
}

func (e *encoder) matrix(m Matrix) node {
	if m.From != "" {
		return e.text(m.From)
	}
	valueOf := func(key string) func(Text) node {
		if slices.Contains(m.Typed, key) {
			return e.boolean
		}
		return e.text
	}
	combination := func(all []Pair) node {
		return mapOf(listOf(all, func(p Pair) node { return valueOf(p.Name)(p.Value).as(p.Name) }).children...)
	}
	var entries []node
	for _, axis := range m.Axes {
		entries = append(entries, listOf(axis.Values, valueOf(axis.Name)).as(axis.Name), e.text(axis.From).as(axis.Name))
	}
	return mapOf(append(entries, listOf(m.Include, combination).inBlock().as("include"))...).inBlock()
}

func (e *encoder) retry(r Retry) node {
	if r.Max <= 0 {
		return node{}
	}
	return mapOf(number(r.Max).as("max"), listOf(r.When, e.literal).as("when"),
		listOf(r.ExitCodes, number).as("exit_codes")).single()
}

func (e *encoder) concurrency(c Concurrency) node {
	if c.Group == "" {
		return node{}
	}
	return mapOf(e.text(c.Group).as("group"), number(c.Limit).as("limit"),
		e.boolean(c.CancelInProgress).as("cancel_in_progress")).single()
}

func (e *encoder) cache(c Cache) node {
	return mapOf(e.text(c.Key).as("key"), e.texts(c.RestoreKeys).as("restore_keys"), e.texts(c.Paths).as("paths"),
		e.literal(c.Policy).as("policy")).inBlock()
}

func (e *encoder) artifact(a Artifact) node {
	return mapOf(e.text(a.Name).as("name"), e.texts(a.Paths).as("paths"), e.texts(a.Exclude).as("exclude"),
		mapOf(e.texts(a.JUnit).as("junit"), e.texts(a.Coverage).as("coverage")).as("reports"),
		e.literal(a.When).as("when"), duration(a.ExpireIn).as("expire_in")).inBlock()
}

func (e *encoder) trigger(t *Trigger) node {
	if t == nil {
		return node{}
	}
	return mapOf(e.text(t.Repo).as("repo"), e.text(t.Ref).as("ref"), e.pairs(t.Inputs).as("inputs"),
		e.boolean(Text(strconv.FormatBool(t.Wait))).as("wait"))
}
