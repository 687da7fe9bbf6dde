// Package tokenuse reads from the steps of a workflow's job what it appears to do at the forge. It does not see into
// script files or actions, so a job can write although its Facts do not say so.
//
// Start reading at Read.
package tokenuse

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Facts describes the steps of a job.
type Facts struct {
	// HasOtherToken is true if a step has other credentials for the forge than GITHUB_TOKEN. As on GitHub, the events of
	// those start workflows.
	HasOtherToken bool
	NamesToken    bool // the job passes GITHUB_TOKEN to a step
	MayCallAPI    bool // NamesToken, or it has an action that can take the token as the default of an input

	// writes is true if a command or an action is known to push, tag or release. writesForTag is for those whose
	// condition asks for a tag.
	writes, writesForTag bool
}

// Writes reports whether a step is known to push, tag or release in the build of a tag, which may be empty.
func (f Facts) Writes(tag string) bool { return f.writes || f.writesForTag && tag != "" }

var (
	// tokenInput matches the inputs and variables that hold credentials for the forge, in JSON.
	tokenInput = lazyregexp.New(`(?i)"((?:gh|github|gitea|forgejo|gl|gitlab|repo|personal)[-_]token|token|ssh-key|deploy_key)": ?"([^"]*)"`)
	// forgeAction matches the actions whose input "token" is for the forge.
	forgeAction = lazyregexp.New(`(?i)checkout|git|release|pull-request|tag|commit|push|pages`)
	// tokenSource matches a secret, or the token that an earlier step has created.
	tokenSource = lazyregexp.New(`(?i)secrets\.\w+|outputs\.token`)
	// tokenInURL matches an expression before the host of a URL.
	tokenInURL = lazyregexp.New(`\{\{[^}]*\}\}@`)
	ownToken   = lazyregexp.New(`(?i)\b(github(\.|\[ *')token|secrets(\.|\[ *')GITHUB_TOKEN)\b`)

	writingAction = lazyregexp.New(`(?i)/[^@]*\b(release|tag|tagger|commit|bump|create-pull-request|git(hub)?-push)\b[^@]*@|^changesets/`)
	writingScript = lazyregexp.New(`\bgit( -\S+( \S+)?)* push\b|\bgh (release create|pr (create|merge))\b|` +
		`\b(semantic-release|release-it)\b|\.(createRef|updateRef|createRelease|createOrUpdateFileContents)\(`)
	tagCondition = lazyregexp.New(`(^|[^!])(startsWith|contains)\(github\.ref, *'refs/tags|ref_type *== *'tag'`)
)

// program has the parts of a workflow.Program that Read needs.
type program struct {
	Env     json.RawMessage `json:"env"`
	Secrets []struct {
		Values map[string]string `json:"values"`
	} `json:"secrets"`
	Steps []struct {
		If   string          `json:"if"`
		Uses string          `json:"uses"`
		Run  string          `json:"run"`
		With json.RawMessage `json:"with"`
		Env  json.RawMessage `json:"env"`
	} `json:"steps"`
}

// Read returns the facts of a workflow.Program in JSON.
func Read(text string) (facts Facts) {
	var p program
	_ = json.Unmarshal([]byte(text), &p) // it skips the values of other types

	facts.NamesToken = ownToken.MatchString(text)
	facts.MayCallAPI = facts.NamesToken

	values := tokenValues(p.Env, false)
	for _, step := range p.Steps {
		values = slices.Concat(values, tokenValues(step.Env, false), tokenValues(step.With, forgeAction.MatchString(step.Uses)),
			tokenInURL.FindAllString(step.Run, -1))

		facts.MayCallAPI = facts.MayCallAPI || mayTakeToken(step.Uses)
		switch {
		case !writingAction.MatchString(step.Uses) && !writingScript.MatchString(step.Run+"\n"+string(step.With)):
		case tagCondition.MatchString(step.If):
			facts.writesForTag = true
		default:
			facts.writes = true
		}
	}

	facts.HasOtherToken = p.readsOtherToken(strings.Join(values, " "))
	return facts
}

// mayTakeToken reports whether an action may write with its default token. GitHub's own check out, install and upload.
func mayTakeToken(uses string) bool {
	uses = strings.ToLower(uses)
	return uses != "" && !strings.HasPrefix(uses, "actions/") || strings.HasPrefix(uses, "actions/github-script@")
}

// readsOtherToken reports whether text has a tokenSource other than GITHUB_TOKEN. A caller can pass that under another name.
func (p *program) readsOtherToken(text string) bool {
	const own = "secrets." + credential.ForgeTokenName

	for _, call := range slices.Backward(p.Secrets) {
		sources := tokenSource.FindAllString(text, -1)
		slices.Sort(sources)
		sources = slices.Compact(sources)

		for name, value := range call.Values {
			if i := slices.IndexFunc(sources, func(s string) bool { return strings.EqualFold(s, "secrets."+name) }); i >= 0 {
				sources[i] = value
			}
		}
		text = strings.Join(sources, " ")
	}

	return slices.ContainsFunc(tokenSource.FindAllString(text, -1), func(s string) bool { return !strings.EqualFold(s, own) })
}

// tokenValues returns the values of tokenInput. The plain name "token" counts only if isForForge is true.
func tokenValues(text json.RawMessage, isForForge bool) (values []string) {
	for _, match := range tokenInput.FindAllStringSubmatch(string(text), -1) {
		if isForForge || !strings.EqualFold(match[1], "token") {
			values = append(values, match[2])
		}
	}
	return values
}
