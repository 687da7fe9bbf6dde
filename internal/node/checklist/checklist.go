// Package checklist finds what a repository needs before its builds can pass. It has the planner plan an example of each
// event, and asks the state and the scheduler about the jobs.
//
// Invariant: it changes no setting and adds no build. A command never widens the refs of an existing secret,
// environment or grant, and quotes every word that comes from a repository or a forge.
//
// Start reading at Service.Checklist. A new kind of item is a function in the list checks.
package checklist

import (
	"context"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/preview"
)

// planChecks supply the settings that change plans. If one assumes a setting, the examples are planned again.
var planChecks = []func(*checker){
	(*checker).checkSkipRules,
	(*checker).checkLabels,
	(*checker).checkDependents,
	(*checker).checkCapabilities,
}

// checks run in the order of their commands. Each sees the cluster as it is after the commands that earlier ones assume.
var checks = []func(*checker){
	(*checker).checkFiles,
	(*checker).checkAllowedActions,
	(*checker).checkEnvironments,
	(*checker).checkTokenPermissions,
	(*checker).checkDefaultPermissions,
	(*checker).checkRegistryLogin,
	(*checker).checkSecrets,
	(*checker).checkForgeToken,
	(*checker).checkVariables,
	(*checker).checkComputedNames,
	(*checker).checkRestrictions,
	(*checker).checkNodes,
	(*checker).checkEngineHosts,
	(*checker).checkObstacles,
	(*checker).checkUnreachedJobs,
	(*checker).checkBuildCache,
}

// The values of api.ChecklistItem.Kind.
const (
	kindFile        = "file"
	kindJob         = "job"
	kindStep        = "step"
	kindLabel       = "label"
	kindGrant       = "grant"
	kindEnvironment = "environment"
	kindSecret      = "secret"
	kindVariable    = "variable"
	kindNode        = "node"
	kindCheck       = "check"
	kindSetting     = "setting"
)

const (
	maxText   = 1000 // bytes of a name or a message
	maxRounds = 10   // of each entry of planChecks
)

// Service computes checklists.
type Service struct {
	Preview func(context.Context, preview.Request) (preview.Response, error)
	Forges  *forge.Pool
}

// checker computes one checklist.
type checker struct {
	Service
	state *fsm.State // with the settings and environments that the checks have assumed
	head  fsm.Commit

	files   []preview.File
	builds  []*build
	planned *fsm.State      // the state of their plans
	notRun  map[string]bool // the jobs that are not run here without an assumed rule

	list      api.Checklist
	positions map[itemKey]int // in list.Items
}

// Checklist returns the checklist for head, which is a push of a repository's default branch.
func (s Service) Checklist(ctx context.Context, state *fsm.State, head fsm.Commit) (api.Checklist, error) {
	c := &checker{Service: s, state: state, head: head, positions: make(map[itemKey]int)}
	c.list = api.Checklist{Repo: head.Repo, Ref: head.Ref, SHA: head.SHA, Ready: true, Items: []api.ChecklistItem{}}
	if err := c.readFiles(ctx); err != nil {
		return c.list, err
	}

	if err := c.runPlanChecks(ctx); err != nil {
		return c.list, err
	}
	for _, check := range checks {
		check(c)
	}
	c.checkBranchRules(ctx)
	c.checkStart()

	c.list.Files = c.describeFiles()
	return c.list, nil
}

// runPlanChecks repeats each check while it assumes settings, because a job reports only its first error.
func (c *checker) runPlanChecks(ctx context.Context) error {
	if err := c.plan(ctx); err != nil {
		return err
	}

	c.notRun = make(map[string]bool)
	for _, j := range c.allJobs() {
		if w := j.Spec.Workflow; w != nil && w.NotRun != "" {
			c.notRun[j.Name] = true
		}
	}

	for _, check := range planChecks {
		for range maxRounds {
			if err := c.plan(ctx); err != nil {
				return err
			}

			before := c.state
			check(c)
			if c.state == before {
				break
			}
		}
	}
	return c.plan(ctx)
}

// item is an api.ChecklistItem without its jobs.
type item struct {
	kind, name, message string
	command             string
	isWarning           bool
}

// itemKey identifies the items that are shown as one.
type itemKey struct{ kind, name, detail string }

// add adds an item, or more jobs to it. It keeps the message of the first failure, or else of the first warning. It
// reports whether the item is new.
func (c *checker) add(it item, jobs ...job) (isNew bool) {
	key := itemKey{it.kind, it.name, it.command}
	if it.kind == kindFile || it.kind == kindNode || it.kind == kindCheck { // one name can have several problems
		key.detail = it.message
	}
	if _, exists := c.positions[key]; !exists {
		isNew = true
		c.positions[key] = len(c.list.Items)
		c.list.Items = append(c.list.Items, api.ChecklistItem{
			Kind: it.kind, Name: line(it.name), Result: api.CheckWarning, Message: line(it.message), Command: it.command,
		})
	}

	shown := &c.list.Items[c.positions[key]]
	if !it.isWarning && shown.Result == api.CheckWarning {
		shown.Result, shown.Message = api.CheckFailure, line(it.message)
	}

	for _, j := range jobs {
		shown.Jobs = appendNew(shown.Jobs, line(j.Spec.DeclaredName()))
		if !it.isWarning && j.build.isFirst {
			c.list.Ready = false
		}
	}
	return isNew
}

func line(text string) string { return display.Line(text, maxText) }

func appendNew(list []string, text string) []string {
	if slices.Contains(list, text) {
		return list
	}
	return append(list, text)
}

// shellCommand quotes the words of a command. It returns "" if a terminal would not show one of them as it is.
func shellCommand(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		if strings.ContainsFunc(word, display.Hidden) {
			return ""
		}
		quoted[i] = fsm.ShellQuote(word)
	}
	return strings.Join(quoted, " ")
}

// command returns a command of narwhal for the repository.
func (c *checker) command(args ...string) string {
	return shellCommand(slices.Concat([]string{"narwhal"}, args, []string{"--repo", c.head.Repo})...)
}

// assume makes the later checks see a setting of the repository.
func (c *checker) assume(name, value string) {
	c.state = c.state.Assuming(c.head.Repo, map[string]string{name: value})
}
