package outcomes

// This file writes the jobs of a propertyScenario in either syntax.

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

const (
	renamedSuffix = "_x"
	review        = "review" // an environment with approvers, for jobs that deploy no service
	secretName    = "KEY"
	quickMark     = "[quick]"
	commandStep   = "work"
	hourly        = `cron: "0 * * * *"`
	labelActions  = "[opened, synchronize, reopened, labeled, unlabeled]"
)

// revision is one version of a repository's CI files.
type revision struct {
	renamed, removed []string
	hasExtra         bool
	isQuick          bool // the commit's message has quickMark
	isInvalid        bool
	touched          string // the directories that the commit changes, if a job reads that

	jobs  propertyJobs
	files map[string]string
}

// revise returns the revision of the commit that e creates on top of old.
func (s *propertyScenario) revise(old *revision, e *propertyEvent) *revision {
	touched := ""
	if slices.ContainsFunc(s.Jobs, func(j propertyJob) bool { return j.Selected }) {
		touched = e.Touch
	}

	isSame := e.Quick == old.isQuick && e.Invalid == old.isInvalid && touched == old.touched
	if old.files != nil && e.Rename+e.Remove == "" && !e.Add && isSame {
		return old
	}

	r := &revision{
		renamed:   append(slices.Clip(old.renamed), e.Rename),
		removed:   append(slices.Clip(old.removed), e.Remove),
		hasExtra:  old.hasExtra || e.Add,
		isQuick:   e.Quick,
		isInvalid: e.Invalid,
		touched:   touched,
	}
	r.jobs = s.jobsOf(r)
	if len(r.jobs) == 0 {
		return old
	}

	if s.Workflows {
		r.files = r.workflowFiles()
	} else {
		r.files = map[string]string{"narwhal.yml": r.pipelineFile()}
	}
	if r.isInvalid {
		for path := range r.files {
			r.files[path] += "]"
		}
	}
	return r
}

// nameOf returns the name that a job has in the files.
func (r *revision) nameOf(job string) string {
	name := job
	for _, renamed := range r.renamed {
		if renamed == job {
			name += renamedSuffix
		}
	}
	return name
}

func (j *propertyJob) environment() string {
	switch deploys := j.role() == roleDeploy; {
	case j.Gate == gateEnvironment && deploys:
		return production
	case j.Gate == gateEnvironment:
		return review
	case deploys && !j.Trigger && !j.Secret:
		return staging
	}
	return ""
}

// groupName returns the name of the job's concurrency group. refVariable expands to the build's ref.
func (j *propertyJob) groupName(refVariable string) string {
	switch j.role() {
	case roleDeploy:
		return j.Name
	case roleCleanup:
		return rolePreview + "-" + refVariable
	}
	return j.Name + "-" + refVariable
}

func needsSchedule(j propertyJob) bool { return j.For == forSchedule || j.Partial }

func (r *revision) pipelineFile() string {
	text := "jobs:\n"
	for i := range r.jobs {
		text += fmt.Sprintf("  %s: %s\n", r.nameOf(r.jobs[i].Name), r.pipelineJob(&r.jobs[i]))
	}

	if slices.ContainsFunc(r.jobs, needsSchedule) {
		text += "schedule: [{" + hourly + ", branch: main}]\n"
	}
	return text
}

