package obstacles

// This file finds the steps that need software of GitHub's runners which narwhal cannot install.

import (
	"cmp"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/runnertools"
)

const setupAdvice = "add its setup action, or select an image that has it with the setting runs-on"

var (
	// otherAction matches the actions that name a tool without installing it.
	otherAction = lazyregexp.New(`(?i)credentials|login|/auth\b|cache`)
	// anyInstaller matches the steps that install tools without naming them.
	anyInstaller = lazyregexp.New(`(?m)^\./|\b(aqua|asdf|devbox|mise|nix)\b`)
)

// textBefore returns the actions, inputs and scripts of the job up to a part of the step's script, in lower case.
// It omits the actions that only log in or restore a cache.
func (s step) textBefore(part string) string {
	var text strings.Builder
	for _, earlier := range s.earlier {
		if !otherAction.MatchString(earlier.Uses) {
			inputs, _ := earlier.With.MarshalJSON() // it cannot fail
			text.WriteString(strings.Join([]string{earlier.Uses, string(inputs), earlier.Run, ""}, "\n"))
		}
	}

	before, _, _ := strings.Cut(s.script, part)
	return strings.ToLower(text.String() + before)
}

// mayHaveInstalled reports whether the job has one of some words before a part of the step's script.
func (s step) mayHaveInstalled(part string, words ...string) bool {
	before := s.textBefore(part)
	isNamed := func(word string) bool { return strings.Contains(before, word) }
	return slices.ContainsFunc(words, isNamed) || anyInstaller.MatchString(before)
}

// installedAs has the words with which steps install a command, if they differ from its name.
var installedAs = map[string]string{
	"az": "azure", "bazelisk": "bazel", "cargo": "rust", "ghcup": "haskell", "google-chrome": "chrome", "kotlinc": "kotlin",
	"kubectl": "kube kind k3", "pwsh": "powershell", "rustc": "rust", "rustdoc": "rust", "rustup": "rust", "sdkmanager": "android",
	"stack": "haskell",
}

// callOf returns the expression that matches a call of each command of the runners.
var callOf = sync.OnceValue(func() map[string]func() *regexp.Regexp {
	calls := make(map[string]func() *regexp.Regexp)
	for _, tool := range runnertools.All() {
		for _, name := range tool.Commands {
			calls[name] = sync.OnceValue(func() *regexp.Regexp {
				return regexp.MustCompile(commandStart + regexp.QuoteMeta(name) + `(?:[ \t]|$)`)
			})
		}
	}
	return calls
})

// needsCommand reports whether the step calls a command that the job does not seem to install.
func (s step) needsCommand(name string) bool {
	var call string
	if shell, _, _ := strings.Cut(s.Shell, " "); shell != name {
		if !strings.Contains(s.script, name) {
			return false
		}
		if call = callOf()[name]().FindString(s.script); call == "" {
			return false
		}
	}
	return !s.mayHaveInstalled(call, strings.Fields(name+" "+installedAs[name])...)
}

// findMissingTool finds a tool of which the distribution has no package, or only an old one.
func findMissingTool(s step) (name, problem string) {
	release := runnertools.ParseRelease(s.job.DefaultImage)
	if release == "" {
		return "", ""
	}

	for _, tool := range runnertools.All() {
		switch {
		case tool.Packages(release) == nil && !tool.Versioned:
			problem = "is on GitHub's runners, but neither in the default image nor among its packages; "
		case tool.Old:
			problem = "is installed from the default image's distribution, in a version that is years older than GitHub's; "
		default:
			continue
		}

		if i := slices.IndexFunc(tool.Commands, s.needsCommand); i >= 0 {
			return tool.Commands[i], problem + setupAdvice
		}
	}
	return "", ""
}

var (
	// browserUse matches the options with which test tools select an installed browser. Playwright downloads its own.
	browserUse = lazyregexp.New(`(?im)^[^#\n]*?(?:\s--(chrome|firefox)(?:\s|$)|\s--browsers?[ =](chrome|firefox))`)
	androidUse = lazyregexp.New(`(?m)^[^#\n]*?(?:\$\{?ANDROID_(?:HOME|SDK_ROOT|NDK)|\bcargo ndk |` +
		`gradlew .*\b(?:assemble|bundle|test)(?:Debug|Release))`)
)

// findMissingSoftware finds the browsers and the SDKs that other tools look for.
func findMissingSoftware(s step) (name, problem string) {
	const isMissing = "is on GitHub's runners, but not in the default image; "
	if s.job.DefaultImage == "" {
		return "", ""
	}

	if match := browserUse.FindStringSubmatch(s.script); match != nil {
		name = strings.ToLower(cmp.Or(match[1], match[2]))
		if !s.mayHaveInstalled(match[0], name, "playwright") {
			return name, isMissing + setupAdvice
		}
	}

	use := androidUse.FindString(s.script)
	if use != "" && !s.mayHaveInstalled(use, "setup-android", "setup-ndk", "sdkmanager") {
		return "Android SDK", isMissing + setupAdvice
	}
	return "", ""
}
