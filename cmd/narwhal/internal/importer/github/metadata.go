package github

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

const (
	defaultTagRules = "type=schedule\ntype=ref,event=branch\ntype=ref,event=tag\ntype=ref,event=pr"
	releaseRegexp   = `^v?([0-9]+)\.([0-9]+)\.([0-9]+)$`
	preRelease      = `^v?([0-9]+\.[0-9]+\.[0-9]+-[0-9A-Za-z.-]+)$`
)

// flavor is the input "flavor" of docker/metadata-action.
type flavor struct {
	latest                     draft.Text // auto, true or false
	prefix, suffix             draft.Text
	latestPrefix, latestSuffix draft.Text
}

// tagRule is a line of the input "tags", by attribute.
type tagRule map[string]draft.Text

// parseAttributes parses NAME=VALUE pairs. A field without a name is the attribute with the name unnamed.
func parseAttributes(line draft.Text, unnamed string) map[string]draft.Text {
	all := map[string]draft.Text{}
	for _, field := range fields(line, ",") {
		name, text, ok := strings.Cut(string(field), "=")
		if !ok {
			name, text = unnamed, name
		}
		all[strings.ToLower(strings.TrimSpace(name))] = draft.Text(strings.TrimSpace(text))
	}
	return all
}

// listLines returns the lines of a list, without comments.
func listLines(list draft.Text) []draft.Text {
	return slices.DeleteFunc(fields(list, "\n"), func(line draft.Text) bool { return line[0] == '#' })
}

// dockerMetadata provides the outputs tags and labels to later steps.
func (a *action) dockerMetadata() {
	a.ignore("the import does not call the forge's API", "github-token")
	a.allow("context", "workflow")
	images, f := a.metadataImages(), a.flavor()
	labels := "org.opencontainers.image.revision=" + ref("NARWHAL_COMMIT") + "\n"
	if a.flow.onGitHub() { // GitHub's registry links an image to its repository by this label
		labels += "org.opencontainers.image.source=" + githubURL + "/" + ref(repoVariable) + "\n"
	}
	labels += join(listLines(a.text(a.take("labels"))), "\n")
	a.note(a.pos, "images get no labels that come from the forge's API, such as the description and the license")
	e := evaluator{job: a.job}
	tags := e.then(a.values(a.take("tags")), func(t term, rules value) choices {
		return e.then(e.imageTags(t, cmp.Or(rules.text, defaultTagRules), f), func(t term, v value) choices {
			return only(t, stringOf(imageNames(images, v.text)))
		})
	})
	if e.err != nil {
		a.problem(a.pos, e.err.Error(), `write the "tags" of the build`)
	}
	outputs := map[string]choices{"tags": tags, "labels": only(a.scope, stringOf(labels))}
	a.outputs[a.id] = func(name string) choices { return outputs[name] }
}

func (a *action) metadataImages() (images []draft.Text) {
	a.inImageName = true
	defer func() { a.inImageName = false }()
	for _, line := range listLines(a.text(a.take("images"))) {
		switch image := parseAttributes(line, "name"); {
		case !strings.Contains(string(line), "="):
			images = append(images, fields(line, ",")...)
		case cmp.Or(image["enable"], "true") == "true":
			images = append(images, image["name"])
		case image["enable"] != "false":
			a.problem(a.pos, `"enable" of an image is not known before the build`, `write the "tags" of the build`)
		}
	}
	return images
}

func (a *action) flavor() flavor {
	f := flavor{latest: "auto"}
	for _, line := range listLines(draft.Lit(a.input("flavor"))) {
		keys := parseAttributes(line, "")
		f.latest = cmp.Or(keys["latest"], f.latest)
		f.prefix, f.suffix = cmp.Or(keys["prefix"], f.prefix), cmp.Or(keys["suffix"], f.suffix)
		if keys["onlatest"] == "true" {
			f.latestPrefix, f.latestSuffix = cmp.Or(keys["prefix"], f.latestPrefix),
				cmp.Or(keys["suffix"], f.latestSuffix)
		}
		if !slices.Contains([]draft.Text{"auto", "true", "false"}, f.latest) || keys[""] != "" {
			a.problem(a.pos, "the flavor "+draft.Quote(string(line))+" is not valid", "correct it and import again")
		}
	}
	return f
}

func imageNames(images []draft.Text, tags draft.Text) (names draft.Text) {
	for _, image := range images {
		for _, tag := range distinct(fields(tags, "\n")) {
			names += image.Map(func(s string) draft.Text { return draft.Lit(strings.ToLower(s)) }, ref) + ":" + tag +
				"\n"
		}
	}
	return names
}

// parseTagRules returns the rules with their defaults, in the order of their priorities.
func parseTagRules(list draft.Text) (rules []tagRule) {
	for _, line := range listLines(list) {
		rule := tagRule{"type": "raw", "enable": "true", "line": line}
		maps.Copy(rule, parseAttributes(line, "value"))
		rules = append(rules, rule)
	}
	priority := func(r tagRule) int {
		if n, err := strconv.Atoi(string(r["priority"])); err == nil {
			return n
		}
		return map[draft.Text]int{"schedule": 1000, "semver": 900, "edge": 700, "ref": 600, "raw": 200,
			"sha": 100}[r["type"]]
	}
	slices.SortStableFunc(rules, func(a, b tagRule) int { return priority(b) - priority(a) })
	return rules
}

