package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/importer/draft"
)

func (a *action) dockerSetup() {
	a.ignore("narwhal builds images with buildah", "version", "driver", "install", "platforms", "use", "cache-binary")
	a.note(a.pos, a.name+" is left out: a build for another platform needs QEMU's binfmt handlers on the node")
}

func (a *action) dockerLogin() {
	registry, user, password := a.take("registry"), a.take("username"), a.take("password")
	a.ignore("the job's container is removed", "logout")
	usesCLI := slices.ContainsFunc(commandsOf(strings.ReplaceAll(string(a.flow.file.Data), "run:", ";")),
		func(words []string) bool { return words[0] == "docker" || words[0] == "make" })
	if usesCLI {
		a.inspect("docker")
		login := "printf %s " + a.argument(password) + " | docker login --password-stdin --username " + a.argument(user)
		if registry != nil {
			login += " " + a.argument(registry)
		}
		a.command(login)
	} else {
		a.values(password) // reports the forge's token
	}
	host := cmp.Or(stringValue(registry), "docker.io")
	a.note(a.pos, `"build" steps use the credentials that "narwhal registry set" has stored for `+draft.Quote(host))
}

// dockerMetadata provides the outputs tags and labels to later steps.
func (a *action) dockerMetadata() {
	images, rules := fields(a.text(a.take("images")), ",\n"), a.take("tags")
	flavor := a.input("flavor")
	if flavor != "" && !slices.Contains([]string{"latest=true", "latest=false", "latest=auto"}, flavor) {
		a.problem(a.pos, "the flavor "+draft.Quote(flavor)+" is not supported", `write the "tags" of the build`)
	}
	labels := a.text(a.take("labels")) + "\norg.opencontainers.image.revision=" + ref("NARWHAL_COMMIT")
	a.note(a.pos, "images get the label with the revision, but none of those that come from the forge's API")
	all := a.values(rules)
	if rules == nil {
		all = only(a.scope, stringOf("type=schedule\ntype=ref,event=branch\ntype=ref,event=tag\ntype=ref,event=pr"))
	}
	e := evaluator{job: a.job}
	tags := e.then(all, func(t term, v value) choices {
		out, lines := only(t, stringOf("")), fields(v.text, "\n")
		if flavor == "latest=true" {
			lines = append(lines, "latest")
		}
		for _, rule := range lines {
			out = e.concat(out, func(t term) choices { return e.imageTags(t, rule, flavor != "latest=false") })
		}
		return e.then(out, func(t term, v value) choices { return only(t, stringOf(imageNames(images, v.text))) })
	})
	if e.err != nil {
		a.problem(a.pos, e.err.Error(), `write the "tags" of the build`)
	}
	scope := a.scope
	a.outputs[a.id] = func(name string) choices {
		return map[string]choices{"tags": tags, "labels": only(scope, stringOf(labels))}[name]
	}
}

func imageNames(images []draft.Text, tags draft.Text) (names draft.Text) {
	for _, image := range images {
		if text, known := image.Literal(); known {
			image = draft.Lit(strings.ToLower(text))
		}
		for _, tag := range fields(tags, "\n") {
			names += image + ":" + tag + "\n"
		}
	}
	return names
}

// imageTags returns the tags of one rule of docker/metadata-action, each followed by a line break.
func (e *evaluator) imageTags(t term, rule draft.Text, latest bool) choices {
	keys := map[string]draft.Text{"type": "raw", "enable": "true"}
	for _, field := range fields(rule, ",") {
		name, text, ok := strings.Cut(string(field), "=")
		if !ok {
			name, text = "value", name
		}
		keys[name] = draft.Text(text)
	}
	prefix, hasPrefix := keys["prefix"]
	on, tag, extra := anyEvent, keys["value"], draft.Text("")
	switch keys["type"] + " " + keys["event"] + keys["format"] {
	case "raw ":
	case "schedule ":
		on, tag = onSchedule, cmp.Or(keys["pattern"], "nightly")
	case "ref branch":
		on, tag = onPush|onManual|onSchedule, ref("NARWHAL_BRANCH")
	case "ref tag":
		on, tag, extra = onTag, ref("NARWHAL_TAG"), map[bool]draft.Text{true: "latest\n"}[latest]
	case "ref pr":
		on, tag = onPullRequest, map[bool]draft.Text{false: "pr-"}[hasPrefix]+ref("NARWHAL_PULL_REQUEST")
	case "sha long":
		tag = map[bool]draft.Text{false: "sha-"}[hasPrefix] + ref("NARWHAL_COMMIT")
	case "sha ", "sha short":
		tag = map[bool]draft.Text{false: "sha-"}[hasPrefix] + e.job.flow.computed.Add("short_commit", `printf %.7s "$NARWHAL_COMMIT"`)
	case "semver ":
		on, tag = onTag, ""
		if prefix+keys["suffix"]+keys["value"] == "" {
			tag, extra = e.job.semver(string(keys["pattern"])), map[bool]draft.Text{true: e.job.semver("latest") + "\n"}[latest]
		}
	default:
		tag = ""
	}
	enabled := only(t.on(on), boolOf(keys["enable"] == "true"))
	if keys["enable"] == "{{is_default_branch}}" {
		enabled = either(t.on(on), test{subject: ref("NARWHAL_BRANCH"), operand: ref("NARWHAL_DEFAULT_BRANCH")})
	} else if keys["enable"] != "true" && keys["enable"] != "false" {
		tag = ""
	}
	if name := prefix + tag + keys["suffix"]; tag != "" && !strings.Contains(string(name), "{{") {
		return append(e.then(enabled, func(t term, is value) choices { return only(t, pick(is, name+"\n"+extra, "")) }),
			only(t.on(^on), stringOf(""))...)
	}
	return e.fail(t, "the tag rule %s has no equivalent", draft.Quote(rule.String()))
}

