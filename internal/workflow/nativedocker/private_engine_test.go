package nativedocker

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

const (
	setupBuildx = "docker/setup-buildx-action@v3"
	buildPush   = "docker/build-push-action@v6"
	bake        = "docker/bake-action@v6"
)

// engineJob is a job whose plan has fetched the real actions.
type engineJob struct {
	Runner
	t         *testing.T
	workspace string
	env       []string
}

func newEngineJob(t *testing.T, docker steps.Docker) *engineJob {
	job := &steps.Job{Docker: docker, Actions: map[string]string{setupBuildx: "a", buildPush: "b", bake: "c"}}
	return &engineJob{Runner: Runner{Job: job}, t: t, workspace: t.TempDir()}
}

func (j *engineJob) newStep(uses string, with map[string]string) *steps.NativeStep {
	step := &steps.NativeStep{
		Uses: uses, Inputs: expr.Map(), Env: j.env, Printf: j.t.Logf, GitHub: expr.Map().With("workspace", expr.Str(j.workspace)),
	}
	for name, value := range with {
		step.Inputs = step.Inputs.With(name, expr.Str(value))
	}
	return step
}

// expect checks the inputs that the real action gets.
func (j *engineJob) expect(uses string, with, want map[string]string) {
	j.t.Helper()
	step := j.newStep(uses, with)
	if handled, err := j.Run(j.t.Context(), step); handled || err != nil {
		j.t.Fatalf("%s: handled %t, error %v", uses, handled, err)
	}

	for name, value := range want {
		if got := step.Inputs.Get(name).String(); got != value {
			j.t.Errorf("%s with %q: the input %s is %q, want %q", uses, with, name, got, value)
		}
	}
}

func TestRealActionsUseTheDriverDocker(t *testing.T) {
	type inputs = map[string]string
	j := newEngineJob(t, steps.Docker{Private: true})

	j.expect(setupBuildx, nil, inputs{"driver": "docker"})
	j.expect(setupBuildx,
		inputs{"name": "mine", "driver": "docker-container", "keep-state": "true", "append": "- name: b", "version": "v0.20.0"},
		inputs{"driver": "docker", "keep-state": "false", "append": "", "version": "v0.20.0"})

	j.expect(buildPush,
		inputs{
			"builder": "mine", "platforms": "linux/amd64", "cache-from": "type=gha\nacme/app:cache\ntype=local,src=old",
			"cache-to": "acme/app:cache\ntype=inline\nmode=max,type=gha\n\"type=local,dest=new\"",
		},
		inputs{"builder": "default", "cache-from": "acme/app:cache\ntype=local,src=old", "cache-to": "type=inline"})
	if _, err := os.Stat(filepath.Join(j.workspace, "new")); err != nil {
		t.Errorf("a later step cannot move the cache: %v", err)
	}

	j.expect(bake,
		inputs{"set": "*.cache-from=type=gha\napp.cache-to+=type=registry,ref=a/b\n*.args.cache-to=a\n*.cache-to="},
		inputs{"set": "*.args.cache-to=a\n*.cache-to="})
}

func TestOtherEnginesAndBuildersKeepTheirInputs(t *testing.T) {
	build := map[string]string{"cache-to": "type=registry,ref=a/b", "platforms": "linux/amd64,linux/arm64"}
	noDriver := map[string]string{"driver": ""}

	host := newEngineJob(t, steps.Docker{Socket: "/var/run/docker.sock"})
	host.expect(setupBuildx, nil, noDriver)
	host.expect(buildPush, build, build)

	own := newEngineJob(t, steps.Docker{Private: true})
	own.env = []string{"DOCKER_HOST=tcp://docker:2375"}
	own.expect(setupBuildx, nil, noDriver)
	own.expect(buildPush, build, build)

	remote := newEngineJob(t, steps.Docker{Private: true})
	remote.expect(setupBuildx, map[string]string{"driver": "remote"}, map[string]string{"driver": "remote"})
	remote.expect(buildPush, build, build)
}

func TestBuildBeyondTheDriverNeedsTheBuilder(t *testing.T) {
	for _, c := range []struct {
		with    map[string]string
		builder string
		want    string
	}{
		{map[string]string{"platforms": "linux/amd64,linux/arm64"}, "", "ask for image-build"},
		{map[string]string{"outputs": "type=image,name=a/b,push-by-digest=true"}, "", "ask for image-build"},
		{map[string]string{"platforms": "amd64\narm64", "ssh": "default"}, "builder", `"ssh"`},
		{map[string]string{"platforms": "amd64,arm64", "push": "true"}, "builder", `set the input "tags"`}, // the builder has it
	} {
		j := newEngineJob(t, steps.Docker{Private: true, Builder: c.builder, NoBuilder: "ask for image-build"})
		if _, err := j.Run(t.Context(), j.newStep(buildPush, c.with)); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%q: got %v, want %q", c.with, err, c.want)
		}
	}
}
