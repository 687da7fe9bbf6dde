package github

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// codecov runs Codecov's CLI in the job's container, where it can call coverage tools such as gcov.
func (a *action) codecov() {
	a.machine.install("curl", "git")
	a.ignore("it only affects the log", "verbose")
	a.export("CODECOV_TOKEN", a.take("token"))
	a.note(a.pos, "Codecov's CLI needs CODECOV_TOKEN, unless the repository's owner allows uploads without it")
	failOnError := a.switchFor("--fail-on-error", "fail_ci_if_error")
	if failOnError == "" {
		a.result.AllowFailure = "true"
	}
	a.result.Workdir = a.text(a.take("working-directory"))
	url := "https://cli.codecov.io/" + a.word(draft.Lit(cmp.Or(a.input("version"), "latest"))) +
		choose[draft.Text](a.arm, "/linux-arm64", "/linux") + "/codecov"
	a.command("dir=$(mktemp -d)",
		`(cd "$dir" && curl -fsS -O `+url+" -O "+url+
			".SHA256SUM && sha256sum -c codecov.SHA256SUM && chmod +x codecov)",
		`"$dir/codecov" upload-coverage --git-service github --sha "$NARWHAL_COMMIT" \`+"\n"+
			`  --branch "$NARWHAL_SOURCE_BRANCH" ${NARWHAL_PULL_REQUEST:+--pr "$NARWHAL_PULL_REQUEST"}`+
			cmp.Or(a.option("--slug", "slug"), ` --slug "$NARWHAL_REPO"`)+failOnError+
			a.listOption("--file", "file")+a.listOption("--file", "files")+a.listOption("--flag", "flags")+
			a.listOption("--env", "env_vars")+a.option("--name", "name")+a.option("--dir", "directory")+
			a.switchFor("--disable-search", "disable_search"))
}

// coveralls runs the reporter of Coveralls, which accepts the forge's token only from GitHub Actions.
func (a *action) coveralls() {
	a.machine.install("curl", "git")
	a.ignore("it only affects the log", "debug", "measure")
	token := a.take("github-token")
	if token == nil || containsAny(strings.ToLower(token.Value), "github_token", "github.token") {
		token = a.stringAt("${{ secrets.COVERALLS_REPO_TOKEN }}")
		a.note(a.pos, `store the repository's token from Coveralls with "narwhal secret set COVERALLS_REPO_TOKEN"`)
	}
	a.export("COVERALLS_REPO_TOKEN", token)
	a.export("COVERALLS_FLAG_NAME", a.take("flag-name"))
	a.export("COVERALLS_PARALLEL", a.take("parallel"))
	a.export("COVERALLS_CARRYFORWARD_FLAGS", a.take("carryforward"))
	if a.input("fail-on-error") == "false" {
		a.result.AllowFailure = "true"
	}
	report := "report" + a.switchFor("--allow-empty", "allow-empty") + a.option("--base-path", "base-path") +
		a.option("--format", "format") + a.patterns("file") + a.patterns("path-to-lcov") + a.patterns("files")
	archive := "coveralls-linux-" + choose[draft.Text](a.arm, "aarch64", "x86_64") + ".tar.gz"
	a.command("dir=$(mktemp -d)", "url="+githubURL+"/coverallsapp/coverage-reporter/releases/latest/download",
		`(cd "$dir" && curl -fsSL -O "$url/`+archive+`" -O "$url/coveralls-checksums.txt" &&`+"\n"+
			"  sha256sum -c --ignore-missing coveralls-checksums.txt && tar -xzf "+archive+")",
		`export CI_NAME=narwhal CI_BUILD_NUMBER="$NARWHAL_BUILD" CI_BRANCH="$NARWHAL_SOURCE_BRANCH"`,
		`[ -z "$NARWHAL_PULL_REQUEST" ] || export CI_PULL_REQUEST="$NARWHAL_PULL_REQUEST"`,
		`"$dir/coveralls" `+choose(a.flag("parallel-finished"), "done", report))
}
