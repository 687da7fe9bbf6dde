package checklist

// This file finds the capabilities, environments and permissions that the jobs lack.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

const protectedSuffix = ":" + fsm.ProtectedRefs

func (j job) isProtected() bool { return fsm.TrustLevel(j.grant.Level) == fsm.TrustProtected }

// entries returns those of a setting that is a list.
func (c *checker) entries(setting string) []string {
	list, _ := settings.For(c.state, c.head.Repo).List(setting)
	return slices.DeleteFunc(list, func(entry string) bool { return entry == "none" })
}

// addGrants adds one item with the entries of a setting that the jobs lack, and assumes them. An entry is only for
// protected refs if no other build needs it.
func (c *checker) addGrants(setting string, lacks func(job) []string, explain func(missing []string) string) {
	missing, jobs := c.jobsBy(lacks)
	if len(missing) == 0 {
		return
	}

	entries := c.entries(setting)
	var all []job
	for _, entry := range missing {
		all = append(all, jobs[entry]...)
		if !slices.ContainsFunc(jobs[entry], func(j job) bool { return !j.isProtected() }) {
			entry += protectedSuffix
		}
		entries = append(entries, entry)
	}

	value := strings.Join(entries, ",")
	c.add(item{
		kind: kindGrant, name: strings.Join(missing, ", "), message: explain(missing),
		command: c.command("config", "set", setting, value),
	}, all...)
	c.assume(setting, value)
}

// forbiddenAction matches the end of the planner's error for an action that allow-actions lacks.
var forbiddenAction = lazyregexp.New(`allow-actions does not include it; an admin of the cluster can add (\w[\w.:/@-]*)$`)

// checkAllowedActions does not assume its commands, because the next plan would fetch what the cluster forbids.
func (c *checker) checkAllowedActions() {
	for _, j := range c.jobs() {
		if m := forbiddenAction.FindStringSubmatch(j.failure()); m != nil {
			c.add(item{
				kind: kindGrant, name: m[1], command: c.command("config", "set", settings.AllowActions, m[1], "--add"),
				message: "an admin of the cluster must allow this action; check again afterwards, because it was not read",
			}, j)
		}
	}
}

func (c *checker) checkCapabilities() {
	granted := c.entries(settings.Capabilities)
	lacks := func(j job) (missing []string) {
		needs := j.Spec.Capabilities()
		if c.needsEngine(j) {
			needs = append(needs, pipeline.CapEngine)
		}
		for _, capability := range needs {
			if name := string(capability); !slices.Contains(granted, name) && !slices.Contains(granted, name+protectedSuffix) {
				missing = append(missing, name)
			}
		}
		return missing
	}

	c.addGrants(settings.Capabilities, lacks, func(missing []string) string {
		const message = "an admin of the cluster must grant it"
		const warning = "; it can give the jobs root access to their host"
		exposesHost := func(name string) bool {
			return name != string(pipeline.CapImageBuild) && name != string(pipeline.CapEngine)
		}

		switch {
		case slices.Contains(missing, string(pipeline.CapDocker)):
			return message + warning + "; for a private engine, grant engine instead of docker, " +
				`and remove "docker: true" or the service's docker.sock`
		case slices.ContainsFunc(missing, exposesHost):
			return message + warning
		}
		return message
	})
}

// usesGitHubRegistry reports whether a job may log in to GitHub's registry with its token.
func (j job) usesGitHubRegistry() bool {
	return j.Spec.Credentials.ForgePermissions().Of(credential.PackagesScope) > credential.None &&
		j.mentions(credential.GitHubRegistry)
}

// mentions reports whether the steps or variables of a workflow's job contain a text, which is in lower case.
func (j job) mentions(text string) bool {
	return j.Spec.Workflow != nil && strings.Contains(strings.ToLower(j.Spec.Workflow.Program), text)
}

// hostedScopes has the permissions that jobs list for an action that is not run here, with the start of its name.
var hostedScopes = map[string]string{"security-events": "github/codeql-action", "attestations": "actions/attest"}