// imageTags returns the tags for a list of rules, each followed by a line break. The first rule that yields a tag
// decides whether "latest" is added.
func (e *evaluator) imageTags(t term, list draft.Text, f flavor) choices {
	out, latest := only(t, stringOf("")), f.latestPrefix+"latest"+f.latestSuffix
	for _, rule := range parseTagRules(list) {
		out = e.then(out, func(t term, earlier value) choices {
			return e.then(e.ruleTag(t, rule, f), func(t term, tag value) choices {
				if tag.text == "" {
					return only(t, earlier)
				}
				next := earlier.with(string(rule["type"]), boolOf(true))
				next.text = earlier.text + tag.text + "\n"
				if f.latest == "auto" {
					next.text += e.job.autoLatest(rule, earlier.keys, latest) + "\n"
				}
				return only(t, next)
			})
		})
	}
	return e.then(out, func(t term, v value) choices {
		return only(t, stringOf(v.text+choose(f.latest == "true" && v.text != "", latest, "")))
	})
}

// autoLatest returns the tag "latest" if a rule adds it. earlier lists the types of the rules that applied before.
func (j *job) autoLatest(rule tagRule, earlier []string, latest draft.Text) draft.Text {
	switch isTag := rule["type"] == "ref" && rule["event"] == "tag"; {
	case rule["type"] == "semver" && earlier == nil:
		return j.fromTag("latest", "s/"+releaseRegexp+"/"+string(latest)+"/p")
	case isTag && earlier == nil:
		return latest
	case isTag && slices.Equal(earlier, []string{"semver"}): // the semver rule decides if the git tag is a version
		return j.fromTag("latest", "/"+releaseRegexp+"/d", "/"+preRelease+"/d", "s/.+/"+string(latest)+"/p")
	}
	return ""
}

// ruleTag returns the tag of one rule. It is empty in the builds to which the rule does not apply.
func (e *evaluator) ruleTag(t term, rule tagRule, f flavor) choices {
	on, tag := e.job.tagTemplate(rule, f)
	applies := t.on(on)
	var tests []test
	switch branch := ref("NARWHAL_BRANCH"); rule["enable"] {
	case "false":
		return only(t, stringOf(""))
	case "{{is_default_branch}}":
		tests = append(tests, test{subject: branch, operand: ref("NARWHAL_DEFAULT_BRANCH")})
	case "true":
		if rule["type"] == "edge" {
			tests = append(tests, test{subject: branch, operand: cmp.Or(rule["branch"], ref("NARWHAL_DEFAULT_BRANCH"))})
		}
	default:
		tag = ""
	}
	if tag == "" || strings.Contains(string(tag), "{{") || rule["type"] == "edge" && rule["enable"] != "true" {
		return e.fail(t, "the tag rule %s has no equivalent", draft.Quote(rule["line"].String()))
	}
	enabled := only(applies, boolOf(true))
	if tests != nil {
		enabled = outcomes(applies, tests[0])
	}
	return append(e.then(enabled, func(t term, is value) choices { return only(t, selectText(is, tag, "")) }),
		only(t.on(^on), stringOf(""))...)
}

// tagTemplate returns the events for which a rule yields a tag, and the tag. The tag is empty if it has no equivalent.
func (j *job) tagTemplate(rule tagRule, f flavor) (on events, tag draft.Text) {
	const onBranch = onPush | onManual | onSchedule
	prefix, suffix := f.prefix, f.suffix
	switch rule["type"] + " " + rule["event"] + rule["format"] {
	case "raw ":
		on, tag = anyEvent, rule["value"]
	case "schedule ":
		on, tag = onSchedule, cmp.Or(rule["pattern"], "nightly")
	case "edge ":
		on, tag = onBranch, "edge"
	case "ref branch":
		on, tag = onBranch, ref("NARWHAL_BRANCH")
	case "ref tag":
		on, tag = onTag, ref("NARWHAL_TAG")
	case "ref pr":
		on, prefix, tag = onPullRequest, "pr-", ref("NARWHAL_PULL_REQUEST")
	case "sha long":
		on, prefix, tag = anyEvent, "sha-", ref("NARWHAL_COMMIT")
	case "sha ", "sha short":
		on, prefix, tag = anyEvent, "sha-", j.flow.computed.Add("short_commit", `printf %.7s "$NARWHAL_COMMIT"`)
	}
	if own, ok := rule["prefix"]; ok {
		prefix = own
	}
	if own, ok := rule["suffix"]; ok {
		suffix = own
	}
	if rule["type"] == "semver" && rule["value"]+rule["match"] == "" {
		return onTag, j.semver(prefix, rule["pattern"], suffix)
	}
	return on, choose(tag == "", "", prefix+tag+suffix)
}

// semver returns the tag for a pattern such as {{major}}.{{minor}}, or "" if the pattern is not supported. In a
// build, its value is empty if the git tag is not a version. A pre-release gets only its full version.
func (j *job) semver(prefix, pattern, suffix draft.Text) draft.Text {
	text, known := (prefix + pattern + suffix).Literal()
	release := strings.NewReplacer("{{raw}}", "&", "{{version}}", `\1.\2.\3`, "{{major}}", `\1`, "{{minor}}", `\2`,
		"{{patch}}", `\3`).Replace(text)
	if !known || pattern == "" || strings.ContainsAny(release, "{}/\n") || strings.ContainsAny(text, `&\`) {
		return ""
	}
	full := prefix + choose[draft.Text](pattern == "{{raw}}", "&", `\1`) + suffix
	return j.fromTag("version", "s/"+releaseRegexp+"/"+release+"/p", "t", "s/"+preRelease+"/"+string(full)+"/p")
}

// fromTag returns the output of a sed script whose input is the git tag.
func (j *job) fromTag(name string, script ...string) draft.Text {
	command := `echo "$NARWHAL_TAG" | sed -En`
	for _, line := range script {
		command += " -e " + draft.ShellQuote(line)
	}
	return j.flow.computed.Add(name, draft.Lit(command))
}
