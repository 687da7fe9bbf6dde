package gitlab

import (
	"cmp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// defineVariables converts "variables", and defines the predefined variables that scripts are most likely to read.
func (j *job) defineVariables() {
	names := slices.Concat([]string{"CI_COMMIT_SHA", "CI_COMMIT_REF_NAME", "CI_COMMIT_TAG", "CI_PROJECT_DIR"}, j.axes)
	for _, n := range j.scope.variables {
		names = append(names, n.Key)
	}
	for i, name := range names {
		if slices.Index(names, name) == i {
			j.define(name, j.value(j.out.Pos, name))
		}
	}

	loaded := j.afterDotenv()
	for _, name := range names {
		if value := loaded.value(j.out.Pos, name); value != j.value(j.out.Pos, name) && !j.setByDotenv(name) {
			j.define(name, value)
		}
	}
}

// define sets a variable in "env". If it depends on a variable that only the shell has, a command sets it.
func (j *job) define(name string, value draft.Text) {
	if j.onHost {
		value = hostPaths(value)
	}
	var outside []string
	inShell := value.Map(draft.Lit, func(ref string) draft.Text {
		if variable, ok := strings.CutPrefix(ref, external); ok {
			outside, ref = append(outside, variable), variable
		}
		return draft.Ref(ref)
	})
	secret, isRef := inShell.Name()
	switch {
	case !draft.IsVariableName(name) || name == "CI" && value != "true":
		j.Problem(cmp.Or(j.definition(name), j.node).At(), draft.Quote(name)+` is not a name that "env" can set`,
			"rename it, or export it in a command")
	case name == "CI": // narwhal sets it
	case outside == nil:
		j.out.Env.Set(name, value)
	case isRef && draft.LooksSecret(secret) && j.node.Get("id_tokens").Get(secret) == nil:
		j.out.Env.Put(draft.Variable{Name: name, Secret: secret})
	default:
		if export := "export " + draft.Lit(name) + "=" + inShell.DoubleQuoted(); !slices.Contains(j.exports, export) {
			j.exports = append(j.exports, export)
		}
		j.useExternal(j.definition(name).At(), outside)
	}
}

// useExternal handles variables that commands read, but that neither the file nor GitLab defines.
func (j *job) useExternal(at draft.Pos, names []string) {
	for _, name := range names {
		switch {
		case name != strings.ToUpper(name) && !draft.LooksSecret(name), slices.Contains(j.out.Secrets, name):
		case j.setByDotenv(name), j.node.Get("id_tokens").Get(name) != nil:
		case strings.HasSuffix(name, "_HOME") || slices.Contains(strings.Fields(`
			HOME PATH PWD OLDPWD USER SHELL HOSTNAME UID RANDOM IFS LANG TMPDIR GOPATH GOROOT PIPESTATUS
			BASH_REMATCH LD_LIBRARY_PATH PYTHONPATH SSH_AUTH_SOCK`), name):
		case draft.LooksSecret(name):
			j.out.Secrets = append(j.out.Secrets, name)
		default:
			j.Note(at, "the file does not define "+name+`; if it is a CI/CD variable, set var.`+name+
				` or add it to "secrets"`)
		}
	}
}

// These expressions match the text before and after a variable that is the whole path of a file to read.
var (
	beforePath = lazyregexp.New(`(\b(cat|cp|mv|source|ssh-add|chmod \S+) +| -i +|` +
		` --[a-z-]*(file|config)[ =]|[^<]< *)"?$`)
	afterPath = lazyregexp.New(`^\}?"?($|[\s;|&)])`)
)

// noteFileVariable adds a note if a command reads a file whose path is a variable that the input does not define.
// GitLab stores the value of a CI/CD variable of the file type in a file, and narwhal does not.
func (j *job) noteFileVariable(command *source.Node, offset int, name string) {
	const window = 80 // bytes; keeps the search linear in the length of the command
	_, after, _ := strings.Cut(command.Value[offset:], name)
	if beforePath.MatchString(command.Value[max(offset-window, 0):offset]) && afterPath.MatchString(after) {
		j.Note(command.PosAt(offset), "if "+name+" is a CI/CD variable of the file type, store its content in a "+
			"secret and write that to a file in a command; narwhal passes values, not paths")
	}
}

func (j *job) scripts(before, script, after *source.Node) {
	main := slices.Concat(before.Flat(), script.Flat())
	if len(script.Flat()) == 0 {
		j.Problem(j.out.Pos, `the job has no "script"`,
			"add one, or start the job's name with a dot if it is a template")
	}
	if script.Mentions(kanikoExecutor) {
		if len(after.Flat()) == 0 && j.exitCodes == nil && j.kaniko(script.At(), strings.Join(j.lines(main), "\n")) {
			return
		}
		j.Problem(script.At(), "the job runs kaniko with other commands, or with options that narwhal does not have",
			`replace the command with a "build" step`)
	}
	text := j.addStep(mainStep, main)
	j.allowExitCodes()
	if len(after.Flat()) > 0 {
		text += j.addStep("after_script", after.Flat())
		step := j.out.Steps[len(j.out.Steps)-1]
		step.When, step.AllowFailure = []draft.Condition{{Status: []string{"success", "failure", "canceled"}}}, "true"
	}
	j.provideDocker(text)
	j.providePrivileges(slices.Concat(main, after.Flat()))
	j.chooseShell()
}

// lines returns the commands that are not empty.
func (j *job) lines(commands []*source.Node) []string {
	var lines []string
	for _, n := range commands {
		if command := j.String(n); strings.TrimSpace(command) != "" {
			lines = append(lines, command)
		}
	}
	return lines
}

// addStep adds a step that runs commands in one shell. It returns their text.
func (j *job) addStep(name string, commands []*source.Node) string {
	step := j.out.AddStep(name)
	lines := j.lines(commands)
	text := strings.Join(lines, "\n")
	assigned := assignedVariables(text)
	for _, n := range commands {
		j.checkJobToken(n)
		for offset, name := range source.Variables(n.Value) {
			if !slices.Contains(assigned, name) && !j.provide(step, n.PosAt(offset), name) {
				j.useExternal(n.PosAt(offset), []string{name})
				j.noteFileVariable(n, offset, name)
			}
		}
	}
	j.provideForScripts(step, text, assigned)
	entries := draft.Lits(lines)
	if check := j.definition("FF_ENABLE_BASH_EXIT_CODE_CHECK").Text(); check != "true" && check != "1" {
		entries = source.OneScript(entries) // with the flag, the runner checks each entry as narwhal does
	}
	if lines != nil {
		step.Commands = slices.Concat(step.Commands, j.exports, entries)
	}
	return text
}

// provide defines a variable that a step reads. It returns false if neither the file nor GitLab defines it.
func (j *job) provide(step *draft.Step, at draft.Pos, name string) bool {
	switch {
	case j.definition(name) != nil || slices.Contains(j.axes, name) || name == "CI":
	case name == "CI_JOB_STATUS":
		step.Env.Set(name, j.status(step))
	case name == "CI_JOB_ID" || name == "CI_BUILD_ID":
		step.Commands = []draft.Text{`export CI_JOB_ID="$NARWHAL_JOB" CI_BUILD_ID="$NARWHAL_JOB"`}
		j.Note(at, name+" has the form 42.1")
	case isPredefined(name):
		j.define(name, j.predefined(at, name))
	default:
		return false
	}
	return true
}

// provideForScripts defines and names the predefined variables that the repository's scripts read, if commands call
// them. It also names the variables that look like secrets.
func (j *job) provideForScripts(step *draft.Step, commands string, assigned []string) {
	for _, file := range source.CalledScripts(j.repo, commands) {
		own := slices.Concat(assigned, assignedVariables(string(file.Data)))
		for at, name := range file.Reads() {
			switch {
			case slices.Contains(own, name) || j.definition(name) != nil:
			case isPredefined(name):
				j.provide(step, at, name)
				j.Note(at, file.Name+" reads GitLab's variable "+name)
			case draft.LooksSecret(name) && !slices.Contains(j.out.Secrets, name):
				j.Note(at, file.Name+" reads "+name+`; if it is a CI/CD variable, add it to "secrets"`)
			}
		}
	}
}

// assignedVariables returns the variables that a script sets itself, from something other than their own value.
func assignedVariables(script string) []string {
	file, err := source.ParseShell(script)
	if err != nil {
		return nil
	}
	var names, read []string
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.ParamExp:
			if n.Param != nil {
				read = append(read, n.Param.Value)
			}
		case *syntax.Assign:
			text := source.ShellText(script, n)
			if n.Name != nil && !n.Naked && !slices.Contains(read, n.Name.Value) &&
				!strings.Contains(text, "$"+n.Name.Value) && !strings.Contains(text, "${"+n.Name.Value) {
				names = append(names, n.Name.Value)
			}
		case *syntax.WordIter:
			names = append(names, n.Name.Value)
		}
		return true
	})
	return names
}

