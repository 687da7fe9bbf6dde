package obstacles

// This file finds the steps that send an ID token to a service which trusts only GitHub as its issuer.

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// tokenInputs has the actions that use an ID token, with the input that replaces it, if they have one.
var tokenInputs = map[string]string{
	"anthropics/claude-code-action":           "github_token",
	"js-devtools/npm-publish":                 "token",
	"nuget/login":                             "",
	"octo-sts/action":                         "",
	"pypa/gh-action-pypi-publish":             "password",
	"rubygems/configure-rubygems-credentials": "api-token",
	"rubygems/release-gem":                    "",
	"rust-lang/crates-io-auth-action":         "",
	"sigstore/gh-action-sigstore-python":      "",
	"tiangolo/pr-push":                        "",
}

var (
	publishCommand = lazyregexp.New(commandStart + `((?:npm|pnpm|yarn npm|uv|pdm|npx jsr|deno|dart pub) +publish)\b.*`)
	signCommand    = lazyregexp.New(commandStart + `(cosign +(?:sign-blob|sign|attest)) .*`)
	storedToken    = lazyregexp.New(`(?i)secrets\.|--token|--dry-run`)
)

func findGitHubToken(s step) (name, problem string) {
	const onlyGitHub = "sends an ID token to a service that accepts only those of GitHub; "
	const advice = ", or leave the job to the forge"
	if !s.job.IDTokens {
		return "", ""
	}

	switch input, ok := tokenInputs[s.action]; {
	case ok && input == "":
		return s.action, onlyGitHub + "use a stored secret instead of the action" + advice
	case ok && s.With.Get(input).IsNull():
		return s.action, onlyGitHub + `pass a secret as its input "` + input + `"` + advice
	case s.action == "codecov/codecov-action" && s.With.Get("use_oidc").String() == "true":
		return s.action, onlyGitHub + `pass a secret as its input "token" instead of "use_oidc"` + advice
	}

	if match := signCommand.FindStringSubmatch(s.script); match != nil && !strings.Contains(match[0], "--key") {
		return groups(match), onlyGitHub + "sign with --key" + advice
	}

	env, _ := s.Env.MarshalJSON() // it cannot fail
	switch match := publishCommand.FindStringSubmatch(s.script); {
	case match == nil:
	case strings.Contains(match[0], "--provenance"):
		return groups(match), onlyGitHub + "remove --provenance and publish with a stored token" + advice
	case !storedToken.MatchString(string(env) + s.script):
		return groups(match), onlyGitHub + "publish with a stored token" + advice
	}
	return "", ""
}
