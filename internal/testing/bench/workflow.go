package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// nodeImage has this machine's node. scripts/images.sh builds it.
const nodeImage = "narwhal/nodejs:test"

const workflowPath = ".github/workflows/ci.yml"

// workflowHeader starts a workflow with one job. The job's other steps follow the checkout.
const workflowHeader = "on: push\njobs:\n  test:\n    runs-on: ubuntu-latest\n    steps:\n      - uses: actions/checkout@v4\n"

// workflows compares a workflow with the same job in narwhal.yml, and a JavaScript action with node alone. The workflows
// have a cluster of their own, so that each cluster keeps one warm container.
//
// For the action, each of ROUNDS jobs runs ACTIONS empty actions, and a shell loop that starts node as often. That
// baseline includes the shell's fork.
func workflows(ctx context.Context, native *bench) (err error) {
	b := &bench{dir: native.dir}
	if b.repo, err = testcluster.NewRepository(filepath.Join(b.dir, "workflows"), "bench/workflows"); err != nil {
		return err
	}
	stop, err := b.start(ctx, "workflow-nodes", "docker", nil)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if err := b.enableWorkflows(ctx); err != nil {
		return err
	}
	if err := compareRunSteps(ctx, native, b); err != nil {
		return err
	}
	return b.actionOverhead(ctx)
}

// enableWorkflows lets the cluster run workflows, with the resources and the node of onFirstNode.
func (b *bench) enableWorkflows(ctx context.Context) error {
	return b.setSettings(ctx, map[string]string{
		"workflows": "true", "actions-node-image": nodeImage, "allow-actions": "actions/checkout",
		"runs-on": "ubuntu-* image=" + image + " cpu=1 memory=128Mi label.node=" + b.cluster.Nodes[0].Name,
	})
}

// setSettings changes settings of the cluster.
func (b *bench) setSettings(ctx context.Context, settings map[string]string) error {
	for name, value := range settings {
		if err := b.client.SetSetting(ctx, "", name, value); err != nil {
			return err
		}
	}
	return nil
}

// tenSteps returns a project whose narwhal.yml has one job of ten steps.
func (b *bench) tenSteps() map[string]string {
	return map[string]string{"narwhal.yml": b.onFirstNode() + "steps:\n" + strings.Repeat("  - command: echo step\n", 10)}
}

// tenWorkflowSteps returns the job of tenSteps as a workflow.
func (b *bench) tenWorkflowSteps() map[string]string {
	return map[string]string{workflowPath: workflowHeader + strings.Repeat("      - run: echo step\n", 10)}
}

// compareRunSteps times a job with a checkout and ten steps, from acceptance until the build has passed. The two
// clusters alternate.
func compareRunSteps(ctx context.Context, native, workflow *bench) error {
	took, err := timeInTurn(ctx, [2]*bench{native, workflow}, [2]map[string]string{native.tenSteps(), workflow.tenWorkflowSteps()})
	if err != nil {
		return err
	}

	printMetric("native_p50_ms", took[0])
	printMetric("workflow_p50_ms", took[1])
	printMetric("ratio", took[1]/took[0])
	return nil
}

// actionOverhead compares the step of an empty action, from the end of the previous step to its own end, with the same
// command line in a shell's loop. Both run in one container. The loop runs before and after the actions, and the faster
// run counts: early in a job, the node uses the same cores to replace its warm container.
func (b *bench) actionOverhead(ctx context.Context) error {
	n := envInt("ACTIONS", 20)
	const action = "name: action\ndescription: action\nruns: {using: node24, main: main.js}\n"
	loop := fmt.Sprintf("      - run: i=0; while [ $i -lt %d ]; do $NODE empty/main.js; i=$((i+1)); done\n", n)
	files := map[string]string{
		"empty/action.yml": action, "empty/main.js": "",
		"locate/action.yml": action,
		"locate/main.js": "const command = [process.execPath, ...process.execArgv].join(' ')\n" +
			"require('fs').appendFileSync(process.env.GITHUB_ENV, `NODE=${command}\\n`)\n",
		workflowPath: workflowHeader + "      - uses: ./locate\n" + loop + strings.Repeat("      - uses: ./empty\n", n) + loop,
	}
	var alone, step []float64
	logf("running jobs of %d actions, and two steps that start node as often", n)
	for round := range envInt("ROUNDS", 7) {
		done, err := b.buildFiles(ctx, fmt.Sprintf("actions-%d", round), files)
		if err != nil {
			return err
		}
		_, a, err := lastAttempt(done)
		if err != nil {
			return err
		}
		bare, total, err := actionTimes(a, n)
		if err != nil {
			return err
		}
		alone, step = append(alone, bare/float64(n)), append(step, total/float64(n))
	}
	printMetric("node_p50_ms", percentile(alone, 50))
	printMetric("action_overhead_ms", percentile(step, 50)-percentile(alone, 50))
	return nil
}

// actionTimes returns the milliseconds of the faster loop, and of the n actions between the loops. The first loop is the
// third step.
func actionTimes(a api.Attempt, n int) (bare, actions float64, err error) {
	const loop = 2
	if len(a.Steps) <= loop+n+1 {
		return 0, 0, fmt.Errorf("the job has only %d steps", len(a.Steps))
	}
	before, after := a.Steps[loop], a.Steps[loop+n+1]
	first, second := before.EndedAt.Sub(before.StartedAt), after.EndedAt.Sub(after.StartedAt)
	logf("the loops took %s and %s", first, second)
	return milliseconds(min(first, second)), milliseconds(a.Steps[loop+n].EndedAt.Sub(before.EndedAt)), nil
}
