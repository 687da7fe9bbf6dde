package actions

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestPinGivesOnlyGrantedDocker(t *testing.T) {
	const login, build = "docker/login-action@v1", "docker/build-push-action@v1"
	w := newWorld(t)
	for _, repo := range []string{"docker/login-action", "docker/build-push-action"} {
		w.commit(repo, "1", "action.yml", "runs: {using: node24, main: a.js}")
	}
	n := w.node()
	n.own = files{
		"cli/action.yml": "runs: {using: composite, steps: [{run: docker run a, shell: sh}]}", "built/Dockerfile": "",
		"pulled/action.yml": "runs: {using: docker, image: 'docker://tool:1'}",
	}
	all, builder, none := jobspec.DockerRefusals{}, jobspec.DockerRefusals{Engine: "no"}, jobspec.DockerRefusals{Engine: "no", Builder: "no"}
	for _, tt := range []struct {
		refused     jobspec.DockerRefusals
		placeholder *jobspec.Spec
		uses        []string
		want        jobspec.Docker
		actions     int
		checkouts   int
	}{
		{refused: all, uses: []string{login}},
		{refused: all, uses: []string{login, "./cli"}, want: jobspec.Docker{Engine: true}, actions: 1},
		{refused: all, uses: []string{login, build}, want: jobspec.Docker{Engine: true}, actions: 2},
		{refused: all, uses: []string{build, "./built"}, placeholder: &jobspec.Spec{}},
		{refused: all, uses: []string{"./built"}, want: jobspec.Docker{Builder: true, Dockerfiles: true}},
		{refused: builder, uses: []string{login, build, build, "./cli"}, want: jobspec.Docker{Builder: true}, checkouts: 1},
		{refused: builder, uses: []string{build + "\nwith: {context: .}"}, want: jobspec.Docker{Builder: true}},
		{refused: none, uses: []string{login, build, "./cli", "./built"}},
		{refused: none, uses: []string{"docker://a", "./pulled", "docker://a"}, want: jobspec.Docker{Images: []string{"a", "tool:1", "a"}}},
	} {
		n.work.Workflow.Actions.Refused, n.work.Workflow.Placeholder = tt.refused, tt.placeholder
		got := n.pin(tt.uses...)
		if !reflect.DeepEqual(got.DockerUse(), tt.want) || len(got.Actions) != tt.actions || len(got.Checkouts) != tt.checkouts ||
			got.NodeJS != (tt.actions > 0) || got.Failure != "" {
			t.Errorf("%q with %+v: got %+v in %+v", tt.uses, tt.refused, got.DockerUse(), got)
		}
	}
}

func TestPinWithPrivateEngine(t *testing.T) {
	const login, qemu, build = "docker/login-action@v1", "docker/setup-qemu-action@v1", "docker/build-push-action@v1"
	const buildx = "docker/setup-buildx-action@v1"
	const load, twoPlatforms = build + "\nwith: {load: true}", build + "\nwith: {platforms: 'amd64,arm64'}"
	w := newWorld(t)
	for _, repo := range []string{"docker/login-action", "docker/setup-qemu-action", "docker/setup-buildx-action", "docker/build-push-action"} {
		w.commit(repo, "1", "action.yml", "runs: {using: node24, main: a.js}")
	}
	n := w.node()
	n.own = files{"cli/action.yml": "runs: {using: composite, steps: [{run: docker run a, shell: sh}]}", "built/Dockerfile": ""}
	n.work.Workflow.Actions.PrivateEngine = true

	// What is granted in addition to engine.
	all, builder := jobspec.DockerRefusals{}, jobspec.DockerRefusals{Engine: "no"}
	nothing := jobspec.DockerRefusals{Engine: "no", Builder: "no"}
	private, native, both := jobspec.Docker{PrivateEngine: true}, jobspec.Docker{Builder: true}, jobspec.Docker{PrivateEngine: true, Builder: true}
	for _, tt := range []struct {
		refused jobspec.DockerRefusals
		uses    []string
		want    jobspec.Docker
		actions int
	}{
		{nothing, []string{login}, jobspec.Docker{}, 0},
		{nothing, []string{login, qemu, build}, private, 2},
		{nothing, []string{login, "./cli"}, private, 1},
		{nothing, []string{login + "\nwith: {registry: 1.dkr.ecr.eu-west-1.amazonaws.com, ecr: true}"}, private, 1},
		{nothing, []string{"./built"}, jobspec.Docker{}, 0},
		{all, []string{login, build, "./cli"}, private, 2},
		{all, []string{twoPlatforms}, both, 1},
		{builder, []string{login, qemu, buildx, twoPlatforms}, native, 0},
		{builder, []string{build + "\nwith: {push: true, tags: '${{ steps.a.outputs.tags }}'}"}, native, 0},
		{builder, []string{buildx, build, "./cli\nif: false"}, native, 0},
		// The driver "docker" leaves the image in the engine, where a Makefile may look for it.
		{builder, []string{build}, private, 1},
		{builder, []string{buildx + "\nwith: {driver: docker}", build}, private, 2},
		{builder, []string{buildx + "\nif: steps.a.outputs.x", build}, private, 2},
		{builder, []string{build + "\nwith: {push: '${{ steps.a.outputs.push }}'}"}, private, 1},
		{builder, []string{build, "./cli"}, private, 1},
		{builder, []string{build + "\nwith: {load: '${{ steps.a.outputs.load }}'}"}, private, 1},
		{builder, []string{load, twoPlatforms}, both, 1},
	} {
		n.work.Workflow.Actions.Refused = tt.refused
		got := n.pin(tt.uses...)
		if !reflect.DeepEqual(got.DockerUse(), tt.want) || len(got.Actions) != tt.actions || got.Failure != "" {
			t.Errorf("%q with %+v: got %+v in %+v", tt.uses, tt.refused, got.DockerUse(), got)
		}
	}
}

