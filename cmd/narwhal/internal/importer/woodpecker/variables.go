package woodpecker

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// predefined returns the value of a variable that Woodpecker or Drone defines, or false if narwhal has none.
func (w *workflow) predefined(name string) (draft.Text, bool) {
	switch name {
	case "CI_COMMIT_BRANCH", "CI_BRANCH", "DRONE_BRANCH", "DRONE_COMMIT_BRANCH", "DRONE_TARGET_BRANCH":
		return draft.Ref("NARWHAL_BRANCH") + draft.Ref("NARWHAL_BASE"), true
	case "CI_WORKSPACE", "DRONE_WORKSPACE":
		return draft.Workspace, true
	case "CI_WORKFLOW_NAME", "DRONE_STAGE_NAME":
		return draft.Lit(w.name), true
	case targetVariable, "CI_BUILD_DEPLOY_TARGET", "DRONE_DEPLOY_TO":
		if w.deploys {
			return draft.Ref("inputs." + targetInput), true
		}
	case "DRONE":
		return "true", true
	}
	for _, names := range renamedVariables() {
		if slices.Contains(names[1:], name) {
			return draft.Ref(names[0]), true
		}
	}
	if script := w.variableScript(name); script != "" {
		return w.values.Add(name, script), true
	}
	return "", false
}

// renamedVariables lists a variable of narwhal, followed by the variables that have its value.
func renamedVariables() [][]string {
	return [][]string{
		{"NARWHAL_COMMIT", "CI_COMMIT_SHA", "DRONE_COMMIT", "DRONE_COMMIT_SHA", "DRONE_COMMIT_AFTER"},
		{"NARWHAL_PREVIOUS_COMMIT", "CI_PREV_COMMIT_SHA", "DRONE_COMMIT_BEFORE"},
		{"NARWHAL_REF", "CI_COMMIT_REF", "DRONE_COMMIT_REF"},
		{"NARWHAL_TAG", "CI_COMMIT_TAG", "CI_TAG", "DRONE_TAG"},
		{"NARWHAL_PULL_REQUEST", "CI_COMMIT_PULL_REQUEST", "CI_PULL_REQUEST", "DRONE_PULL_REQUEST"},
		{"NARWHAL_SOURCE_BRANCH", "DRONE_SOURCE_BRANCH"},
		{"NARWHAL_BASE", "CI_COMMIT_TARGET_BRANCH"},
		{"NARWHAL_DEFAULT_BRANCH", "CI_REPO_DEFAULT_BRANCH", "DRONE_REPO_BRANCH"},
		{"NARWHAL_REPO", "CI_REPO", "DRONE_REPO"},
		{"NARWHAL_BUILD", "CI_PIPELINE_NUMBER", "CI_BUILD_NUMBER", "DRONE_BUILD_NUMBER"},
		{"NARWHAL_COMMIT_MESSAGE", "CI_COMMIT_MESSAGE", "DRONE_COMMIT_MESSAGE"},
		{"NARWHAL_COMMIT_AUTHOR", "CI_COMMIT_AUTHOR", "DRONE_COMMIT_AUTHOR", "DRONE_COMMIT_AUTHOR_NAME"},
	}
}

// variableScript returns a script that prints a predefined variable, or "".
func (w *workflow) variableScript(name string) draft.Text {
	semver := func(group draft.Text) draft.Text {
		return `echo "$NARWHAL_TAG" | sed -En 's/^v?((([0-9]+)\.([0-9]+)\.([0-9]+))([-+].*)?)$/\` + group + `/p'`
	}
	switch {
	case name == "CI_REPO_NAME" || name == "DRONE_REPO_NAME":
		return `echo "${NARWHAL_REPO##*/}"`
	case name == "CI_REPO_OWNER" || name == "DRONE_REPO_OWNER" || name == "DRONE_REPO_NAMESPACE":
		return `echo "${NARWHAL_REPO%/*}"`
	case slices.Contains([]string{"CI_PIPELINE_URL", "CI_PIPELINE_LINK", "CI_BUILD_LINK", "DRONE_BUILD_LINK"}, name):
		return `echo "${NARWHAL_URL%/}/builds/$NARWHAL_BUILD"`
	case name == "CI_COMMIT_SOURCE_BRANCH":
		return `echo "${NARWHAL_BASE:+$NARWHAL_SOURCE_BRANCH}"`
	case isEventVariable(name):
		return w.eventScript()
	case slices.Contains([]string{"CI_PIPELINE_CREATED", "CI_PIPELINE_STARTED", "CI_BUILD_CREATED", "CI_BUILD_STARTED",
		"DRONE_BUILD_CREATED", "DRONE_BUILD_STARTED"}, name):
		return "date +%s"
	}
	return map[string]draft.Text{
		"DRONE_SEMVER": semver("1"), "DRONE_SEMVER_SHORT": semver("2"), "DRONE_SEMVER_MAJOR": semver("3"),
		"DRONE_SEMVER_MINOR": semver("4"), "DRONE_SEMVER_PATCH": semver("5"),
	}[name]
}

// eventScript returns a script that prints the system's name of the event.
func (w *workflow) eventScript() draft.Text {
	manual := draft.Lit(w.eventName(condition.Manual))
	script := `echo "$NARWHAL_EVENT" | sed 's/schedule/cron/; s/manual/` + manual + `/'`
	if w.closes {
		script = `if [ "$` + actionVariable + `" = closed ]; then echo ` + closedEvent + "; else " + script + "; fi"
	}
	if !w.deploys {
		return script
	}
	deployment := draft.Text("deployment")
	if w.modernDrone {
		deployment = "promote"
	}
	return `if [ -n "$` + targetVariable + `" ]; then echo ` + deployment + "; else " + script + "; fi"
}

