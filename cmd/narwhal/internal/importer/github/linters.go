package github

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// pythonTool installs a package from PyPI and runs a command, in a container of its own.
func (a *action) pythonTool(name, version string, command draft.Text) {
	a.result.Image = "python:3.12"
	a.command("pip install --quiet "+a.requirement(name, version), command)
}

// requirement returns pip's argument for a version such as v1.2.3, 1.x, >=1 or latest.
func (a *action) requirement(name, version string) draft.Text {
	switch version = strings.TrimPrefix(version, "v"); {
	case version == "", version == "latest":
		version = ""
	case version[0] >= '0' && version[0] <= '9':
		version = "==" + strings.Replace(version, "x", "*", 1)
	}
	return a.word(draft.Lit(name + version))
}

// toolVersion returns the version of an action that is released together with its tool, or "" for a branch.
func (a *action) toolVersion() string {
	switch {
	case a.major() == newest:
		return ""
	case strings.Count(a.version, ".") < 2:
		return a.version + ".x"
	}
	return a.version
}

// patterns returns an input as words in which the shell expands wildcards.
func (a *action) patterns(name string) (out draft.Text) {
	for _, pattern := range fields(draft.Lit(a.input(name)), " \n") {
		out += " " + a.glob(pattern)
	}
	return out
}

func (a *action) typos() {
	a.pythonTool("typos", a.toolVersion(), "typos"+a.patterns("files")+a.option("--config", "config")+
		a.switchFor("--isolated", "isolated")+a.switchFor("--write-changes", "write_changes"))
}

func (a *action) black() {
	a.pythonTool(choose(a.flag("jupyter"), "black[jupyter]", "black"), cmp.Or(a.input("version"), a.toolVersion()),
		"black"+cmp.Or(a.arguments("options"), " --check --diff")+cmp.Or(a.arguments("src"), " ."))
}

// ruff installs Ruff in the job's container, because later steps may run it too.
func (a *action) ruff() {
	a.machine.need("python")
	a.ignore("pip installs Ruff", "github-token")
	version := a.input("version")
	project, _ := source.Open(a.flow.repo, "pyproject.toml") // a missing file has no version
	if match := regexp.MustCompile(`["']ruff *([=<>~!][^"';]*)`).FindSubmatch(project.Data); match != nil &&
		version == "" && a.major() >= 3 {
		version = string(match[1])
		a.note(a.pos, "the step installs the version of Ruff that is in pyproject.toml today; update both together")
	}
	a.command("pip install --quiet "+a.requirement("ruff", version),
		"ruff"+cmp.Or(a.arguments("args"), " check")+cmp.Or(a.patterns("src"), " ."))
}

func (a *action) codespell() {
	command := draft.Text("codespell")
	for _, name := range []string{"check_filenames", "check_hidden"} {
		if a.input(name) != "" { // any value enables the check
			command += " --" + draft.Lit(strings.ReplaceAll(name, "_", "-"))
		}
	}
	a.pythonTool("codespell[toml]", "", command+cmp.Or(a.option("--skip", "skip"), " --skip ./.git")+
		a.option("--exclude-file", "exclude_file")+a.option("--builtin", "builtin")+a.option("--config", "config")+
		a.option("--ignore-words", "ignore_words_file")+a.option("--ignore-words-list", "ignore_words_list")+
		a.patterns("path"))
}

func (a *action) hadolint() {
	a.result.Image = "hadolint/hadolint:latest-debian"
	a.note(a.pos, "the step runs the newest hadolint; to pin a version, change its image")
	a.ignore("it only affects the log", "verbose", "no-color")
	a.allow("recursive", "false")
	a.command("hadolint" + a.option("--config", "config") + a.listOption("--ignore", "ignore") +
		cmp.Or(a.option("--failure-threshold", "failure-threshold"), " --failure-threshold info") +
		a.switchFor("--no-fail", "no-fail") +
		cmp.Or(a.patterns("dockerfile"), " Dockerfile"))
}

func (a *action) preCommit() {
	a.machine.need("python")
	a.command("pip install pre-commit",
		"pre-commit run --show-diff-on-failure --color=always"+cmp.Or(a.arguments("extra_args"), " --all-files"))
}

func (a *action) golangciLint() {
	a.machine.need("go")
	a.setup("golangci-lint", "version")
	if a.major() < 7 && cmp.Or(a.machine.versions["golangci-lint"], "latest") == "latest" {
		a.machine.versions["golangci-lint"] = "v1.64" // these versions of the action do not support version 2
	}
	a.ignore(cacheOnly, "skip-cache", "skip-pkg-cache", "skip-build-cache", "skip-save-cache")
	a.allow("install-mode", "binary", "goinstall")
	a.result.Workdir = a.text(a.take("working-directory"))
	if args := a.onlyNewIssues() + a.arguments("args"); !a.flag("install-only") {
		a.command("golangci-lint run" + args)
	}
}

// onlyNewIssues returns the flag that limits golangci-lint to the changes of a pull request or a push.
func (a *action) onlyNewIssues() draft.Text {
	s := a.take("only-new-issues")
	if a.literal(s) != "true" {
		return ""
	}
	if a.scope.events&onPullRequest != 0 && !a.out.Clone.Merge || a.flow.mergeQueue {
		a.unsupported(s, "only-new-issues")
	}
	a.out.Clone.Depth = 0
	a.prologue = append(a.prologue, "since="+choose[draft.Text](a.major() >= 5, `"$NARWHAL_PREVIOUS_COMMIT"`, ""),
		`[ "$NARWHAL_EVENT" != pull_request ] || since=HEAD^1`) // the first parent of the merge is the base
	return ` ${since:+--new-from-rev "$since"}`
}