func TestImagesOfOptionalStepsAreOptional(t *testing.T) {
	n := newWorld(t).node()
	n.own = files{
		"pulled/action.yml": "runs: {using: docker, image: 'docker://a'}",
		"outer/action.yml":  "runs: {using: composite, steps: [{uses: ./pulled}]}",
	}
	for steps, optional := range map[string]bool{
		"docker://a":                          false,
		"docker://a\ncontinue-on-error: true": true,
		"./outer\ncontinue-on-error: ${{ matrix.depth == 2 }}":    true,
		"./pulled\ncontinue-on-error: ${{ !env.STRICT }}":         false,
		"./pulled\ncontinue-on-error: true; docker://a":           false,
		"docker://a\nif: always() && github.ref == 'refs/tags/1'": true,
		"docker://a\nif: github.ref == 'refs/heads/main'":         false,
		"docker://a\nif: failure() || env.A || hashFiles('a')":    false,
	} {
		if got := n.pin(strings.Split(steps, "; ")...).DockerUse(); got.Images == nil || (got.Optional != nil) != optional {
			t.Errorf("%q: got %+v", steps, got)
		}
	}
}

func TestOnlySettingDockerHostWithholdsEngine(t *testing.T) {
	n := newWorld(t).node()
	for step, engine := range map[string]bool{
		`run: 'echo "$DOCKER_HOST"; docker ps'`:                         true,
		`run: 'echo "DOCKER_HOST=$DOCKER_HOST"; docker ps'`:             true,
		`run: "unset DOCKER_HOST; docker ps"`:                           true,
		`run: "docker ps\n  # export DOCKER_HOST=tcp://a"`:              true,
		`run: docker ps, env: {OLD_DOCKER_HOST: a, DOCKER_HOST: ""}`:    true,
		`run: docker ps, env: {DOCKER_HOST: "tcp://a"}`:                 false,
		`run: "# a\nDOCKER_HOST=tcp://a docker ps"`:                     false,
		`run: 'docker ps; echo "BUILDKIT_HOST=tcp://a" >> $GITHUB_ENV'`: false,
	} {
		file, errs := workflow.Read(workflowFile, []byte("on: push\njobs: {a: {runs-on: x, steps: [{"+step+"}]}}"))
		if len(errs) > 0 {
			t.Fatal(errs)
		}
		program, err := json.Marshal(workflow.Program{Steps: file.Jobs[0].Steps})
		must(t, err)
		job := pipeline.Job{Workflow: &jobspec.Spec{File: workflowFile, Program: string(program)}}
		must(t, n.resolver().Pin(t.Context(), &job, Steps{File: workflowFile, List: file.Jobs[0].Steps, Tree: n.own}))
		if got := job.Workflow.DockerUse().Engine; got != engine {
			t.Errorf("%s: got the engine: %t", step, got)
		}
	}
}

func TestStepOfPipelineNamesEngine(t *testing.T) {
	w := newWorld(t)
	w.commit("docker/build-push-action", "1", "action.yml", "runs: {using: node24, main: a.js}")
	n := w.node()
	for name, own := range map[string]bool{"DOCKER_HOST": true, "OTHER": false} {
		step := &jobspec.Step{Uses: "docker/build-push-action@v1", With: map[string]string{"context": "."}}
		job := pipeline.Job{Runtime: &jobspec.Spec{}, Steps: []pipeline.Step{{Runtime: step, Env: map[string]string{name: "tcp://a"}}}}
		must(t, n.resolver().Pin(t.Context(), &job, Steps{List: []workflow.Step{workflow.PipelineStep(step)}, Tree: n.own}))
		if got := job.Runtime; (len(got.Actions) == 1) != own || got.DockerUse().Builder == own {
			t.Errorf("with %s: got %+v in %+v", name, got.DockerUse(), got)
		}
	}
}

func TestRulesApplyToImages(t *testing.T) {
	digest := "@sha256:" + strings.Repeat("0", 64)
	n := newWorld(t).node()
	n.own = files{"local/action.yml": "runs: {using: docker, image: 'docker://other'}"}
	n.work.Workflow.Actions.Allow = []string{"*/*", "docker://alpine", "docker://example.com:5000/acme/*:1"}
	for _, image := range []string{"alpine", "alpine:3" + digest, "example.com:5000/acme/tool:1"} {
		if spec := n.pin("docker://" + image); spec.Failure != "" {
			t.Error(spec.Failure)
		}
	}
	for _, uses := range []string{"docker://acme/alpine", "docker://alpine:5000/a", "docker://example.com:5000/acme/tool:2", "./local"} {
		n.wantFailure(uses, "allow-actions")
	}

	n.work.Workflow.Actions.RequirePins = true
	n.wantFailure("docker://alpine:3", "action-pins")
	if spec := n.pin("docker://alpine" + digest); spec.Failure != "" {
		t.Error(spec.Failure)
	}
}