// semver returns the tag for a pattern such as {{major}}.{{minor}}, or "" if the pattern is not supported. In a
// build, its value is empty if the git tag is not a version. A pre-release gets only its full version.
func (j *job) semver(pattern string) draft.Text {
	release := strings.NewReplacer("{{raw}}", "&", "{{version}}", `\1.\2.\3`, "{{major}}", `\1`, "{{minor}}", `\2`,
		"{{patch}}", `\3`).Replace(pattern)
	if release == "" || strings.ContainsAny(release, "{}/'\n") || strings.ContainsAny(pattern, `&\`) {
		return ""
	}
	script := `s/^v?([0-9]+)\.([0-9]+)\.([0-9]+)$/` + release + "/p; t"
	switch preRelease := `' -e 's/^v?([0-9]+\.[0-9]+\.[0-9]+-[0-9A-Za-z.-]+)$/`; {
	case strings.Contains(pattern, "{{raw}}"), strings.Contains(pattern, "{{version}}"):
		script += preRelease + strings.NewReplacer("{{raw}}", "&", "{{version}}", `\1`).Replace(pattern) + "/p"
	case pattern != "latest":
		script += preRelease + `\1/p`
	}
	return j.flow.computed.Add("version", draft.Lit(`echo "$NARWHAL_TAG" | sed -En -e '`+script+"'"))
}

// dockerBuild writes one build step for each combination of the inputs that depend on the build.
func (a *action) dockerBuild() {
	a.ignore("narwhal caches layers by itself", "cache-from", "cache-to", "builder", "pull")
	a.allow("provenance", "false")
	a.allow("sbom", "false")
	a.allow("load", "false")
	a.note(a.pos, `a "build" step needs the capability "image-build"; see docs/image-builds.md`)
	base := draft.Build{Context: a.text(a.take("context")), File: a.text(a.take("file")), Target: a.text(a.take("target")),
		Platforms: fields(a.text(a.take("platforms")), ",\n")}
	if a.flag("no-cache") {
		base.Cache = "false"
	}
	if base.Context == "" && a.out.Clone.Skip { // the action fetches the commit itself
		a.out.Clone = draft.Clone{Depth: 1}
	}
	e := evaluator{job: a.job}
	var all choices
	for _, t := range a.condition {
		all = append(all, choice{term: t})
	}
	a.inList = true
	for _, name := range []string{"push", "tags", "labels", "build-args"} {
		values := a.values(a.take(name))
		all = e.then(all, func(t term, inputs value) choices {
			return e.then(within(t, values), func(t term, v value) choices {
				v.text = a.precompute(v.text)
				next := inputs.with(name, v)
				next.text = inputs.text + "\n\n" + v.text // identifies the combination
				return only(t, next)
			})
		})
	}
	a.inList = false
	texts, conditions := all.byText()
	template := *a.result
	for i, text := range texts {
		if e.err != nil || !planned(text) || conditions[i].needsShell() {
			a.problem(a.pos, "the build depends on a secret or an earlier step",
				`write the values in "build", or compute them in an earlier job`)
			return
		}
		if i > 0 {
			a.result = a.out.AddStep(template.Name)
			a.result.Timeout, a.result.AllowFailure = template.Timeout, template.AllowFailure
		}
		a.condition, a.result.When = conditions[i], nil
		a.writeCondition(a.flow.events())
		a.result.Build = a.build(base, all[slices.IndexFunc(all, func(c choice) bool { return c.text == text })].value)
	}
}

func (a *action) build(b draft.Build, inputs value) *draft.Build {
	if inputs.get("push").text == "true" {
		b.Push = "true"
	} else if push := inputs.get("push").text; push != "false" {
		b.Push = push
	}
	b.Tags = fields(inputs.get("tags").text, ",\n")
	if b.Tags == nil && b.Push != "" {
		a.problem(a.pos, "in some builds, the image is pushed but has no tags", `add "tags" or a condition`)
		b.Push = ""
	}
	b.Labels, b.Args = a.pairs(inputs.get("labels").text), a.pairs(inputs.get("build-args").text)
	return &b
}

func (a *action) pairs(lines draft.Text) (all []draft.Pair) {
	for _, line := range fields(lines, "\n") {
		name, text, ok := strings.Cut(string(line), "=")
		if _, known := draft.Text(name).Literal(); !ok || !known || strings.Contains(name, `"`) {
			a.problem(a.pos, draft.Quote(line.String())+" is not NAME=VALUE", `write it in "build"`)
			continue
		}
		all = append(all, draft.Pair{Name: name, Value: draft.Text(text)})
	}
	return all
}
