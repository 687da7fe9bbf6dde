package plan

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const (
	usesLib = "uses: ./.github/workflows/lib.yml"
	lib     = `
on:
  workflow_call:
    inputs:
      target: {type: string, default: "${{ github.ref_name }}"}
      count: {type: number}
      dry: {type: boolean}
    secrets: {key: {}, unused: {}}
    outputs: {version: {value: "${{ jobs.build.outputs.v }}"}}
jobs:
  build: {name: Build, services: {s: {image: a, env: {K: "${{ secrets.key }}"}}}, RUNS}
  publish: {needs: build, if: "!inputs.dry", environment: "${{ inputs.target }}", env: {K: "${{ secrets.key }}"}, RUNS}
`
)

func withLib(jobs ...string) Input {
	return push(files{"ci.yml": file("push", jobs...), "lib.yml": lib})
}

func TestCall(t *testing.T) {
	jobs := runnable(t, withLib(
		"a: {RUNS}",
		`c: {name: Release, needs: a, if: always(), concurrency: g, `+usesLib+`, with: {count: "${{ '3' }}"},
    secrets: {key: "${{ secrets.DEPLOY }}", unused: "${{ secrets.OTHER }}"}}`,
		"z: {needs: c, RUNS}",
	))
	equal(t, each(jobs, edges), "ci/a[]; ci/c/build[ci/a]; ci/c/publish[ci/c/build]; ci/z[ci/c/build ci/c/publish]")
	equal(t, each(jobs, title), "a; Release / Build; Release / publish; z")
	publish := jobs[2].Workflow
	equal(t, publish.Key+" "+jobs[2].Environment, "c/publish main")
	equal(t, publish.Calls, []jobspec.Call{{Name: "ci/c", RunsIf: jobspec.AllStates}})
	equal(t, publish.RunsIf, jobspec.Succeeded)
	equal(t, publish.Groups, []jobspec.Group{{Name: "g", Holder: "ci/c"}})
	equal(t, publish.Secrets, []string{"DEPLOY", "GITHUB_TOKEN"})
	equal(t, programOf(t, jobs[2]).Secrets[0].Values.Len(), 1)
	equal(t, jobs[1].Services[0].SecretEnv, map[string]string{"K": "DEPLOY"})
	if !strings.HasSuffix(publish.Contexts, `"inputs":{"target":"main","count":3,"dry":false}}`) {
		t.Errorf("contexts %s", publish.Contexts)
	}
	results := []jobspec.Result{{Key: "c/build", Result: "success", Outputs: map[string]string{"v": "1.2"}}}
	needs, err := workflow.NeedsContext(programOf(t, jobs[3]).Needs, results, expr.Value{})
	equal(t, fmt.Sprint(needs.Get("c", "outputs", "version"), err), "1.2 <nil>")
}

func TestCalledWorkflowGetsOnlyPassedSecrets(t *testing.T) {
	secrets := func(j pipeline.Job) string { return fmt.Sprint(j.SecretNames(), j.Workflow.Secrets) }
	equal(t, each(runnable(t, withLib("c: {"+usesLib+"}")), secrets), "[] [GITHUB_TOKEN]; [] [GITHUB_TOKEN]")
	equal(t, each(runnable(t, withLib("c: {"+usesLib+", secrets: inherit}")), secrets), "[KEY] [GITHUB_TOKEN KEY]; [] [GITHUB_TOKEN KEY]")
	if j := runnable(t, ci(`a: {env: {A: "${{ toJSON(secrets) }}"}, RUNS}`))[0]; !j.Workflow.AllSecrets {
		t.Error("a job that reads all secrets does not ask for them")
	}
}

func TestCallWithMatrix(t *testing.T) {
	jobs := runnable(t, withLib(`c: {strategy: {max-parallel: 1, matrix: {dry: [true, false]}}, `+usesLib+`, with: {dry: "${{ matrix.dry }}"}}`))
	equal(t, each(jobs, func(j pipeline.Job) string { return fmt.Sprint(j.Workflow.Title, j.Needs, j.Skip != "") }),
		"c (true) / Build[] false; c (true) / publish[ci/c (true)/build] true; "+
			"c (false) / Build[] false; c (false) / publish[ci/c (false)/build] false")
	equal(t, jobs[2].Workflow.Calls,
		[]jobspec.Call{{Name: "ci/c (false)", Of: "ci/c", RunsIf: jobspec.Succeeded, FailFast: true, MaxParallel: 1}})
}

func TestRemoteCall(t *testing.T) {
	const uses = "acme/lib/.github/workflows/outer.yml@v1"
	in := ci("c: {uses: " + uses + "}")
	in.Open = func(string, string) (pipeline.Tree, error) {
		return files{"outer.yml": file("workflow_call", "d: {"+usesLib+"}"), "lib.yml": lib}, nil
	}
	var origins []string
	in.Prepare = func(_ *pipeline.Job, steps Steps) error { origins = append(origins, steps.Repo); return nil }
	equal(t, each(runnable(t, in), name), "ci/c/d/build; ci/c/d/publish")
	equal(t, origins, []string{uses, uses})

	in.Open = func(string, string) (pipeline.Tree, error) { return nil, pipeline.RepoError("not allowed") }
	equal(t, mustPlan(t, in).Jobs[0].Workflow.Failure, dir+"/ci.yml:3:7: uses: not allowed")
	down := errors.New("the host is down")
	in.Open = func(string, string) (pipeline.Tree, error) { return nil, down }
	if _, err := Workflows(in); !errors.Is(err, down) {
		t.Errorf("got %v", err)
	}
}

func TestCallLimits(t *testing.T) {
	chain := func(levels int, keys string) Input {
		f := files{fmt.Sprintf("w%d.yml", levels): file("workflow_call", "a: {RUNS}")}
		for n, on := 1, "push"; n < levels; n, on = n+1, "workflow_call" {
			f[fmt.Sprintf("w%d.yml", n)] = file(on, fmt.Sprintf("a: {%suses: ./%s/w%d.yml}", keys, dir, n+1))
		}
		return push(f)
	}
	equal(t, len(runnable(t, chain(10, ""))), 1)
	for want, in := range map[string]Input{
		"10 levels":       chain(11, ""),
		"expands to more": chain(10, "strategy: {matrix: {n: [1, 2, 3, 4, 5, 6, 7, 8]}}, "),
		"wait forever":    chain(3, "concurrency: g, "),
	} {
		if jobs := mustPlan(t, in).Jobs; len(jobs) != 1 || !strings.Contains(jobs[0].Workflow.Failure, want) {
			t.Errorf("%d jobs and the failure %q, want %q", len(jobs), jobs[0].Workflow.Failure, want)
		}
	}
}
