package github

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// setupActions returns the converters of the actions that install tools.
func setupActions() map[string]func(*action) {
	return map[string]func(*action){
		"actions/setup-go":                       (*action).setupGo,
		"actions/setup-node":                     (*action).setupNode,
		"actions/setup-python":                   (*action).setupPython,
		"actions/setup-java":                     (*action).setupJava,
		"actions/setup-dotnet":                   (*action).setupDotnet,
		"ruby/setup-ruby":                        (*action).setupRuby,
		"shivammathur/setup-php":                 (*action).setupPHP,
		"oven-sh/setup-bun":                      (*action).setupBun,
		"hashicorp/setup-terraform":              (*action).setupTerraform,
		"pnpm/action-setup":                      (*action).setupPnpm,
		"astral-sh/setup-uv":                     (*action).setupUv,
		"dtolnay/rust-toolchain":                 (*action).setupRust,
		"actions-rs/toolchain":                   (*action).setupRust,
		"actions-rs/cargo":                       (*action).cargo,
		"swatinem/rust-cache":                    (*action).rustCache,
		"gradle/actions/setup-gradle":            (*action).setupGradle,
		"snok/install-poetry":                    (*action).installPoetry,
		"ramsey/composer-install":                (*action).composerInstall,
		"actions/setup-ruby":                     (*action).setupRuby,
		"denoland/setup-deno":                    (*action).setupDeno,
		"actions-rust-lang/setup-rust-toolchain": (*action).setupRustWithDefaults,
		"gradle/gradle-build-action":             (*action).setupGradle,
	}
}

// taskActions returns the converters of all other supported actions.
func taskActions() map[string]func(*action) {
	return map[string]func(*action){
		"actions/checkout":                    (*action).checkout,
		"actions/cache":                       (*action).cache,
		"actions/cache/restore":               (*action).cache,
		"actions/cache/save":                  (*action).cache,
		"actions/upload-artifact":             (*action).upload,
		"forgejo/upload-artifact":             (*action).upload,
		"actions/download-artifact":           (*action).downloadArtifact,
		"forgejo/download-artifact":           (*action).downloadArtifact,
		"golangci/golangci-lint-action":       (*action).golangciLint,
		"re-actors/alls-green":                (*action).requireDependencies,
		"pre-commit/action":                   (*action).preCommit,
		"docker/login-action":                 (*action).dockerLogin,
		"docker/setup-buildx-action":          (*action).dockerSetup,
		"docker/setup-qemu-action":            (*action).dockerSetup,
		"docker/metadata-action":              (*action).dockerMetadata,
		"docker/build-push-action":            (*action).dockerBuild,
		"codecov/codecov-action":              (*action).codecov,
		"pypa/gh-action-pypi-publish":         (*action).publishToPyPI,
		"goreleaser/goreleaser-action":        (*action).goreleaser,
		"peaceiris/actions-gh-pages":          (*action).pushPages,
		"coverallsapp/github-action":          (*action).coveralls,
		"astral-sh/ruff-action":               (*action).ruff,
		"actions-rs/clippy-check":             (*action).clippy,
		"softprops/action-gh-release":         (*action).githubRelease,
		"crate-ci/typos":                      (*action).typos,
		"psf/black":                           (*action).black,
		"codespell-project/actions-codespell": (*action).codespell,
		"hadolint/hadolint-action":            (*action).hadolint,
		"nick-fields/retry":                   (*action).retry,
		"nick-invision/retry":                 (*action).retry,
		"step-security/harden-runner":         (*action).hardenRunner,
	}
}

// requireDependencies converts an action that fails unless all dependencies passed, as "needs" does.
func (a *action) requireDependencies() {
	jobs := a.take("jobs")
	skippable := slices.ContainsFunc(a.flow.jobs(), func(other *actionlint.Job) bool {
		return other != a.in && other.If != nil
	})
	if skippable || len(a.in.Steps) > 1 || !strings.Contains(strings.ToLower(stringValue(jobs)), "tojson(needs)") {
		a.problem(a.pos, "a job cannot read the results of its dependencies", `use "needs" without "when"`)
		return
	}
	for i := range a.out.When {
		a.out.When[i].Status = nil
	}
	a.note(a.pos, a.name+" is left out: if a dependency fails, this job does not pass")
	a.command("echo all dependencies passed")
}

// retry converts nick-fields/retry to a step with "retry".
func (a *action) retry() {
	number := func(name, fallback string) float64 {
		return stringOf(draft.Lit(cmp.Or(a.input(name), fallback))).number()
	}
	attempts, seconds := number("max_attempts", "3"), 60*number("timeout_minutes", "0")+number("timeout_seconds", "0")
	command := a.take("command")
	if !(attempts >= 1 && attempts <= 11 && seconds > 0 && seconds <= 7*24*60*60) || command == nil {
		a.problem(a.pos, "the step needs a command, a timeout and at most 11 attempts", `set "retry" and "timeout"`)
		return
	}
	a.ignore("it only affects the timing and the log", "retry_wait_seconds", "polling_interval_seconds",
		"warning_on_retry")
	a.allow("retry_on", "any")
	a.allow("shell", "bash")
	a.result.Retry.Max, a.result.Timeout = int(attempts)-1, time.Duration(seconds*float64(time.Second))
	a.prologue = append(a.prologue, "set +e") // the action's shell continues after a failed command
	a.run(&actionlint.ExecRun{Run: command, WorkingDirectory: a.stringAt(""), Shell: a.stringAt("")})
}

func (a *action) hardenRunner() {
	if a.input("egress-policy") != "audit" {
		a.problem(a.pos, a.name+" blocks network connections", "restrict the job's network on its nodes")
	}
	a.ignore("it only affects the audit", "disable-telemetry", "disable-file-monitoring", "allowed-endpoints")
	a.note(a.pos, a.name+" is left out: in audit mode it only records the job's network connections")
}
