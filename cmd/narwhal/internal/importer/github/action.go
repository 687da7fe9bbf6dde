package github

import (
	"maps"
	"math"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/workflow/dockerflags"
)

// action converts a step with "uses", and tracks which inputs have been read.
type action struct {
	*step
	name, version string
	unread        map[string]*actionlint.Input
}

// actionName splits "uses". Gitea and Forgejo accept a URL, which may name a mirror of an action.
func actionName(uses string) (name, version string) {
	name, version, _ = strings.Cut(strings.ToLower(uses), "@")
	for _, host := range []string{"github.com", "gitea.com", "code.forgejo.org", "data.forgejo.org"} {
		name = strings.TrimPrefix(name, "https://"+host+"/")
	}
	return name, version
}

func (s *step) action(in *actionlint.ExecAction) {
	if in.Uses == nil { // the parser has reported it
		return
	}
	s.pos = in.Uses.Pos
	a := &action{step: s, unread: map[string]*actionlint.Input{}}
	maps.Copy(a.unread, in.Inputs)
	for name, s := range map[string]*actionlint.String{"args": in.Args, "entrypoint": in.Entrypoint} {
		if s != nil {
			a.unread[name] = &actionlint.Input{Name: s, Value: s}
		}
	}
	a.name, a.version = actionName(in.Uses.Value)
	a.version = s.flow.pinnedVersion(a.version)
	s.outputs[s.id] = func(string) choices { return nil }
	converters := setupActions()
	maps.Copy(converters, taskActions())
	switch convert := converters[a.name]; {
	case convert != nil:
		convert(a)
	case strings.HasPrefix(a.name, "./"):
		a.localAction(path.Clean(in.Uses.Value))
	default:
		s.result.Comments = []string{"TODO: replace " + draft.Quote(in.Uses.Value)}
		s.problem(s.pos, "the action "+draft.Quote(a.name)+" has no equivalent in narwhal",
			"replace it with a command or a plugin")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(a.unread)) {
		a.unsupported(a.unread[name].Name, name)
	}
}

// pinnedVersion returns the version in the comment after a commit's SHA, as in "@SHA # v4.1.0". It returns any other
// revision unchanged.
func (w *workflow) pinnedVersion(revision string) string {
	const shaLength = 40
	_, rest, _ := strings.Cut(w.text, "@"+revision)
	line, _, _ := strings.Cut(rest, "\n")
	_, comment, _ := strings.Cut(line, "#")
	for word := range strings.FieldsSeq(strings.NewReplacer("=", " ", "@", " ").Replace(comment)) {
		_, numeric := versionParts(word)
		isVersion := numeric && strings.ContainsAny(word, "v.") || word == "stable" || word == "nightly"
		if isVersion && len(revision) == shaLength {
			return word
		}
	}
	return revision
}

// newest is the major version of an action whose revision is a branch or a commit.
const newest = math.MaxInt

func (a *action) major() int {
	first, _, _ := strings.Cut(strings.TrimPrefix(a.version, "v"), ".")
	n, err := strconv.Atoi(first)
	return choose(err == nil, n, newest)
}

func (a *action) unsupported(at *actionlint.String, input string) {
	a.problem(at.Pos, "the input "+draft.Quote(input)+" of "+a.name+" is not supported with this value",
		"convert it by hand")
}

// take marks the first of the inputs that exists as read, and returns it or nil.
func (a *action) take(names ...string) *actionlint.String {
	for _, name := range names {
		if in := a.unread[name]; in != nil {
			delete(a.unread, name)
			return in.Value
		}
	}
	return nil
}

func (a *action) input(names ...string) string { return strings.TrimSpace(a.literal(a.take(names...))) }

func (a *action) flag(name string) bool { return strings.EqualFold(a.input(name), "true") }

// ignore records a note for inputs that do not affect the result.
func (a *action) ignore(reason string, names ...string) {
	for _, name := range names {
		if s := a.take(name); s != nil {
			a.note(s.Pos, draft.Quote(name)+" of "+a.name+" is left out: "+reason)
		}
	}
}

// allow accepts an input only with one of the given values.
func (a *action) allow(name string, values ...string) {
	if s := a.take(name); s != nil && !slices.Contains(values, a.literal(s)) {
		a.unsupported(s, name)
	}
}

// argument returns an input as one word of a shell.
func (a *action) argument(s *actionlint.String) draft.Text { return a.word(a.variableFor(a.values(s))) }

// arguments returns an input that the action splits into words without a shell.
func (a *action) arguments(name string) (out draft.Text) {
	words, err := dockerflags.Words(a.input(name))
	if err != nil {
		a.problem(a.pos, "a quote in "+draft.Quote(name)+" is not closed", "correct it and import again")
	}
	for _, word := range words {
		out += " " + a.word(draft.Lit(word))
	}
	return out
}

// export passes an input to the step's command in a variable, so that a secret is not an argument.
func (a *action) export(name string, s *actionlint.String) {
	if s == nil {
		return
	}
	if v := (variable{name: name, values: a.values(s)}); !v.store(&a.result.Env) {
		a.compute(name, v.values)
	}
}

// option returns a flag followed by the value of an input, or "" if the step lacks the input.
func (a *action) option(flag draft.Text, names ...string) draft.Text {
	if s := a.take(names...); s != nil {
		return " " + flag + " " + a.argument(s)
	}
	return ""
}

// switchFor returns a flag if an input is true, and otherwise "".
func (a *action) switchFor(flag draft.Text, names ...string) draft.Text {
	return choose(strings.EqualFold(a.input(names...), "true"), " "+flag, "")
}

// listOption returns a flag for each item of a comma-separated input.
func (a *action) listOption(flag draft.Text, name string) (out draft.Text) {
	a.inList = true
	defer func() { a.inList = false }()
	for _, item := range fields(a.text(a.take(name)), ",\n") {
		out += " " + flag + " " + a.word(item)
	}
	return out
}

func (a *action) requireGitHub() {
	if !a.flow.onGitHub() {
		a.problem(a.pos, a.name+" is converted only for repositories on GitHub", "call the forge's API in a command")
	}
}

// stringAt returns a string at the position of the step, for example the default of an input.
func (a *action) stringAt(text string) *actionlint.String {
	return &actionlint.String{Value: text, Pos: a.pos}
}
