package steps

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/script"
	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/internal/workflow/commands"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// maxTitle limits a step's title, in bytes.
const maxTitle = 200

var skipped = Result{Status: fsm.Skipped}

// call is one stage of a step, from the time when it is reached.
type call struct {
	*step
	stage stage
	title string // masked
	scope expr.Scope
	// ownEnv holds the variables of the step and of its owners.
	ownEnv expr.Value
	runs   bool  // its condition holds, or err is set
	err    error // from evaluating its variables or its condition

	echoed  bool // the log shows its command
	outputs map[string]string
	check   func(context.Context) error // NativeStep.Check
}

// prepare evaluates a step's variables, title and condition.
func (r *runner) prepare(s *step, at stage) *call {
	c := &call{step: s, stage: at, scope: r.stepScope(s, at), outputs: make(map[string]string)}
	env, err := expandStrings(c.scope, s.Env, "env")
	c.ownEnv = s.list.env.Merge(env)
	if env.Len() > 0 {
		c.scope.Contexts = c.scope.Contexts.With("env", r.env.Merge(c.ownEnv))
	}
	if err == nil {
		c.runs, err = c.scope.Condition(s.condition(at))
		err = inKey("if", err)
	}
	if err != nil {
		c.runs, c.err = true, err
	}
	if at != postStage {
		s.title = r.evaluateTitle(c)
	}
	c.title = [...]string{mainStage: "", preStage: "Pre ", postStage: "Post "}[at] + s.title
	return c
}

// evaluateTitle returns a step's name, or else "Run" and its action or first command.
func (r *runner) evaluateTitle(c *call) string {
	text := cmp.Or(c.Name, c.Uses, c.Run)
	// A script's expressions can be slow, and those of a skipped one often read values that do not exist.
	if c.Name != "" || c.runs && !c.addsMask() && expr.HasExpression(expr.Str(script.Summary(text))) {
		if value, err := c.scope.Text(text); err == nil && strings.TrimSpace(value) != "" { // a title fails no step
			text = value
		}
	}
	text = r.Mask.String(text) // before it is shortened
	if c.Name == "" && c.Uses == "" {
		return strings.TrimSpace("Run " + script.Summary(text))
	}
	if c.Name == "" {
		text = "Run " + text
	}
	text = strings.Join(strings.FieldsFunc(text, unicode.IsControl), " ")
	return strings.ToValidUTF8(strings.TrimSpace(text[:min(len(text), maxTitle)]), "")
}

// skipReason returns the condition of a skipped step in one line. It returns "" if the job's status alone skips the step.
func (c *call) skipReason() string {
	text := c.condition(c.stage)
	parsed, err := expr.ParseCondition(text, nil)
	if c.runs || err == nil && !parsed.CallsStatus() && !c.scope.Status.Success {
		return ""
	}
	return strings.Join(strings.Fields(text), " ")
}

// execute runs a step whose condition holds, and adds its result to the steps context.
func (r *runner) execute(ctx context.Context, c *call) (res Result) {
	failedBefore := r.nestedFailure
	if c.err != nil {
		res = r.fail(c, c.err)
	} else {
		stepCtx, cancel := r.Host.WithTimeout(ctx, r.timeout(c))
		defer cancel()
		res = r.dispatch(stepCtx, c)
		r.unstarted = false
		// A step cannot excuse the end of the job, or the timeout of the composite action that contains it.
		res.Allowed = res.Status == fsm.Failed && !res.canceled && ctx.Err() == nil && r.continuesOnError(c)
	}
	// An unnamed step's title would only repeat the command in the message.
	if res.Status != fsm.Passed && (c.Name != "" || c.stage != mainStage || c.inner != nil || c.err != nil) {
		res.Message = "step " + c.title + ": " + res.Message
	}
	r.nestedFailure = failedBefore || res.Failed()
	c.record(res)
	return res
}

func (r *runner) dispatch(ctx context.Context, c *call) Result {
	r.renewToken(ctx, c)
	c.scope.Contexts = withGitHub(c.scope.Contexts, r.processFacts(c))
	if c.Uses == "" {
		return r.runScript(ctx, c)
	}
	return r.runAction(ctx, c)
}