func (r *revision) pipelineJob(j *propertyJob) (f fields) {
	var when fields
	if j.events() != "" {
		when = fields{map[string]string{
			forChanges:  "event: [push, pull_request]",
			forBranches: "event: push, branch: [main, dev]",
			forPushes:   "event: push",
			forMain:     "event: push, branch: main",
			forTags:     `tag: "` + j.dir() + `-*"`,
			forSchedule: "event: schedule",
			forPulls:    "event: pull_request",
			forLabel:    "event: pull_request, action: " + labelActions + ", label: " + labelReady,
			forNoHold:   "event: pull_request, action: " + labelActions + `, label: "!` + labelHold + `"`,
			forClosed:   "event: pull_request, action: closed",
			forRun:      "event: workflow_run, workflow: narwhal.yml, branch: main, conclusion: success",
		}[j.events()]}
	}
	when.add(j.Filter, "path", `"`+j.dir()+`/**"`)
	when.add(j.Gate == gateJob || j.Gate == gateBlocking, "manual", "true")
	f.add(when != nil, "when", when.String())

	var needs []string
	for _, name := range j.Needs {
		needs = append(needs, fmt.Sprintf("{job: %s, optional: %t}", r.nameOf(name), j.Optional))
	}
	f.add(needs != nil, "needs", list(needs))

	condition := r.condition(j)
	if j.Partial {
		condition = conjunction(condition, "(matrix.n == 1 || github.event_name == 'schedule')")
	}
	f.add(condition != "", "if", strconv.Quote(condition))
	f.add(j.Matrix && !j.Selected, "matrix", "{n: [1, 2]}")
	f.add(j.Matrix && j.Selected, "matrix", `{n: "${`+r.output(j, "list")+`}"}`)
	f.add(j.Secret && !j.Trigger, "secrets", "["+secretName+"]")
	f.add(j.environment() != "", "environment", j.environment())
	f.add(j.Group, "concurrency", fmt.Sprintf("{group: %q, cancel_in_progress: %t}", j.groupName("${NARWHAL_REF}"), j.Cancel))

	step := fields{"name: " + commandStep, "command: make"}
	f.add(j.Gate == gateBlocking, "blocking", "true")
	step.add(j.Gate == gateStep, "when", "manual")
	f.add(!j.Trigger, "steps", "["+step.String()+"]")
	f.add(j.Trigger, "trigger", fmt.Sprintf(
		`{repo: %s, ref: main, inputs: {service: %s, commit: "${NARWHAL_COMMIT}"}, wait: %t}`, downstreamRepo, j.dir(), !j.NoWait))
	return f
}

// condition returns the part of a job's "if" that both syntaxes share.
func (r *revision) condition(j *propertyJob) string {
	text := j.If
	if j.Slow {
		text = conjunction(text, "!contains(github.event.head_commit.message, '"+quickMark+"')")
	}

	if j.Selected && !j.Matrix {
		text = conjunction(text, r.output(j, "flag")+" == 'true'")
	}

	if j.Strict {
		for _, name := range j.Needs {
			text = conjunction(text, "needs."+r.nameOf(name)+".result == 'success'")
		}
	}
	return text
}

// output returns the reference to an output of the job that selects j.
func (r *revision) output(j *propertyJob, name string) string {
	return "needs." + r.nameOf(j.detector()) + ".outputs." + name
}

func conjunction(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + " && " + b
}

func (r *revision) workflowFiles() map[string]string {
	files := make(map[string]string)
	for i := range r.jobs {
		j := &r.jobs[i]
		path := ".github/workflows/" + j.workflow() + ".yml"
		if files[path] == "" {
			files[path] = fmt.Sprintf("name: %s\non: %s\njobs:\n", j.workflow(), r.workflowEvents(j))
		}
		files[path] += fmt.Sprintf("  %s: %s\n", r.nameOf(j.Name), r.workflowJob(j))
	}
	return files
}

// workflowEvents returns the value of "on" for the workflow of j.
func (r *revision) workflowEvents(j *propertyJob) fields {
	switch j.workflow() {
	case forClosed:
		return fields{"pull_request: {types: [closed]}"}
	case forLabel:
		return fields{"pull_request: {types: " + labelActions + "}"}
	case "cd" + j.dir():
		return fields{"workflow_run: {workflows: [ci" + j.dir() + "], types: [completed], branches: [main]}"}
	}

	var filter fields
	filter.add(j.Filter, "paths", `["`+j.dir()+`/**"]`)
	on := fields{"push: " + filter.String(), "pull_request: " + filter.String(), "workflow_dispatch: {}"}

	isScheduled := func(o propertyJob) bool { return needsSchedule(o) && o.workflow() == j.workflow() }
	on.add(slices.ContainsFunc(r.jobs, isScheduled), "schedule", "[{"+hourly+"}]")
	return on
}

