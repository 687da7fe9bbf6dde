package steps

import (
	"context"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// runComposite runs a stage of a composite action. Each of its steps is a group in the log.
func (r *runner) runComposite(ctx context.Context, c *call, inputs expr.Value) Result {
	l, github := c.inner, c.scope.Contexts.Get("github")
	l.inputs, l.env, l.failed, l.cancelCtx = inputs, c.ownEnv, false, r.jobCtx
	l.startedAfterEnd = r.endedEarly != ""
	if c.scope.Status.Cancelled {
		l.cancelCtx = context.WithoutCancel(r.jobCtx)
	}
	l.github = expr.Map(text("action_path", c.action.dir))
	for _, key := range [...]string{"action", "action_repository", "action_ref"} {
		l.github = l.github.With(key, github.Get(key))
	}
	res := r.runNested(ctx, l, c.stage)
	if c.stage != mainStage {
		return res
	}
	outputs, err := expandStrings(r.scope(l), c.action.Outputs, "outputs")
	for name, value := range outputs.Fields() {
		c.outputs[name] = value.String()
	}
	if err != nil && !res.Failed() {
		return r.fail(c, fmt.Errorf("%s: %w", c.Uses, err))
	}
	return res
}

// runNested runs the steps of a composite action that have the stage, and returns their first failure.
func (r *runner) runNested(ctx context.Context, l *list, at stage) Result {
	order, first := slices.All(l.steps), success
	if at == postStage {
		order = slices.Backward(l.steps)
	}
	for _, s := range order {
		if at == preStage && !s.hasPre || at == postStage && !s.hasPost {
			continue
		}
		if ctx.Err() != nil || r.Host.Aborted() {
			return firstFailure(first, r.stoppedBetweenSteps(ctx))
		}
		c := r.prepare(s, at)
		if !c.runs {
			c.record(skipped)
			continue
		}
		res := r.runAsGroup(ctx, c)
		first, l.failed = firstFailure(first, res), l.failed || res.Failed()
		if c.err != nil {
			break
		}
	}
	if l.cancelCtx.Err() != nil { // steps may have been skipped
		return firstFailure(first, r.stoppedBetweenSteps(r.jobCtx))
	}
	return first
}

func firstFailure(first, next Result) Result {
	if first.Failed() || !next.Failed() {
		return first
	}
	return next
}

func (r *runner) stoppedBetweenSteps(ctx context.Context) Result {
	if ctx.Err() == nil {
		ctx = r.jobCtx
	}
	res := r.Host.Stopped(ctx)
	res.canceled = r.jobCtx.Err() != nil
	return res
}

// runAsGroup runs a nested step. Groups cannot be nested, so a title names the composite actions in between. The group
// of a failed step is not ended, and therefore stays open.
func (r *runner) runAsGroup(ctx context.Context, c *call) Result {
	title := c.title
	for owner := c.list.owner; owner.list != r.root; owner = owner.list.owner {
		title = owner.title + " / " + title
	}
	r.println(workflowcmd.New("group", title).String())
	res := r.execute(ctx, c)
	if res.Allowed {
		r.println(res.Message + "; continuing because of continue-on-error")
	}
	if !res.Failed() && c.inner == nil {
		r.println(workflowcmd.New("endgroup", "").String())
	}
	return res
}
