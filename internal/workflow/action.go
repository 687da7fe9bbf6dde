package workflow

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/pipeline"
)

// An action reads neither secrets nor needs. GitHub's runner ignores the unknown keys of the file and of an input.
const inAction = "github inputs vars strategy matrix steps job runner env"

var (
	actionNames  = stepContexts(inAction)
	defaultNames = stepContexts("github vars strategy matrix job runner")

	actionShape = &shape{required: []string{"runs"}, others: ignored, keys: keys{
		"name": {label: true},
		"inputs": mapOf(&shape{others: ignored, anyCase: true, keys: keys{
			"default":            text.with(defaultNames),
			"description":        {label: true},
			"deprecationMessage": {label: true},
			"required":           {label: true},
		}}),
		"outputs": mapOf(&shape{others: ignored, keys: keys{"value": text.with(contexts(inAction))}}),
		"runs":    {variant: runsVariant},
	}}

	compositeRun, compositeUses = stepShapes(actionNames, actionNames, keys{})

	compositeRuns = mapping(keys{"using": name, "steps": listOf(&shape{variant: compositeStepVariant})}, "using", "steps")
	dockerRuns    = &shape{required: []string{"using"}, others: ignored, keys: keys{
		"using": name, "image": name, "entrypoint": text, "pre-entrypoint": text, "post-entrypoint": text,
		"args": listOf(text).with(actionNames), "env": env.with(actionNames),
		"pre-if": condition(actionNames), "post-if": condition(actionNames),
	}}
	nodeRuns = mapping(keys{
		"using": name, "main": name, "pre": name, "post": name, "pre-if": condition(actionNames), "post-if": condition(actionNames),
	}, "using")
)

func runsVariant(has func(string) bool) *shape {
	switch {
	case has("steps"):
		return compositeRuns
	case has("image"):
		return dockerRuns
	}
	return nodeRuns
}

func compositeStepVariant(has func(string) bool) *shape {
	if !has("run") && (has("uses") || has("with")) {
		return compositeUses
	}
	return mapping(compositeRun.keys, "run", "shell")
}

var nodeVersion = lazyregexp.New(`^node\d+$`)

// ReadAction reads an action.yml. It returns either an action or errors.
func ReadAction(path string, data []byte) (*Action, pipeline.Errors) {
	r := &reader{report: report{path: path}}
	root := r.document(data, actionShape)
	if root == nil {
		return nil, Sorted(r.errs)
	}
	runs := root.get("runs")
	a := &Action{
		Name:   root.get("name").text(),
		Inputs: inputs(root.get("inputs")),
		Using:  strings.ToLower(runs.get("using").text()),
		Main:   runs.get("main").text(),
		Pre:    runs.get("pre").text(),
		Post:   runs.get("post").text(),
		PreIf:  runs.get("pre-if").text(),
		PostIf: runs.get("post-if").text(),
		Steps:  r.steps(runs.get("steps")),
		path:   path, source: root,
	}
	required := "main"
	switch {
	case a.Using == "composite":
		required, a.Outputs = "steps", outputs(root.get("outputs"))
	case a.Using == "docker":
		required, a.Image, a.Args, a.Env = "image", runs.get("image").text(), runs.get("args").value(), runs.get("env").value()
		a.Entrypoint, a.Pre, a.Post = runs.get("entrypoint").text(), runs.get("pre-entrypoint").text(), runs.get("post-entrypoint").text()
	case !nodeVersion.MatchString(a.Using):
		r.errorf(runs.get("using").pos, "using: unknown value %.60q; expected composite, docker or a version of node such as node24", a.Using)
	}
	if runs.get(required) == nil && len(r.errs) == 0 {
		r.errorf(runs.keyPos, "runs: the key %q is missing; an action with \"using: %s\" needs it", required, a.Using)
	}
	if len(r.errs) > 0 {
		return nil, Sorted(r.errs)
	}
	a.warnings = r.warnings
	return a, nil
}