// forgeVariable returns a URL of the forge, or false if name is not one. The user sets the URL of the forge itself.
func (w *workflow) forgeVariable(at draft.Pos, name string) (draft.Text, bool) {
	var rest draft.Text
	switch name {
	case "CI_FORGE_URL":
	case "CI_REPO_URL", "CI_REPO_LINK", "DRONE_REPO_LINK":
		rest = `/"$NARWHAL_REPO"`
	case "CI_REPO_CLONE_URL", "CI_REPO_REMOTE", "CI_REMOTE_URL", "DRONE_REMOTE_URL", "DRONE_GIT_HTTP_URL":
		rest = `/"$NARWHAL_REPO".git`
	case "CI_COMMIT_URL", "CI_COMMIT_LINK", "CI_PIPELINE_FORGE_URL", "DRONE_COMMIT_LINK":
		rest = `/"$NARWHAL_REPO/commit/$NARWHAL_COMMIT"`
		w.Note(at, name+" is the URL of the commit, also in a pull request")
	default:
		return "", false
	}
	forge := w.values.Required(w.Report, at, "CI_FORGE_URL", "https://codeberg.org")
	return w.values.Add(name, "echo "+forge+rest), true
}

func isEventVariable(name string) bool {
	return name == "CI_PIPELINE_EVENT" || name == "CI_BUILD_EVENT" || name == "DRONE_BUILD_EVENT"
}

// isPredefined reports whether a name is in one of the groups of variables that Woodpecker and Drone define.
func isPredefined(name string) bool {
	group, _, _ := strings.Cut(strings.TrimPrefix(name, "CI_"), "_")
	return strings.HasPrefix(name, "DRONE_") || strings.HasPrefix(name, "CI_") && slices.Contains(strings.Fields(
		"REPO COMMIT PIPELINE BUILD JOB WORKFLOW STEP PREV SYSTEM FORGE NETRC MACHINE REMOTE"), group)
}

// variable returns the value of a matrix variable or a predefined one. It returns false for any other name.
func (w *workflow) variable(at draft.Pos, name string) (draft.Text, bool) {
	if v, ok := w.matrix.Get(name); ok {
		return v.Value, true
	}
	if value, ok := w.forgeVariable(at, name); ok {
		return value, true
	}
	value, ok := w.predefined(name)
	if value == draft.Ref("NARWHAL_COMMIT_MESSAGE") {
		w.Note(at, name+" has only the first line of the commit message")
	}
	if !ok && isPredefined(name) {
		w.Problem(at, "narwhal has no equivalent of the variable "+name, "replace it with its value, or with a command")
		return draft.Lit("${" + name + "}"), true
	}
	return value, ok
}

// serverVariable returns the value of a variable that the file does not define.
func (w *workflow) serverVariable(sub substitution) draft.Text {
	if !draft.IsVariableName(sub.name) || draft.LooksSecret(sub.name) {
		w.Problem(sub.at, draft.Quote(sub.String())+" is not a variable that the file or "+string(w.system)+" defines",
			"write its value, or use from_secret")
		return draft.Lit(sub.String())
	}
	w.Note(sub.at, fmt.Sprintf(`%s is empty, as it is in %s without a variable of the server; `+
		`to define it, run "narwhal config set var.%[1]s VALUE"`, sub.name, w.system))
	return w.values.Setting(sub.name)
}

// defineCommonVariables defines the variables that scripts in the repository are most likely to read.
func (w *workflow) defineCommonVariables() {
	names := []string{"CI_COMMIT_SHA", "CI_COMMIT_BRANCH", "CI_COMMIT_TAG"}
	if w.system == Drone {
		names = []string{"DRONE_COMMIT_SHA", "DRONE_BRANCH", "DRONE_TAG"}
	}
	for _, name := range names {
		value, _ := w.predefined(name)
		w.job.Env.Set(name, value)
	}
}

// defineVariablesIn defines the predefined variables that the shell expands in a command.
func (w *workflow) defineVariablesIn(command *source.Node) {
	for offset, name := range source.Variables(command.Value) {
		w.defineVariable(command.PosAt(offset), name)
	}
}

// defineVariablesInScripts defines and names the predefined variables that the repository's scripts read, if a step
// calls them.
func (w *workflow) defineVariablesInScripts(s *step) {
	var commands strings.Builder
	for _, command := range s.Commands {
		commands.WriteString(command.String() + "\n")
	}
	for _, file := range source.CalledScripts(w.repo, commands.String(), s.Workdir.String()) {
		for at, name := range file.Reads() {
			if w.defineVariable(at, name) {
				w.Note(at, file.Name+" reads "+string(w.system)+"'s variable "+name)
			}
		}
	}
}

// defineVariable defines a predefined variable. It returns false for any other name, or if the file sets it itself.
func (w *workflow) defineVariable(at draft.Pos, name string) bool {
	if !isPredefined(name) && !strings.HasPrefix(name, "CI_") && name != "DRONE" || defines(w.doc, name) {
		return false
	}
	if w.readsStatus(name) {
		return true
	}
	value, known := w.variable(at, name)
	if known {
		w.job.Env.Set(name, value)
	}
	return known
}

// defines reports whether the file sets a variable itself: in "environment", in "secrets" or in a command.
func defines(n *source.Node, name string) bool {
	return n.Key == name || strings.EqualFold(n.Value, name) || strings.HasPrefix(n.Value, name+"=") ||
		slices.ContainsFunc(n.Items, func(item *source.Node) bool { return defines(item, name) })
}