// record adds the result of a step with an ID to the steps context.
func (c *call) record(res Result) {
	if c.ID == "" || c.stage != mainStage {
		return
	}
	c.list.results = c.list.results.With(c.ID, res.describe(c.outputs))
}

// describe returns a member of the steps context.
func (r Result) describe(outputs map[string]string) expr.Value {
	return expr.Map(
		expr.Field{Key: "outputs", Value: expr.Strings(outputs)}, text("outcome", r.outcome()), text("conclusion", r.conclusion()),
	)
}

// timeout returns the step's timeout-minutes, or 0. As at GitHub, an invalid value does not fail the step.
func (r *runner) timeout(c *call) time.Duration {
	const maxMinutes = 1e6
	v, err := c.scope.Expand(c.TimeoutMinutes)
	if err == nil && math.IsNaN(v.Float()) {
		err = fmt.Errorf("the value is %s; it must be a number", v.Kind())
	}
	if err != nil {
		r.annotate(c, "warning", "the step has no timeout: "+inKey("timeout-minutes", err).Error())
		return 0
	}
	return time.Duration(min(max(v.Float(), 0), maxMinutes) * float64(time.Minute))
}

func (r *runner) continuesOnError(c *call) bool {
	v, err := c.scope.Expand(c.ContinueOnError)
	value := v.String()
	if err == nil && value != "true" && value != "false" && value != "" {
		err = fmt.Errorf("the value is %s; it must be true or false", v.Kind())
	}
	if err != nil {
		r.annotate(c, "error", inKey("continue-on-error", err).Error())
	}
	return err == nil && value == "true"
}

// untilCanceled returns a context that also ends when the job is canceled, unless the step's condition then still
// holds. stopped reports whether the job's end has stopped the step.
func (r *runner) untilCanceled(ctx context.Context, c *call) (_ context.Context, stopped func() bool) {
	ctx, cancel := context.WithCancelCause(ctx)
	scope, condition, release := canceledScope(c), c.condition(c.stage), func() bool { return false }
	if !c.scope.Status.Cancelled {
		release = context.AfterFunc(r.jobCtx, func() {
			if holds, err := scope().Condition(condition); !holds || err != nil {
				cancel(context.Cause(r.jobCtx))
			}
		})
	}
	return ctx, func() bool {
		release()
		defer cancel(nil)
		return ctx.Err() != nil && r.jobCtx.Err() != nil
	}
}

// fail reports an error in the step's log, and returns it as the step's result.
func (r *runner) fail(c *call, err error) Result {
	r.echo(c, cmp.Or(c.Uses, c.Run))
	r.annotate(c, "error", err.Error())
	res := failure(err.Error())
	// continue-on-error must not hide that the step can never run here.
	if _, unsupported := errors.AsType[unsupportedError](err); unsupported {
		res.Status, res.Cause = fsm.Errored, fsm.CauseConfig
	}
	if _, denied := errors.AsType[Denied](err); denied {
		res.Status, res.Cause = fsm.Errored, fsm.CauseDenied
	}
	return res
}

// annotate writes an annotation with the step's place to the log.
func (r *runner) annotate(c *call, level, message string) {
	command := workflowcmd.New(level, r.Mask.String(message))
	if c.list.file != "" && c.Pos.Line > 0 {
		command = command.With("file", c.list.file).With("line", strconv.Itoa(c.Pos.Line))
	}
	r.println(command.String())
}

// println writes a line to the log of the current step.
func (r *runner) println(line string) { r.stepLog().Write([]byte(line + "\n")) }

func (r *runner) stepLog() commands.Log {
	if r.log == nil {
		r.log = r.Host.Log()
	}
	return r.log
}

// echo shows the command of a step, once. The log's last command of a step counts as the one that failed, so the
// commands after a failure in a composite action are written as output.
func (r *runner) echo(c *call, command string) {
	command = workflowcmd.HideLiteralMasks(command)
	switch {
	case c.echoed:
	case r.nestedFailure:
		r.println("$ " + strings.ReplaceAll(strings.TrimRight(r.Mask.String(command), "\n"), "\n", "\n> "))
	default:
		r.stepLog().Command(command)
	}
	c.echoed = true
}

// inKey adds the key whose value is wrong to an error.
func inKey(key string, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%s: %w", key, err)
}
