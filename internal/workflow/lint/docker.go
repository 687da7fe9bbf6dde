package lint

import (
	"errors"
	"fmt"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

func withoutCapability(c pipeline.Capability) string {
	return fmt.Sprintf("the step is denied unless the repository is granted the capability %s", c)
}

func atStep(file string, step *workflow.Step, message string) pipeline.Error {
	return pipeline.Error{File: file, Line: step.Pos.Line, Column: step.Pos.Column, Message: message}
}

// docker checks the steps that use Docker. Whatever works with a further grant is a warning.
func (c *checker) docker(file string, steps []workflow.Step, hasEngine func() bool) {
	warned := false // one warning for each job's commands is enough
	for i := range steps {
		step := &steps[i]
		action := dockerinputs.ActionOf(step.Uses)
		err := checkInputs(action, step.With)
		if tool := step.EngineUse(); tool != "" && action == "" && !warned && !hasEngine() {
			warned = true
			c.warnings.add(atStep(file, step, fmt.Sprintf("%q needs a Docker engine; %s", tool, withoutCapability(pipeline.CapEngine))))
		}
		switch _, needsEngine := errors.AsType[dockerinputs.EngineError](err); {
		case err == nil:
		case !needsEngine:
			c.errs.add(atStep(file, step, fmt.Sprintf("%s: %v", action, err)))
		case !hasEngine():
			c.warnings.add(atStep(file, step, fmt.Sprintf("%s: %v; %s", action, err, withoutCapability(pipeline.CapEngine))))
		}
	}
}

// checkInputs checks the inputs that have no expression.
func checkInputs(action dockerinputs.Action, with expr.Value) error {
	static := expr.Map()
	for name, value := range with.Fields() {
		if !expr.HasExpression(value) {
			static = static.With(name, value)
		}
	}
	if err := action.Check(static); err != nil || action != dockerinputs.BuildPush {
		return err
	}
	if with.Kind() != expr.Object || !with.Get("tags").IsNull() || !with.Get("outputs").IsNull() {
		return nil
	}
	build, _ := dockerinputs.ParseBuild(static) // Check has returned its error
	return build.CheckTags()
}

// dockerfile warns about a step whose action is built from a Dockerfile.
func (c *checker) dockerfile(file string, step *workflow.Step) {
	if c.grants(pipeline.CapImageBuild) {
		return
	}
	c.warnings.add(atStep(file, step, fmt.Sprintf("uses: %.100q is built from a Dockerfile; %s", step.Uses,
		withoutCapability(pipeline.CapImageBuild))))
}