func (c *checker) checkTokenPermissions() {
	ceiling, _ := settings.For(c.state, c.head.Repo).Text(settings.TokenPermissions)
	if ceiling == credential.NoToken {
		return
	}

	lacks := func(j job) (missing []string) {
		asked := make(credential.Permissions)
		if j.grant.ForgeToken != nil {
			asked = j.Spec.Credentials.ForgePermissions().Listed()
		} else if j.Spec.StepRuntime() != nil { // narwhal serves the requests for runs, whichever token a step has
			asked[credential.ActionsScope] = j.Spec.Credentials.ForgePermissions().Of(credential.ActionsScope)
		}
		if j.usesGitHubRegistry() && j.grant.RegistryToken == "" { // a stored login can push, whatever the job asks for
			asked[credential.PackagesScope] = credential.Write
		}

		for scope, level := range asked.Above(credential.Ceiling(ceiling).For(true)) {
			if action, ok := hostedScopes[scope]; ok && j.mentions(action) {
				continue
			}
			missing = append(missing, scope+"="+level.String())
		}
		return missing
	}
	c.addGrants(settings.TokenPermissions, lacks, func([]string) string {
		return "the job lacks it until an admin of the cluster allows it; a GitHub App needs it too, except for actions"
	})
}

// writingCommands lists common commands that a token with read access cannot run.
var writingCommands = []string{"git push", "gh release create", "gh release upload", "gh workflow run"}

// checkDefaultPermissions finds the jobs that may rely on GitHub's setting for workflows without permissions.
func (c *checker) checkDefaultPermissions() {
	if level, _ := settings.For(c.state, c.head.Repo).Text(settings.WorkflowPermissions); level == credential.Write.String() {
		return
	}

	const message = "a step may write to the forge, but without permissions the job's token only reads; list them in the " +
		"workflow, or raise the settings workflow-permissions and token-permissions"
	for _, j := range c.jobs() {
		hasDefault := j.grant.ForgeToken != nil && j.Spec.Credentials.ForgePermissions() == nil
		if hasDefault && slices.ContainsFunc(writingCommands, j.mentions) {
			c.add(item{kind: kindGrant, name: "permissions", message: message, isWarning: true}, j)
		}
	}
}

func (c *checker) checkEnvironments() {
	names, jobs := c.jobsBy(func(j job) []string {
		if _, exists := c.state.Environment(j.Repo, j.Environment()); exists || j.Environment() == "" {
			return nil
		}
		return []string{j.Environment()}
	})

	for _, name := range names {
		refs := environmentRefs(jobs[name])
		args := []string{"environment", "set", name}
		if len(refs) > 1 {
			args = append(args, "--refs", strings.Join(refs, ","))
		}

		const message = "it does not exist; the forge's reviewers are not copied, so without --approvers anyone who " +
			"can push its refs can deploy"
		c.add(item{kind: kindEnvironment, name: name, message: message, command: c.command(args...)}, jobs[name]...)
		c.state = c.state.Assuming(c.head.Repo, nil, &fsm.Environment{Name: name, Restriction: &fsm.Restriction{Refs: refs}})
	}

	for _, j := range c.jobs() {
		if j.UnknownEnvironment {
			const message = "its name is known only in a build; create each one with `narwhal environment set`"
			c.add(item{kind: kindEnvironment, name: "of " + j.Spec.DeclaredName(), message: message, isWarning: true}, j)
		}
	}
}

// environmentRefs returns the refs that a new environment must admit. It has pull requests only for a job that is
// certain to run for them and for no protected ref, because the forge's own rules may be what keeps them out today.
func environmentRefs(jobs []job) []string {
	refs := []string{fsm.ProtectedRefs}
	for _, j := range jobs {
		pattern := j.build.Refs
		_, err := fsm.ParseRefPatterns([]string{pattern})
		if j.isProtected() || err != nil || pattern == "" || strings.ContainsAny(pattern, `,"`) {
			continue
		}

		isPullRequest := j.build.Commit.Event == fsm.EventPullRequest
		if !isPullRequest || !j.Conditional && !slices.ContainsFunc(jobs, job.isProtected) {
			refs = appendNew(refs, pattern)
		}
	}
	return refs
}

// checkRestrictions reports what the existing rules refuse or withhold. An admin has chosen them, so there is no command.
func (c *checker) checkRestrictions() {
	for _, j := range c.jobs() {
		if j.grant.Refusal != "" {
			c.add(item{
				kind: kindJob, name: j.Spec.DeclaredName(), isWarning: j.Conditional || !j.build.isFirst,
				message: fmt.Sprintf("it is refused for %s: %s", j.build.Name, j.grant.Refusal),
			}, j)
		}

		for _, w := range j.grant.Withheld {
			if w.What == "a token for the forge" || strings.HasPrefix(w.What, "saving the caches") {
				continue // checkForgeToken reports the first, and the second fails no job
			}
			c.add(item{kind: kindGrant, name: w.What, message: w.Rule, isWarning: true}, j)
		}
	}
}
