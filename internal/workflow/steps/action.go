package steps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// runAction runs a stage of a step that has "uses".
func (r *runner) runAction(ctx context.Context, c *call) Result {
	if a, ok := r.hosted(c.step); ok {
		return r.leaveOut(c, a)
	}

	with, err := expandStrings(c.scope, c.With, "with")
	if err != nil {
		return r.fail(c, err)
	}
	with = expr.Map().Merge(with) // the case of an input does not matter
	if c.stage == mainStage {
		with = r.withLoginInputs(c, with)
	}
	if res, handled := r.runNative(ctx, c, &with); handled {
		return res
	}

	res := r.runOwnCode(ctx, c, with)
	if c.check != nil && !res.Failed() {
		if err := c.check(ctx); err != nil {
			return r.fail(c, fmt.Errorf("%s: %w", c.Uses, err))
		}
	}
	return res
}

// runOwnCode runs the script, the container or the steps of an action.
func (r *runner) runOwnCode(ctx context.Context, c *call, with expr.Value) Result {
	if err := r.load(c.step); err != nil {
		return r.fail(c, err)
	}
	inputs, err := r.inputs(c, with)
	if err != nil {
		return r.fail(c, err)
	}
	if c.inner != nil {
		return r.runComposite(ctx, c, inputs)
	}
	if c.stage == mainStage && c.action.Pre != "" && !c.hasPre {
		r.annotate(c, "warning", fmt.Sprintf("the pre step of %s does not run, because a local action is read only when "+
			"its step is reached", c.Uses))
	}
	if c.action.Image != "" {
		return r.runDocker(ctx, c, with, inputs)
	}
	return r.runNode(ctx, c, with, inputs)
}

// inputs adds an action's defaults to the inputs that the step passes.
func (r *runner) inputs(c *call, with expr.Value) (expr.Value, error) {
	var defaults []expr.Field
	for _, input := range c.action.Inputs {
		if _, passed := with.Lookup(input.Name); passed {
			continue
		}
		value, err := c.scope.Text(input.Default.String())
		if err != nil {
			return with, fmt.Errorf("%s: the default of the input %s: %w", c.Uses, input.Name, err)
		}
		defaults = append(defaults, text(input.Name, value))
	}
	if c.stage == mainStage {
		r.checkInputs(c, with)
	}
	return with.Merge(expr.Map(defaults...)), nil
}

// checkInputs warns of the inputs that the action has deprecated or does not declare.
func (r *runner) checkInputs(c *call, with expr.Value) {
	declared := c.action.Inputs
	for name := range with.Fields() {
		i := slices.IndexFunc(declared, func(input workflow.Input) bool { return strings.EqualFold(input.Name, name) })
		switch {
		case i < 0 && c.action.Image != "" && (len(declared) == 0 || name == "args" || name == "entrypoint"):
		case i < 0:
			r.annotate(c, "warning", fmt.Sprintf("%s has no input %q; %s", c.Uses, name, listInputs(declared)))
		case declared[i].Deprecation != "":
			r.annotate(c, "warning", fmt.Sprintf("the input %q of %s is deprecated: %s", name, c.Uses, declared[i].Deprecation))
		}
	}
}

func listInputs(inputs []workflow.Input) string {
	if len(inputs) == 0 {
		return "it has no inputs"
	}
	names := make([]string, len(inputs))
	for i, input := range inputs {
		names[i] = input.Name
	}
	return "its inputs are " + strings.Join(names, ", ")
}

// runNode runs a script of a JavaScript action. No shell starts it, because dash would drop INPUT_* with hyphens.
func (r *runner) runNode(ctx context.Context, c *call, with, inputs expr.Value) Result {
	argv, err := r.nodeCommand(c)
	if err != nil {
		return r.fail(c, err)
	}
	env := r.environment(c)
	delete(env, "NODE_ICU_DATA") // it describes the job's own node
	addActionVariables(env, c, inputs)
	return r.runActionProcess(ctx, c, Process{Argv: argv, Dir: r.Workspace, Command: c.Uses}, env, with)
}

func addActionVariables(env map[string]string, c *call, inputs expr.Value) {
	for name, value := range c.state {
		env["STATE_"+name] = value
	}
	for name, value := range inputs.Fields() {
		env["INPUT_"+strings.ToUpper(strings.ReplaceAll(name, " ", "_"))] = value.String()
	}
}

