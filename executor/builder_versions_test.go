package executor_test

// These tests cover the faults of some versions of buildah. Run them with -builder-image to test another version.

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// rebuild builds a Dockerfile with the text INPUT and a file "input", and then again with another input and the layers of
// the first build. The image must have the input in /output.
func rebuild(t *testing.T, e buildEnv, dockerfile string) {
	var earlier *executor.Task
	for _, input := range []string{"old", "new"} {
		task := e.buildTask(t, `[{build: {args: {A: b}, tags: SECURE/api, push: true}}]`, strings.ReplaceAll(dockerfile, "INPUT", input))
		must(t, os.WriteFile(filepath.Join(task.Workspace, "input"), []byte(input), 0o644))
		if earlier != nil && fileExists(filepath.Join(earlier.Dir, executor.OutDir, earlier.Caches[0].File)) {
			passLayers(t, *earlier, &task)
		}
		e.pass(t, task)
		if _, files := e.pulled(t, "api:latest"); files["output"] != input {
			t.Errorf("the image has %q, want %q", files["output"], input)
		}
		earlier = &task
	}
}

func fileExists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

func TestImageBuildMounts(t *testing.T) {
	t.Parallel()
	for name, dockerfile := range map[string]string{
		"file": "FROM SECURE/base:1\nRUN --mount=type=bind,source=input,target=/input cp /input /output",
		"stage": "FROM SECURE/base:1 AS deps\nRUN touch /library\n" +
			"FROM SECURE/base:1\nRUN --mount=type=bind,from=deps,target=/deps test -e /deps/library && echo -n INPUT >/output",
		"file of an image": "FROM SECURE/base:1\n" +
			"RUN --mount=type=bind,from=SECURE/base:1,source=/bin/busybox,target=/echo /echo -n INPUT >/output",
	} {
		t.Run(name, func(t *testing.T) { rebuild(t, newBuildEnv(t, registrytest.NewDistribution(t)), dockerfile) })
	}
}

// If a version cannot read a here-document, the job must report that.
func TestImageBuildHeredoc(t *testing.T) {
	t.Parallel()
	const dockerfile = "FROM SECURE/base:1\nARG A\nRUN <<END\necho -n INPUT >/output\nEND\n"
	e := newBuildEnv(t, registrytest.NewDistribution(t))
	if o := e.run(t, e.buildTask(t, `[{build: .}]`, dockerfile)); o.Status != fsm.Passed {
		expect(t, o, fsm.Errored, fsm.CauseConfig, "line 3 of the Dockerfile has a here-document")
		return
	}
	rebuild(t, e, dockerfile)
}

func TestBuilderCheck(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah")
	for image, want := range map[string]struct{ present, supported bool }{
		*builderImage: {true, true}, busybox: {true, false}, "narwhal.invalid/builder": {false, false},
	} {
		setup, err := executor.BuilderConfig{Image: image}.Check(t.Context(), "", "test", "builder-check")
		must(t, err)
		_, err = imagebuild.ParseVersion(setup.VersionOutput)
		if setup.VersionErr != nil || setup.Present != want.present || (err == nil) != want.supported {
			t.Errorf("%s: got %+v", image, setup)
		}
	}
}

// Sweep must find the container, which remains after a crash. It must not make a running check fail.
func TestBuilderCheckContainerIsSwept(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	var starts atomic.Int32
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if filepath.Base(r.URL.Path) == "start" && starts.Add(1) == 1 {
			if err := h.ex.Sweep(t.Context(), keepNone); err != nil {
				t.Error(err)
			}
		}
		engine.ServeHTTP(w, r)
	})
	setup, err := executor.BuilderConfig{Image: busybox}.Check(t.Context(), host, h.task(t, "true").Cluster, h.node)
	if err != nil || setup.VersionErr != nil || starts.Load() != 2 {
		t.Errorf("got %+v, %v after %d starts; want a result from a second container", setup, err, starts.Load())
	}
}

// If the check outlasts its context, `narwhal doctor` gets no report, and says that the node is unreachable.
func TestBuilderCheckDoesNotWaitForSlowEngine(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	ctx, cancel := context.WithCancel(t.Context())
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if filepath.Base(r.URL.Path) != "create" {
			engine.ServeHTTP(w, r)
			return
		}
		cancel()
		<-t.Context().Done()
	})
	setup, err := executor.BuilderConfig{Image: busybox}.Check(ctx, host, "test", "builder-check")
	if err != nil || !errors.Is(setup.VersionErr, context.Canceled) {
		t.Errorf("got %+v, %v", setup, err)
	}
}
