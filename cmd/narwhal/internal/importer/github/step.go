package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// step converts one step of a job.
type step struct {
	*job
	pos       *actionlint.Pos
	id        string // in lower case
	condition condition
	result    *draft.Step
	prologue  []draft.Text // commands that precede the script
	writes    []string     // the runner's files that the script mentions, such as ENV
	computed  int
	isScript  bool // the step has "run" instead of "uses"
}

func (j *job) step(in *actionlint.Step) {
	scope, own := j.scope, len(j.env)
	defer func() { j.scope, j.env = scope, j.env[:own] }()
	s := &step{job: j, pos: in.Pos, id: strings.ToLower(stringValue(in.ID))}
	if strings.Contains(stringValue(in.If), "env") {
		j.env = append(j.env, j.variables(in.Env)...)
	}
	s.condition = j.stepCondition(in)
	if j.env = j.env[:own]; len(s.condition) == 0 {
		j.note(in.Pos, "the step "+draft.Quote(stepTitle(in))+" is left out: its condition is false in this job")
		return
	}
	j.scope = s.condition.bounds()
	var env draft.Env
	j.define(in.Env, &env)
	s.result = j.out.AddStep(stepTitle(in))
	s.result.Env, s.result.Timeout = env, j.minutes(in.TimeoutMinutes, 0)
	if j.boolean(in.ContinueOnError, false) {
		s.result.AllowFailure = "true"
	}
	s.writeCondition(j.events)
	s.computeEnv(own)
	switch exec := in.Exec.(type) {
	case *actionlint.ExecRun:
		s.isScript = true
		s.run(exec)
	case *actionlint.ExecAction:
		s.action(exec)
	}
}

// stepCondition evaluates a step's "if", combined with that of the step that calls its action.
func (j *job) stepCondition(in *actionlint.Step) condition {
	c, checksStatus := j.condition(in.If, false)
	if j.composite == nil {
		return c
	}
	if checksStatus {
		j.problem(in.Pos, "a step tests the status of the action", `write its "when"`)
	}
	return c.and(j.composite.condition)
}

// stepTitle returns a step's name, with its expressions as plain text.
func stepTitle(in *actionlint.Step) string {
	if a, ok := in.Exec.(*actionlint.ExecAction); ok && in.Name == nil {
		name, _ := actionName(stringValue(a.Uses))
		return name
	}
	return strings.NewReplacer("${{ ", "", "${{", "", " }}", "", "}}", "", "$", "").Replace(stringValue(in.Name))
}

// writeCondition sets the step's "when", or adds a command that ends the step early.
func (s *step) writeCondition(given events) {
	c := s.condition
	if c.needsShell() {
		if slices.ContainsFunc(c, func(t term) bool { return t.statuses != s.scope.statuses }) {
			s.problem(s.pos, "the condition mixes the job's status with values of earlier steps", "split the step")
		}
		s.prologue = append(s.prologue, s.shellCondition(c)+` || { echo "skipped: the condition is false"; exit 0; }`)
		c = condition{s.scope}
	}
	for _, t := range c {
		when := s.when(t, given, draft.Condition{})
		if t.statuses&canceled != 0 {
			when.Status = append(when.Status, "timeout")
		}
		s.result.When = append(s.result.When, when)
	}
}

// command makes the step run shell code after its prologue.
func (s *step) command(commands ...draft.Text) {
	s.result.Commands = slices.Concat(s.prologue, commands)
}

func (s *step) defaults(run *actionlint.ExecRun) (shell, dir *actionlint.String) {
	shell, dir = run.Shell, run.WorkingDirectory
	for _, d := range []*actionlint.Defaults{s.in.Defaults, s.flow.in.Defaults} {
		if d != nil && d.Run != nil && s.composite == nil {
			shell, dir = cmp.Or(shell, d.Run.Shell), cmp.Or(dir, d.Run.WorkingDirectory)
		}
	}
	return shell, dir
}

