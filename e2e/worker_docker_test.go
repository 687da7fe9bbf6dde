package e2e

import (
	"bytes"
	"context"
	"os"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestWorkersInDocker runs the jobs of workers in containers. The workers must leave nothing in the engine.
func TestWorkersInDocker(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian", "node", "toolchain")
	tc, e := dockerCluster(t, planOnly(3))
	for _, image := range []string{nodeJSImage, goImage} {
		if _, err := e.api.ImageInspect(t.Context(), image); err != nil {
			t.Fatalf("%v; run scripts/images.sh node toolchain", err)
		}
	}
	s := newWorkerSuite(t, tc)
	s.run(t, map[string]func(*testing.T, workflowRepo){
		"cache and artifact actions": s.testCacheAndArtifactActions, "build cache": s.testBuildCache,
		"kill": func(t *testing.T, r workflowRepo) { s.testAdoption(t, r, e, (*testcluster.Worker).Kill) },
		"keep": func(t *testing.T, r workflowRepo) {
			s.testAdoption(t, r, e, (*testcluster.Worker).Stop, "--on-stop", "keep")
		},
		"requeue":    func(t *testing.T, r workflowRepo) { s.testRequeue(t, r, e) },
		"revocation": func(t *testing.T, r workflowRepo) { s.testRevocation(t, r, e) },
		"views":      s.testViews,
	})
}

func (s workerSuite) testCacheAndArtifactActions(_ *testing.T, r workflowRepo) {
	s.twoWorkers(r)
	b := r.run(`
on: push
jobs:
  first:
    runs-on: [ubuntu-latest, a]
    steps:
      - uses: actions/checkout@v4
      - {uses: acme/actions/setup-tool@v1, with: {version: 1.2.3}}
      - {uses: acme/actions/cache@v1, with: {file: deps, key: deps-1, restore-key: deps-}}
      - run: echo cached >deps
      - {uses: acme/actions/artifact@v1, with: {upload: README}}
  second:
    needs: first
    runs-on: [ubuntu-latest, b]
    steps:
      - {uses: acme/actions/cache@v1, with: {file: deps, key: deps-2, restore-key: deps-}}
      - {uses: acme/actions/artifact@v1, with: {download: README}}
      - run: cat deps README
`, fsm.Passed)
	r.wantLines(b, "ci/first", "miss", "saved: deps-1")
	r.wantLines(b, "ci/second", "hit: deps-1", "cached", "read me", "saved: deps-2")
}

func (s workerSuite) testBuildCache(_ *testing.T, r workflowRepo) {
	s.twoWorkers(r)
	r.commitLibrary("1")
	for _, run := range []struct{ worker, compiled string }{{"a", "m/lib"}, {"b", ""}} {
		b := r.runPipeline("image: "+goImage+"\nlabels: {worker: "+run.worker+"}\nbuild_cache: [go]\n"+
			"steps: [{command: '"+compileLibrary+"'}]\n", fsm.Passed)
		r.wantLines(b, "build", "compiled: ["+run.compiled+"]")
	}
}

// testViews lets a fork change a mounted cache and save it under the same key. Main must not see the change.
func (s workerSuite) testViews(t *testing.T, r workflowRepo) {
	const dirs = "~/.cache/tool node_modules"
	for _, trust := range []fsm.TrustLevel{fsm.TrustProtected, fsm.TrustFork} {
		token := workerToken(t, s.tc, api.NewWorkerToken{Repos: []string{r.path}, Trust: []fsm.TrustLevel{trust}})
		startWorker(t, s.tc, token.Secret)
	}
	r.set("runs-on", "ubuntu-* image="+debianImage+" cpu=1 memory=512Mi")
	r.set("build-forks", "true")

	saved := r.saveWithTar(dirs)
	restore := tarCache(dirs, "") + viewStep("run", "show "+dirs+"; mounts")

	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	r.git("checkout", "--quiet", "-b", "change")
	replace := viewStep("run", "ruin "+dirs+"; fill "+dirs+"; touch node_modules/fork") + tarCache(dirs, "save: true")
	sha := r.commitWorkflow("ci.yml", strings.Replace(oneJob("ubuntu-latest", restore+replace), "on: push", "on: pull_request", 1))
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/change")
	s.CreatePullRequest(t, r.path, outsider, fork, "change")
	r.wantLines(r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed), "ci/test", saved, "mounts /")

	r.git("checkout", "--quiet", "-")
	r.wantLines(r.run(oneJob("ubuntu-latest", restore), fsm.Passed), "ci/test", "downloaded an empty archive", saved, "mounts /")
}

