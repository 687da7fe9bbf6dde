package checklist

// This file finds the secrets, logins and variables that the jobs lack.

import (
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/pipeline"
)

const optionalMessage = "it is not set, but the files have a default for it or only test it"

// isOptional reports whether the files name a member of a context, and never need its value. unset has the
// members that the jobs read and lack.
func (c *checker) isOptional(context, name string, unset []string) (optional bool) {
	isSet := func(member string) bool {
		return !slices.ContainsFunc(unset, func(other string) bool { return strings.EqualFold(other, member) })
	}

	for _, f := range c.files {
		for _, use := range f.Uses {
			if use.Context != context || !strings.EqualFold(use.Name, name) {
				continue
			}
			if !use.Optional && !slices.ContainsFunc(use.DefaultFor, isSet) {
				return false
			}
			optional = true
		}
	}
	return optional
}

// knowsSecret reports whether the job's grant has a secret, or a rule that withholds it.
func (j job) knowsSecret(name string) bool {
	known := slices.AppendSeq(slices.Collect(maps.Keys(j.grant.Secrets)), maps.Keys(j.grant.Vault))
	for _, w := range j.grant.Withheld {
		known = append(known, strings.TrimPrefix(w.What, "secret "))
	}
	return slices.ContainsFunc(known, func(other string) bool { return strings.EqualFold(other, name) })
}

func (j job) missingSecrets() []string {
	if j.grant.Refusal != "" { // it has no secrets to compare with
		return nil
	}

	names := slices.DeleteFunc(j.Spec.SecretNames(), func(name string) bool {
		return slices.Contains(j.grant.UnusedSecrets, name)
	})
	if spec := j.Spec.StepRuntime(); spec != nil {
		names = append(names, spec.Secrets...)
	}

	isTokenOptional := j.Spec.StepRuntime() != nil || j.grant.ForgeToken != nil
	return slices.DeleteFunc(names, func(name string) bool {
		return j.knowsSecret(name) || name == credential.ForgeTokenName && isTokenOptional
	})
}

// checkSecrets puts a secret into environments if only their jobs use it, so that other branches cannot read it.
func (c *checker) checkSecrets() {
	names, jobs := c.jobsBy(job.missingSecrets)
	for _, name := range names {
		it := item{kind: kindSecret, name: name, message: "it is not set; the command reads it from standard input"}
		if c.isOptional("secrets", name, names) {
			it.message, it.isWarning = optionalMessage, true
		}

		stored := name
		if grant.ReservedPrefix(name) != "" { // expressions ignore the case
			stored = strings.ToLower(name)
		}

		isShared := slices.ContainsFunc(jobs[name], func(j job) bool { return j.Environment() == "" })
		for _, j := range jobs[name] {
			it.command = c.command("secret", "set", stored)
			if !isShared {
				it.command = c.command("secret", "set", stored, "--environment", j.Environment())
			}
			c.add(it, j)
		}
	}
}

// computedName matches a secret or a variable whose name is an expression.
var computedName = lazyregexp.New(`\b(secrets|vars)\[ *[a-z]`)

func (c *checker) checkComputedNames() {
	const message = "its name is known only in a build; set each one that the job can read"
	kinds := map[string]string{"secrets": kindSecret, "vars": kindVariable}

	for _, j := range c.jobs() {
		if j.Spec.Workflow == nil {
			continue
		}
		for _, m := range computedName.FindAllStringSubmatch(j.Spec.Workflow.Program, -1) {
			c.add(item{kind: kinds[m[1]], name: "of " + j.Spec.DeclaredName(), message: message, isWarning: true}, j)
		}
	}
}

// checkForgeToken finds the jobs that may read the token, and get none. An action reads it unless a step says otherwise.
func (c *checker) checkForgeToken() {
	advice := "store a personal token that every branch may read; its pushes start workflows, so put [skip ci] in " +
		"the commits of jobs"
	if kind := origin.SiteOf(c.state, c.head).Kind; kind != fsm.KindGitea && kind != fsm.KindGitLab {
		advice = "connect a GitHub App, or " + advice
	}

	for _, j := range c.jobs() {
		asked := j.Spec.Credentials.ForgePermissions()
		wantsNone := asked != nil && len(asked.Listed()) == 0
		if wantsNone || j.grant.Refusal != "" || j.grant.ForgeToken != nil || j.knowsSecret(credential.ForgeTokenName) {
			continue
		}

		spec := j.Spec.StepRuntime()
		namesToken := j.mentions("secrets.github_token") || j.mentions("github.token") || spec == nil && asked != nil
		if namesToken || spec != nil && len(spec.Actions) > 0 {
			c.add(item{
				kind: kindSecret, name: credential.ForgeTokenName, isWarning: !namesToken,
				message: "steps that call the forge's API, or fetch or push with git, have no token; " + advice,
				command: c.command("secret", "set", credential.ForgeTokenName),
			}, j)
		}
	}
}

func (c *checker) checkRegistryLogin() {
	const host = credential.GitHubRegistry
	if slices.Contains(c.state.RegistryHosts(c.head.Repo), host) {
		return
	}

	for _, j := range c.jobs() {
		if j.usesGitHubRegistry() && j.grant.ForgeToken != nil && j.grant.RegistryToken == "" {
			c.add(item{
				kind: kindSecret, name: host, command: c.command("registry", "set", host, "--username", "USER"),
				message: "it refuses the tokens of GitHub Apps; the command reads a personal token of USER from standard input",
			}, j)
		}
	}
}

func (c *checker) variableItem(name, message string) item {
	it := item{kind: kindVariable, name: name, message: message}
	if pipeline.CheckVariableName(name) != nil { // it may be reserved, and expressions ignore the case
		name = strings.ToLower(name)
	}

	if err := pipeline.CheckVariableName(name); err != nil {
		it.message = "it cannot be set: " + err.Error()
	} else {
		it.command = c.command("config", "set", settings.VariablePrefix+name, "VALUE")
	}
	return it
}

func (c *checker) checkVariables() {
	ofPipeline := c.unsetPipelineVariables()
	names, jobs := c.jobsBy(func(j job) []string {
		if j.Spec.Workflow == nil {
			return ofPipeline
		}
		return j.Variables
	})

	for _, name := range names {
		it := c.variableItem(name, "it is not set; replace VALUE in the command")
		if c.isOptional("vars", name, names) {
			it.message, it.isWarning = optionalMessage, true
		}
		c.add(it, jobs[name]...)
	}
}

// unsetPipelineVariables returns the unset variables that the expressions of the pipeline read.
func (c *checker) unsetPipelineVariables() (names []string) {
	if len(c.files) == 0 || !c.files[0].IsPipeline {
		return nil
	}

	set := slices.Collect(maps.Keys(c.state.Variables(c.head.Repo)))
	for _, use := range c.files[0].Uses {
		isSet := slices.ContainsFunc(set, func(name string) bool { return strings.EqualFold(name, use.Name) })
		if use.Context == "vars" && !isSet {
			names = appendNew(names, strings.ToUpper(use.Name))
		}
	}
	return names
}
