package workflow

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// HostedAction is an action that works only with a service of GitHub.
type HostedAction struct {
	Name string // in lower case, without a version
	Role HostedRole

	service, alternative string
}

// HostedRole says what a job loses without a hosted action.
type HostedRole uint8

// The roles.
const (
	// Essential actions check or deploy something, so their job has no true result without them.
	Essential HostedRole = iota
	// Attests is for actions that store a statement about the job's files. Users of those files may rely on it.
	Attests
	// Reports is for actions that only show the findings of an earlier step.
	Reports
)

var attestation = HostedAction{
	Role: Attests, service: "attestations", alternative: `sign with a stored key in a "run" step`,
}

var hostedActions = map[string]HostedAction{
	"github/codeql-action":              {service: "code scanning", alternative: `run the scanner in a "run" step`},
	"github/codeql-action/upload-sarif": {service: "code scanning", alternative: "save the file", Role: Reports},
	"actions/dependency-review-action":  {service: "dependency graph", alternative: `run a scanner in a "run" step`},
	"actions/deploy-pages":              {service: "Pages", alternative: "push the site to a branch"},
	"actions/attest":                    attestation,
	"actions/attest-build-provenance":   attestation,
	"actions/attest-sbom":               attestation,
}

// HostedNames returns the names of all hosted actions.
func HostedNames() []string { return slices.Sorted(maps.Keys(hostedActions)) }

// Hosted returns the hosted action that a step's "uses" names.
func Hosted(text string) (a HostedAction, ok bool) {
	if text == "" {
		return a, false
	}

	uses, _ := jobspec.ParseUses(text) // an invalid one has no name
	for _, name := range []string{uses.Repo + "/" + uses.Path, uses.Repo} {
		name = strings.ToLower(name)
		if a, ok = hostedActions[name]; ok {
			a.Name = name
			break
		}
	}
	return a, ok
}

// Reason says why narwhal does not run the action.
func (a HostedAction) Reason() string { return a.Name + " needs GitHub's " + a.service }

// Problem is Reason with an alternative to the action.
func (a HostedAction) Problem() string {
	return a.Reason() + ", which narwhal cannot use; " + a.alternative
}

// Refusal is Problem with the rule that leaves the action out.
func (a HostedAction) Refusal() string {
	return fmt.Sprintf(`%s, or add the rule "uses=%s skip" to the setting runs-on`, a.Problem(), a.Name)
}

// Effect says what happens by default if a job reaches the action.
func (a HostedAction) Effect() string {
	if a.Role == Essential {
		return a.Reason() + ", so a job that reaches this step is not run here"
	}
	return a.Reason() + ", so this step is not run here"
}

// HostedSteps returns a message for each step of a file that uses a hosted action.
func HostedSteps(file string, steps []Step, describe func(HostedAction) string) pipeline.Errors {
	r := &report{path: file}
	for i := range steps {
		if a, ok := Hosted(steps[i].Uses); ok {
			r.errorf(steps[i].Pos, "uses: %s", describe(a))
		}
	}
	return r.errs
}
