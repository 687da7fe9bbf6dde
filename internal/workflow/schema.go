package workflow

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// This file is the table of the keys of a workflow, with the contexts that are available at each.

func contexts(list string) *expr.Names { return &expr.Names{Contexts: strings.Fields(list)} }

func stepContexts(list string) *expr.Names {
	return &expr.Names{Contexts: strings.Fields(list), HashFiles: true}
}

const (
	atStart    = "github inputs vars"
	afterNeeds = atStart + " needs"
	inMatrix   = afterNeeds + " strategy matrix"
	onRunner   = inMatrix + " steps job runner env"
)

var (
	startNames  = contexts(atStart)
	jobNames    = contexts(inMatrix)
	secretNames = contexts(inMatrix + " secrets")
	runnerNames = contexts(onRunner + " secrets")
	stepNames   = stepContexts(onRunner + " secrets")
)

var workflowShape = mapping(keys{
	"name":        text.inForgejo(&shape{label: true}),
	"description": text,
	"run-name":    text.with(startNames),
	"on":          onShape(),
	"env":         env.with(contexts(atStart + " secrets")),
	"defaults":    mapping(keys{"run": runDefaults}),
	"concurrency": concurrency.or(text).with(startNames),
	"permissions": permissions(),
	"jobs":        mapOf(&shape{variant: jobVariant}),

	// Keys of Forgejo.
	"enable-email-notifications": boolean,
	"enable-openid-connect":      boolean,
}, "on", "jobs")

var (
	env         = &shape{others: text, exactKeys: true}
	runDefaults = mapping(keys{"shell": name, "working-directory": name})
	concurrency = mapping(keys{"group": name, "cancel-in-progress": boolean, "queue": oneOf("single", "max")}, "group")
)

func permissions() *shape {
	scopes := keys{}
	for _, scope := range permissionScopes {
		scopes[scope] = oneOf("read", "write", "none")
	}
	return mapping(scopes).or(oneOf("read-all", "write-all"))
}

func jobVariant(has func(string) bool) *shape {
	if has("uses") && !has("steps") {
		return callingJob
	}
	return runnerJob
}

var jobKeys = keys{
	"name":        text.with(jobNames),
	"needs":       names,
	"if":          condition(&expr.Names{Contexts: strings.Fields(afterNeeds), StatusOfJobs: true}),
	"permissions": permissions(),
	"concurrency": concurrency.or(name).with(jobNames),
	"strategy": mapping(keys{
		"fail-fast":    boolean,
		"max-parallel": number,
		"matrix":       {keys: keys{"include": listOf(mapOf(anything)), "exclude": listOf(mapOf(anything))}, others: listOf(anything)},
	}).with(contexts(afterNeeds)),
}

var callKeys = jobKeys.plus(keys{
	"uses":    name,
	"with":    mapOf(scalar.with(jobNames)),
	"secrets": mapOf(text.with(secretNames)).or(oneOf("inherit")),
})

var callingJob = mapping(callKeys, "uses").
	inForgejo(mapping(callKeys.plus(keys{"runs-on": anything.with(jobNames)}), "uses"))

// Without an image, Forgejo and Gitea apply the other keys to the runner's.
var jobContainer = mapping(containerKeys, "image").or(text).with(jobNames).
	inForgejo(mapping(containerKeys).or(text).with(jobNames))

var runnerJob = mapping(jobKeys.plus(keys{
	"runs-on":                {text: true, nonEmpty: true, items: name, keys: keys{"group": name, "labels": names}, names: jobNames},
	"timeout-minutes":        number.with(jobNames),
	"cancel-timeout-minutes": number.with(jobNames),
	"continue-on-error":      boolean.with(jobNames),
	"container":              jobContainer,
	"services":               mapOf(mapping(containerKeys.plus(serviceKeys), "image").or(text)).with(jobNames),
	"env":                    env.with(secretNames),
	"environment":            environment.or(text).with(jobNames),
	"outputs":                mapOf(text.with(runnerNames)),
	"defaults":               mapping(keys{"run": runDefaults.with(contexts(inMatrix + " env"))}),
	"steps":                  listOf(&shape{variant: stepVariant}),
	"snapshot":               mapping(keys{"image-name": name, "version": name, "if": condition(jobNames)}, "image-name").or(name),
	"enable-openid-connect":  boolean,
}), "runs-on")

var (
	containerKeys = keys{
		"image":       name,
		"options":     text,
		"env":         {others: text.with(runnerNames), exactKeys: true},
		"ports":       listOf(name),
		"volumes":     listOf(name),
		"credentials": mapping(keys{"username": name, "password": name}).with(contexts(inMatrix + " secrets env")),
	}
	serviceKeys = keys{"entrypoint": text, "command": text, "cmd": listOf(text)} // cmd is Forgejo's
	environment = mapping(keys{"name": text, "url": text.with(contexts(onRunner)), "deployment": boolean}, "name")
)

// stepShapes returns the two kinds of steps that jobs and composite actions have.
func stepShapes(values, conditions *expr.Names, more keys) (run, uses *shape) {
	both := more.plus(keys{
		"id":                name,
		"name":              text.with(values),
		"if":                condition(conditions),
		"env":               env.with(values),
		"continue-on-error": boolean.with(values),
		"timeout-minutes":   number.with(values),
	})
	run = mapping(both.plus(keys{"run": text.with(values), "shell": name.with(values), "working-directory": text.with(values)}), "run")
	return run, mapping(both.plus(keys{"uses": name, "with": mapOf(text).with(values)}), "uses")
}

var runStep, usesStep = stepShapes(stepNames, stepContexts(onRunner), keys{"background": boolean})

// controlKeys are the keys of the steps that start or end other steps. Unsupported rejects them.
var controlKeys = []string{"wait", "wait-all", "cancel", "parallel"}

func stepVariant(has func(string) bool) *shape {
	switch {
	case has("run"):
		return runStep
	case has("uses"), has("with"):
		return usesStep
	case slices.ContainsFunc(controlKeys, has):
		return &shape{keys: keys{"id": name}, others: ignored}
	}
	return runStep
}
