package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (a *action) dockerSetup() {
	a.ignore("narwhal builds images with buildah", "version", "driver", "install", "platforms", "use", "cache-binary",
		"cleanup", "keep-state")
	a.note(a.pos, a.name+" is left out: a build for another platform needs QEMU's binfmt handlers on the node")
}

func (a *action) dockerLogin() {
	registry, user, password := a.take("registry"), a.take("username"), a.take("password")
	a.ignore("the job's container is removed", "logout")
	if containsAny(stringValue(registry), ".dkr.ecr.", "public.ecr.aws") {
		a.problem(a.pos, "the action exchanges the keys for a temporary password of Amazon ECR",
			`log in with "aws ecr get-login-password" in a command`)
	}
	usesCLI := a.flow.mentions("goreleaser") ||
		slices.ContainsFunc(commandsOf(strings.ReplaceAll(a.flow.text, "run:", ";")),
			func(words []string) bool { return words[0] == "docker" || words[0] == "make" })
	if usesCLI {
		a.inspect("docker")
		login := "printf %s " + a.argument(password) + " | docker login --password-stdin --username " + a.argument(user)
		if registry != nil {
			login += " " + a.argument(registry)
		}
		a.command(login)
	}
	host := cmp.Or(stringValue(registry), "docker.io")
	a.note(a.pos, `"build" steps use the credentials that "narwhal registry set" has stored for `+draft.Quote(host))
}

// dockerBuild writes one build step for each combination of the inputs that depend on the build.
func (a *action) dockerBuild() {
	base := a.buildSettings()
	all, ok := a.buildInputs()
	texts, conditions := all.byText()
	template := *a.result
	for i, text := range texts {
		if !ok || !planned(text) || conditions[i].needsShell() {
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
		first := slices.IndexFunc(all, func(c choice) bool { return c.text == text })
		a.result.Build = a.build(base, all[first].value)
	}
}

// buildSettings reads the inputs that must be the same in all builds.
func (a *action) buildSettings() draft.Build {
	a.ignore("narwhal caches layers by itself", "cache-from", "cache-to", "builder", "pull")
	a.ignore("the node fetches the repository with its own credentials", "github-token")
	for _, name := range []string{"provenance", "sbom", "load"} {
		a.allow(name, "false")
	}
	a.note(a.pos, `a "build" step needs the capability "image-build"; see docs/images.md`)
	b := draft.Build{Context: a.text(a.take("context")), File: a.text(a.take("file")), Target: a.text(a.take("target")),
		Platforms: fields(a.text(a.take("platforms")), ",\n"),
		Cache:     choose[draft.Text](a.flag("no-cache"), "false", "")}
	dir, isDefault := strings.CutPrefix(string(cmp.Or(b.Context, "{{defaultContext}}")), "{{defaultContext}}")
	if isDefault { // the action fetches the commit itself, and the Dockerfile is relative to the context
		b.Context = draft.Text(strings.TrimPrefix(dir, ":"))
		b.File = choose(b.File != "" && b.Context != "", b.Context+"/"+b.File, b.File)
		a.out.Clone = choose(a.out.Clone.Skip, draft.Clone{Depth: 1}, a.out.Clone)
	} else if containsAny(dir, "://", "git@") {
		a.problem(a.pos, "the context of the build is a URL", "fetch it in an earlier step")
	}
	return b
}

// buildInputs returns an object for each combination of the inputs that may differ between builds.
func (a *action) buildInputs() (all choices, ok bool) {
	e := evaluator{job: a.job}
	for _, t := range a.condition {
		all = append(all, choice{term: t})
	}
	defer func() { a.inList, a.inImageName = false, false }()
	for _, name := range []string{"push", "tags", "labels", "build-args"} {
		a.inList, a.inImageName = true, name == "tags"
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
	return all, e.err == nil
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
		all = slices.DeleteFunc(all, func(old draft.Pair) bool { return old.Name == name })
		all = append(all, draft.Pair{Name: name, Value: draft.Text(text)})
	}
	return all
}