// runActionProcess runs a stage of a JavaScript or Docker action.
func (r *runner) runActionProcess(ctx context.Context, c *call, p Process, env map[string]string, with expr.Value) Result {
	a := c.action
	if r.Hooks.Action != nil {
		more, after, err := r.callActionHook(ctx, c, env)
		if err != nil {
			return r.fail(c, err)
		}
		defer after()
		setEntries(env, more)
	}
	if a.Post != "" {
		r.registerPost(c.step)
	}
	res := r.runProcess(ctx, c, p, env, r.describeUse(c, with))
	if name := tokenInput(a.Inputs, with); res.Cause == fsm.CauseFailure && name != "" && r.Secrets[tokenSecret] == "" {
		advice := "store a token as the secret " + tokenSecret
		if isFork := r.contexts.Get("github", "secret_source").String() == "None"; isFork {
			advice = "skip the step for forks, which get no stored token"
		}
		res.Message += fmt.Sprintf("; if it needs its input %s, %s", name, advice)
	}
	return res
}

// tokenInput returns the name of the input that gets github.token by default, or "".
func tokenInput(inputs []workflow.Input, with expr.Value) string {
	for _, input := range inputs {
		_, passed := with.Lookup(input.Name)
		if !passed && strings.EqualFold(strings.ReplaceAll(input.Default.String(), " ", ""), "${{github.token}}") {
			return input.Name
		}
	}
	return ""
}

func (r *runner) callActionHook(ctx context.Context, c *call, env map[string]string) ([]string, func(), error) {
	list, err := entries(env)
	if err != nil {
		return nil, nil, err
	}
	return r.Hooks.Action(ctx, c.Uses, list, c.stage == mainStage && c.action.Image == "")
}

func (r *runner) nodeCommand(c *call) ([]string, error) {
	a := c.action
	name := [...]string{mainStage: a.Main, preStage: a.Pre, postStage: a.Post}[c.stage]
	file := filepath.Join(a.dir, name)
	if _, err := os.Stat(file); err != nil {
		return nil, fmt.Errorf("%s has no file %s, which its action.yml names; use a version that includes its built files",
			c.Uses, name)
	}
	if len(r.job.Node) > 0 {
		return append(slices.Clone(r.job.Node), file), nil
	}
	node := r.Host.LookPath("node", r.baseEnv["PATH"])
	if node == "" {
		return nil, fmt.Errorf("%s is a JavaScript action, and %s has no node in its PATH; install Node.js", c.Uses, r.Where)
	}
	return []string{node, file}, nil
}

// describeUse returns an action and its inputs, as the log shows them.
func (r *runner) describeUse(c *call, with expr.Value) string {
	lines := []string{c.Uses}
	for name, value := range with.Fields() {
		masked := strings.TrimRight(r.Mask.String(value.String()), "\n") // before its lines are indented
		lines = append(lines, "  "+name+": "+strings.ReplaceAll(masked, "\n", "\n    "))
	}
	return strings.Join(lines, "\n")
}

// runNative lets Hooks.Native run a step, or runs the post step that the hook has set.
func (r *runner) runNative(ctx context.Context, c *call, with *expr.Value) (res Result, handled bool) {
	mayHandle := c.stage == mainStage && r.Hooks.Native != nil && !c.hasPre && c.source.Repo != ""
	if !mayHandle && c.nativePost == nil {
		return res, false
	}
	ctx, stopped := r.untilCanceled(ctx, c)
	var err error
	if c.nativePost != nil {
		handled, err = true, c.nativePost(ctx)
	} else {
		handled, err = r.callNative(ctx, c, with)
	}
	switch build, buildFailed := errors.AsType[buildError](err); {
	case err == nil:
		res = success
	case buildFailed:
		res = build.Result
	case ctx.Err() != nil:
		res = r.Host.Stopped(ctx)
	default:
		res = r.fail(c, fmt.Errorf("%s: %w", c.Uses, err))
	}
	res.canceled = stopped() && res.Failed()
	return res, handled || err != nil
}

// buildError is the result of a NativeStep.Build that did not pass.
type buildError struct{ Result }

func (e buildError) Error() string { return e.Message }

func (r *runner) callNative(ctx context.Context, c *call, inputs *expr.Value) (handled bool, err error) {
	with := *inputs
	step := &NativeStep{
		Uses: c.Uses, Inputs: with, GitHub: c.scope.Contexts.Get("github"), Outputs: c.outputs, First: r.unstarted,
		Printf: func(format string, args ...any) {
			r.echo(c, r.describeUse(c, with)) // not before, because the hook may decline the step
			r.println(fmt.Sprintf(format, args...))
		},
		Build: func(ctx context.Context, p Process) (imagebuild.Result, error) {
			r.echo(c, r.describeUse(c, with))
			p.Output, p.Dir, p.Command = r.Host.Log(), r.Workspace, c.Uses
			res, values := r.Host.Run(ctx, p)
			if res.Failed() {
				return values.Built, buildError{res}
			}
			return values.Built, nil
		},
	}
	if step.Env, err = entries(r.environment(c)); err != nil {
		return false, err
	}
	handled, err = r.Hooks.Native(ctx, step)
	*inputs = step.Inputs
	c.check = step.Check
	if step.Post != nil {
		c.nativePost = step.Post
		r.registerPost(c.step)
	}
	return handled, err
}