func (r *revision) workflowJob(j *propertyJob) fields {
	const isPush, hasLabel = "github.event_name == 'push' && ", "contains(github.event.pull_request.labels.*.name, '%s')"
	condition := conjunction(r.condition(j), map[string]string{
		forChanges:  "(" + isPush + "github.ref_type == 'branch' || github.event_name == 'pull_request')",
		forBranches: isPush + "(github.ref_name == 'main' || github.ref_name == 'dev')",
		forPushes:   isPush + "github.ref_type == 'branch'",
		forMain:     isPush + "github.ref_name == 'main'",
		forTags:     "startsWith(github.ref, 'refs/tags/" + j.dir() + "-')",
		forSchedule: "github.event_name == 'schedule'",
		forPulls:    "github.event_name == 'pull_request'",
		forLabel:    fmt.Sprintf(hasLabel, labelReady),
		forRun:      "github.event.workflow_run.conclusion == 'success'",
		forNoHold:   "!" + fmt.Sprintf(hasLabel, labelHold),
	}[j.events()])

	var needs []string
	for _, name := range j.Needs {
		needs = append(needs, r.nameOf(name))
	}

	f := fields{"runs-on: ubuntu-latest", "steps: [{run: make}]"}
	f.add(needs != nil, "needs", list(needs))
	f.add(condition != "", "if", strconv.Quote(condition))
	f.add(j.Matrix && !j.Selected, "strategy", "{matrix: {n: [1, 2]}}")
	f.add(j.Matrix && j.Selected, "strategy", `{matrix: {n: "${{ fromJSON(`+r.output(j, "list")+`) }}"}}`)
	f.add(j.Secret, "env", `{KEY: "${{ secrets.`+secretName+` }}"}`)
	f.add(j.environment() != "", "environment", j.environment())
	f.add(j.Group, "concurrency", fmt.Sprintf("{group: %q, cancel-in-progress: %t}", j.groupName("${{ github.ref }}"), j.Cancel))
	return f
}

// deploymentRevision returns the files of downstreamRepo. It deploys the service and the commit that its inputs name.
func deploymentRevision() *revision {
	text := "inputs: {service: {default: none}, commit: {default: none}}\nenv: {SERVICE: \"${inputs.service}\"}\njobs:\n"
	for dir := range strings.SplitSeq(serviceDirs, "") {
		text += fmt.Sprintf("  %s-%s: {when: {env: {SERVICE: %[2]s}}, environment: %s, concurrency: live-%[2]s, %[4]s}\n",
			roleDeploy, dir, staging, "steps: [{command: make}]")
	}
	return &revision{files: map[string]string{"narwhal.yml": text}}
}

// revisionCheckout is a checkout in which each commit has a revision.
type revisionCheckout struct {
	*checkout
	revisions map[*commit]*revision
}

func (co *revisionCheckout) ReadFile(_ context.Context, c fsm.Commit, path string) ([]byte, error) {
	if text, ok := co.revisions[co.commit(c)].files[path]; ok {
		return []byte(text), nil
	}
	return nil, fs.ErrNotExist
}

// Changed also lists the CI files that the commit has added or edited.
func (co *revisionCheckout) Changed(ctx context.Context, c fsm.Commit) (paths []string, known bool, err error) {
	paths, known, err = co.checkout.Changed(ctx, c)
	if !known {
		return paths, known, err
	}

	files, old := co.revisions[co.commit(c)].files, co.revisions[co.baseOf(c)].files
	for _, path := range slices.Sorted(maps.Keys(files)) {
		if files[path] != old[path] {
			paths = append(paths, path)
		}
	}
	return paths, known, err
}

func (co *revisionCheckout) ReadDir(_ context.Context, c fsm.Commit, dir string) (map[string]fs.FileMode, error) {
	return listFiles(co.revisions[co.commit(c)].files, dir)
}

func (co *revisionCheckout) CommitObject(_ context.Context, c fsm.Commit) (string, error) {
	const person = "author <author@example.com> 0 +0000"
	object := fmt.Sprintf("tree %s\nauthor %s\ncommitter %[2]s\n\nchange ", c.SHA, person)
	if co.revisions[co.commit(c)].isQuick {
		object += quickMark
	}
	return object, nil
}
