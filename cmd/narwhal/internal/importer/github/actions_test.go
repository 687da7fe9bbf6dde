package github

import (
	"strings"
	"testing"
)

func TestActionsInAContainer(t *testing.T) {
	for name := range taskActions() {
		if _, _, err := convert(t, oneJob("push", "container: debian", steps("uses: "+name+"@v1"))); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

var pinned = "uses: actions/setup-go@" + strings.Repeat("a", 40)

// convertedSteps maps a step to the texts for expectOutput.
var convertedSteps = map[string][]string{
	"uses: actions/setup-go@v5\nwith: {go-version-file: go.mod}": {"golang:1.22\n", "GOTOOLCHAIN: auto"},
	"uses: actions/setup-go@v6\nwith: {go-version-file: go.mod}": {"golang:1.23.4", "-GOTOOLCHAIN"},
	"uses: actions/setup-go@v6\nwith: {go-version: oldstable}":   {".[1].version"},
	pinned + " # v3.5.0": {"GOTOOLCHAIN: auto", "-cache:"},
	pinned:               {"-GOTOOLCHAIN", "cache:"},
	"uses: actions/setup-python@v5\nwith: {python-version: pypy3.9}":       {"image: pypy:3.9"},
	"uses: ruby/setup-ruby@v1\nwith: {ruby-version: jruby-9.4}":            {"image: jruby:9.4"},
	"uses: ruby/setup-ruby@v1\nwith: {ruby-version: 3, bundler: 2}":        {"--version '~> 2.0'"},
	"uses: actions/setup-node@v4\nwith: {node-version-file: package.json}": {"image: node:20\n"},
	"uses: actions-rust-lang/setup-rust-toolchain@v1": {"install stable",
		"'-D warnings"},
	"uses: shivammathur/setup-php@v2\nwith: {ini-values: 'a=1, b=2', tools: phpstan}": {
		"'a=1' 'b=2'", "phpstan/phpstan"},
	"uses: actions/checkout@v4\nwith: {repository: a/b, path: c}": {"github.com/a/b", "clone: {skip: true}"},
	"uses: codecov/codecov-action@v5\nwith: {token: '${{ secrets.C }}', files: 'a,b'}": {
		"CODECOV_TOKEN: {from_secret: C}", "--file a --file b", "allow_failure: true"},
	"uses: codecov/codecov-action@v5\nwith: {fail_ci_if_error: true}": {"--fail-on-error", "-allow_failure"},
	"uses: pypa/gh-action-pypi-publish@release/v1\nwith: {password: '${{ secrets.P }}'}": {
		"TWINE_PASSWORD: {from_secret: P}", "twine upload dist/*"},
	"uses: goreleaser/goreleaser-action@v5\nwith: {args: release}": {"goreleaser:v1.26.2",
		"goreleaser release"},
	"uses: coverallsapp/github-action@v2\nwith: {github-token: '${{ github.token }}', file: a}": {
		"{from_secret: COVERALLS_REPO_TOKEN}", `coveralls" report a`},
	"uses: actions/setup-dotnet@v4": {"sdk:9.0\n"},
	"uses: actions/setup-dotnet@v4\nwith: {dotnet-version: \"6.x\\n7.0.x\\n8.0.x\"}": {
		"sdk:6.0", "sdk:7.0", "sdk:8.0", "tar -xf .dotnet.tar", "tar -xf .dotnet-2.tar"},
	"uses: astral-sh/ruff-action@v3":                                         {"ruff==0.5.1", "ruff check ."},
	"uses: actions-rs/clippy-check@v1\nwith: {toolchain: beta, args: --all}": {"cargo +beta clippy --all"},
	"uses: crate-ci/typos@v1.2.3":                                            {"typos==1.2.3"},
	"uses: psf/black@stable":                                                 {"black --check --diff ."},
	"uses: nick-fields/retry@v3\nwith: {command: x, timeout_minutes: 2}":     {"retry: 2", "timeout: 2m"},
	"uses: docker/build-push-action@v6\nwith: {context: '{{defaultContext}}:a', tags: '${{ secrets.U }}/b'}": {
		"context: a", "${needs.variables.outputs.U}/b", "var.U"},
	"run: gh pr list\nenv: {GH_TOKEN: '${{ github.token }}'}": {
		"GH_TOKEN: {from_secret: GITHUB_TOKEN}", "dependencies: [gh]", "GH_REPO: ${NARWHAL_REPO}",
		"narwhal issues no"},
}

func TestActions(t *testing.T) {
	for step, want := range convertedSteps {
		expectOutput(t, oneJob("push", "steps:", "- run: x", "- "+strings.ReplaceAll(step, "\n", "\n      ")), want...)
	}
}