// bashIfPresent is an entrypoint that runs a step's script with bash if the image has it, as GitLab's runner does.
func bashIfPresent() []draft.Text {
	const script = `command -v bash >/dev/null && shift && exec bash -o pipefail "$@"; exec "$@"`
	return []draft.Text{"sh", "-c", script, "sh"}
}

// chooseShell selects the shell that GitLab's runner would use: bash if the image has it, and otherwise sh. Both fail
// if any command of a pipe fails.
func (j *job) chooseShell() {
	repository, tag := draft.SplitImage(j.out.Image)
	busybox := strings.Contains(tag, "alpine") || slices.Contains([]string{"alpine", "busybox", "docker"}, repository)
	switch {
	case !busybox && !strings.Contains(tag, "${") && slices.Contains(strings.Fields(`
		ubuntu debian fedora centos rockylinux almalinux archlinux amazonlinux buildpack-deps gcc golang
		node python ruby rust php perl maven gradle openjdk eclipse-temurin elixir erlang haskell swift dart
		composer r-base`), repository), j.out.Image == "":
		j.out.Shell = "bash"
		return
	case (!busybox || strings.Contains(repository, "/")) && j.out.Entrypoint == nil:
		j.out.Entrypoint = bashIfPresent()
	}
	for _, step := range j.out.Steps {
		if slices.ContainsFunc(step.Commands, func(c draft.Text) bool {
			return strings.Contains(strings.ReplaceAll(c.String(), "||", ""), "|")
		}) {
			const pipefail = "if (set -o pipefail) 2>/dev/null; then set -o pipefail; fi"
			step.Commands = slices.Insert(step.Commands, 0, pipefail)
		}
	}
}
