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
	// Essential actions check, deploy or write something that later steps rely on, so their job ends there.
	Essential HostedRole = iota
	// Scans is for actions that send their findings to GitHub, and pass whatever those are. Later steps do not need them,
	// but a success under the job's name would claim that the scan has run.
	Scans
	// Attests is for actions that store a statement about the job's files. Users of those files may rely on it.
	Attests
	// Reports is for actions that only show the findings of an earlier step.
	Reports
)

var attestation = HostedAction{
	Role: Attests, service: "attestations", alternative: `sign with a stored key in a "run" step`,
}

// DeployPages is the name of the action that deploys to GitHub's Pages.
const DeployPages = "actions/deploy-pages"

// DependencyReview is the name of the action that checks the new dependencies of a pull request.
const DependencyReview = "actions/dependency-review-action"

// ConfigurePages is left out only together with DeployPages, because other jobs can deploy the site elsewhere.
const ConfigurePages = "actions/configure-pages"

var hostedActions = map[string]HostedAction{
	"github/codeql-action":              {service: "code scanning", alternative: `run the scanner in a "run" step`, Role: Scans},
	"github/codeql-action/upload-sarif": {service: "code scanning", alternative: "save the file", Role: Reports},
	DependencyReview:                    {service: "dependency graph", alternative: `run a scanner in a "run" step`},
	DeployPages:                         {service: "Pages", alternative: "push the site to a branch"},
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

// HostedInJob is Hosted for a job with the given jobspec.Spec.SkippedActions.
func HostedInJob(step *Step, skipped []string) (HostedAction, bool) {
	name, _, _ := strings.Cut(strings.ToLower(step.Uses), "@")
	if name == ConfigurePages && slices.Contains(skipped, name) {
		return HostedAction{Name: name, Role: Reports, service: "Pages"}, true
	}

	a, ok := Hosted(step.Uses)
	writesFiles := !step.With.Get("output").IsNull() || !step.With.Get("upload").IsNull()
	if a.Role == Scans && writesFiles {
		a.Role = Essential
	}
	return a, ok
}

// MayTest reports whether a step gives its job a reason to run without the hosted actions. GitHub's own actions only
// check out, install, package and upload.
func MayTest(step *Step) bool {
	owner, _, _ := strings.Cut(strings.ToLower(step.Uses), "/")
	_, isHosted := Hosted(step.Uses)
	return !isHosted && owner != "actions"
}

// DecidesStatus reports whether a job without the action must send no success under its own name.
func (a HostedAction) DecidesStatus() bool { return a.Role == Essential || a.Role == Scans }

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
		return a.Reason() + ", so a job that reaches this step ends there, and counts as not run here"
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