// startGatedSteps starts twoGatedSteps on main, and waits until its first step has begun.
func (r workflowRepo) startGatedSteps() fsm.JobID {
	sha := r.commit("narwhal.yml", twoGatedSteps)
	r.push("HEAD:refs/heads/main")
	id := awaitRunning(r.t, r.c, r.awaitCreated(fsm.EventPush, sha), "build").ID
	awaitLog(r.t, r.c, id, "first begun\n")
	return id
}

// testAdoption ends a worker in mid-job. The job continues, and the next start adopts it.
func (s workerSuite) testAdoption(t *testing.T, r workflowRepo, e engine, stop func(*testcluster.Worker) error, args ...string) {
	w := s.worker(r, fsm.TrustProtected, "a", args...)
	id := r.startGatedSteps()
	before := e.container(t, id)
	must(t, stop(w))
	touchInWorkspace(t, before, "go-1")
	file := mountSource(t, before, "/narwhal/job/log")
	await(t, "the second step to start while the worker is down", func(context.Context) (bool, error) {
		data, err := os.ReadFile(file)
		return bytes.Contains(data, []byte("second begun")), err
	})
	w.Args = append(w.Args, "--on-stop", "requeue") // its last stop must leave nothing in the engine
	must(t, w.Start(deadline(t, waitTimeout)))
	awaitLog(t, s.c, id, "second begun\n")
	await(t, "a shell in the adopted job", func(context.Context) (bool, error) {
		_, err := runNarwhal(t, s.node, "", "shell", id.String(), "--", "touch", "go-2")
		return err == nil, err
	})
	wantAttemptsOn(t, r.finish(id.Build, fsm.Passed), "build", w)
	if created := e.createdCount(t, id); created != 1 {
		t.Errorf("the engine created %d containers for job %s", created, id)
	}
	e.awaitNoContainers(t, id)
	must(t, w.Stop())
	if text := logText(t, s.c, id); progressLines(text) != "first begun, first done, second begun, second done" {
		t.Errorf("the log has missing or repeated lines:\n%s", text)
	}
}

func (s workerSuite) testRequeue(t *testing.T, r workflowRepo, e engine) {
	w := s.worker(r, fsm.TrustProtected, "a")
	id := r.startGatedSteps()
	must(t, w.Stop())
	must(t, w.Exit())
	if left := e.containers(t, id); len(left) > 0 {
		t.Errorf("the worker has left %d containers", len(left))
	}
	b, err := s.c.BuildConsistent(t.Context(), id.Build)
	if err != nil || job(t, b, "build").Status != fsm.Queued {
		t.Errorf("want the job queued when its worker has exited: %s %v", summarize(b), err)
	}
}

// testRevocation checks that a revoked worker keeps no job running, because no later start could adopt it.
func (s workerSuite) testRevocation(t *testing.T, r workflowRepo, e engine) {
	token := workerToken(t, s.tc, api.NewWorkerToken{Repos: []string{r.path}, Trust: []fsm.TrustLevel{fsm.TrustProtected}})
	w := startWorker(t, s.tc, token.Secret, "--on-stop", "keep")
	id := r.startGatedSteps()
	must(t, s.c.RevokeWorkerToken(t.Context(), token.Name))
	wantFinalExit(t, w, "revoked")
	if left := e.containers(t, id); len(left) > 0 {
		t.Errorf("the worker has left %d containers", len(left))
	}
}