func (s *step) run(in *actionlint.ExecRun) {
	if strings.TrimSpace(stringValue(in.Run)) == "" {
		return
	}
	s.pos = in.Run.Pos
	shellKey, dir := s.defaults(in)
	shell := strings.TrimSpace(s.literal(shellKey))
	program, _, _ := strings.Cut(shell, " ")
	isShell := shell == "" || strings.HasSuffix(program, "sh")
	script := s.script(in.Run, isShell)
	if text, ok := s.expand(dir).plannedText(); ok && !s.condition.needsShell() {
		s.result.Workdir = text
	} else if dir != nil {
		s.prologue = append(s.prologue, "cd "+s.word(s.variableFor(s.values(dir))))
	}
	text := strings.Join(pieces(script), " ")
	if s.inspect(program); isShell {
		s.inspect(text)
	}
	text += s.calledScripts(text, stringValue(dir))
	if s.runnerVariables(text + s.workflowCommands(in.Run, isShell)); slices.Contains(s.writes, "ENV") {
		s.exports += text + "\n"
	}
	hasOutputs := s.id != "" && s.flow.mentions("steps."+s.id+".outputs", "steps[", ".outputs[")
	if hasOutputs || slices.Contains(s.writes, "OUTPUT") {
		s.prologue = append(s.prologue, "export GITHUB_OUTPUT="+choose[draft.Text](hasOutputs, outputFile, "/dev/null"))
	}
	s.runWith(shell, script)
	s.exportResults(hasOutputs)
}

// calledScripts returns the text of the repository's scripts that a script names. It runs in workdir.
func (s *step) calledScripts(script, workdir string) (text string) {
	script = strings.NewReplacer("$GITHUB_ACTION_PATH", s.constant("action_path"),
		"${GITHUB_ACTION_PATH}", s.constant("action_path")).Replace(script)
	for _, file := range source.CalledScripts(s.flow.repo, script, workdir) {
		text += "\n" + string(file.Data)
	}
	return text
}

// workflowCommands converts the commands that a script prints for the runner. It returns the variables that they need.
func (s *step) workflowCommands(script *actionlint.String, isShell bool) (variables string) {
	for line := range strings.Lines(script.Value) {
		switch {
		case containsAny(line, "echo ::set-output name=", `echo "::set-output name=`, "echo '::set-output name=") &&
			isShell:
			variables = ` "$GITHUB_OUTPUT"`
		case containsAny(line, "::set-output", "::set-env", "::add-path", "::add-mask"):
			s.problem(script.Pos, "narwhal does not read workflow commands from the log",
				"write to $NARWHAL_ENV, and use secrets")
		}
	}
	if variables != "" {
		s.prologue = append(s.prologue, echoWithSetOutput)
	}
	return variables
}

// echoWithSetOutput replaces echo with a function that writes "::set-output" commands to the file for outputs.
const echoWithSetOutput = `echo() {
  case "$*" in
  "::set-output name="*) set -- "$*"; set -- "${1#*=}"; printf '%s=%s\n' "${1%%::*}" "${1#*::}" >>"$GITHUB_OUTPUT" ;;
  *) command echo "$@" ;;
  esac
}`

func (s *step) runWith(shell string, script draft.Text) {
	if shell == "python" {
		shell = "python {0}"
	}
	switch {
	case shell == "" && s.defaultShell() == "bash":
		if strings.Contains(strings.ReplaceAll(string(script), "||", ""), "|") {
			s.prologue = append(s.prologue, "set +o pipefail")
		}
	case shell == "":
	case shell == "bash", shell == "sh":
		if shell != s.defaultShell() {
			s.result.Shell = shell
		}
	case strings.Contains(shell, "{0}"):
		end := draft.Unique("END", func(end string) bool { return strings.Contains(string(script), end) })
		script = draft.Text("script=$(mktemp)\ncat >\"$script\" <<'"+end+"'\n") +
			draft.Text(strings.TrimSuffix(string(script), "\n")) +
			draft.Lit("\n"+end+"\n"+strings.ReplaceAll(shell, "{0}", `"$script"`))
	default:
		s.problem(s.pos, "the shell "+draft.Quote(shell)+" is not supported",
			"run it from bash, in an image that has it")
	}
	s.command(script)
}

func (j *job) defaultShell() string {
	if j.machine.custom && (j.flow.onGitHub() || containsAny(string(j.out.Image), "alpine", "busybox", "docker:")) {
		return "sh"
	}
	return "bash"
}
