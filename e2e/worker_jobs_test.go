package e2e

import (
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// workerSuite is a workflowSuite whose nodes only plan. "a" and "b" are labels for runs-on.
type workerSuite struct{ identitySuite }

func newWorkerSuite(t *testing.T, tc *testcluster.Cluster) workerSuite {
	s := workerSuite{identitySuite{newWorkflowSuite(t, tc), newIssuerSite(t, tc.Nodes[0])}}
	must(t, s.c.SetSetting(t.Context(), "", "runs-on", s.actions.settings()["runs-on"]+"; a label.worker=a; b label.worker=b"))
	return s
}

func (s workerSuite) run(t *testing.T, scenarios map[string]func(*testing.T, workflowRepo)) {
	for name, scenario := range scenarios {
		t.Run(name, func(t *testing.T) { t.Parallel(); scenario(t, s.addRepo(t)) })
	}
}

// worker starts a worker for one repository and trust level, with the label worker=name.
func (s workerSuite) worker(r workflowRepo, trust fsm.TrustLevel, name string, args ...string) *testcluster.Worker {
	r.t.Helper()
	return startWorker(r.t, s.tc, workerToken(r.t, s.tc, api.NewWorkerToken{
		Repos: []string{r.path}, Trust: []fsm.TrustLevel{trust}, Labels: map[string]string{"worker": name},
	}).Secret, args...)
}

// twoWorkers starts the workers a and b for the main branch.
func (s workerSuite) twoWorkers(r workflowRepo) (a, b *testcluster.Worker) {
	r.t.Helper()
	return s.worker(r, fsm.TrustProtected, "a"), s.worker(r, fsm.TrustProtected, "b")
}

// TestWorkerJobs uses the features of jobs on workers. Each scenario has its own repository and workers.
func TestWorkerJobs(t *testing.T) {
	t.Parallel()
	s := newWorkerSuite(t, cluster(t, planOnly(3)))
	s.run(t, map[string]func(*testing.T, workflowRepo){
		"secrets": s.testSecrets, "artifacts": s.testArtifacts, "cache": s.testCache, "checkpoint": s.testCheckpoint,
		"reuse": s.testReuse, "push": s.testUpload, "history": s.testHistory, "trust levels": s.testTrustLevels,
		"action": s.testAction, "ID token": s.testIDToken, "large files": s.testLargeFiles, "cancel": s.testCancel,
		"named ref": s.testNamedRef,
	})
	t.Run("private repository", func(t *testing.T) { t.Parallel(); s.testPrivateRepository(t) })
}

func (s workerSuite) testSecrets(t *testing.T, r workflowRepo) {
	w := s.worker(r, fsm.TrustProtected, "a")
	_, err := s.c.SetEnvironment(t.Context(), r.path, "production", api.EnvironmentChange{})
	must(t, err)
	for key, value := range map[client.SecretKey]string{
		{Repo: r.path, Name: "KEY"}: "swordfish", {Repo: r.path, Environment: "production", Name: "KEY"}: "swordfish-live",
	} {
		must(t, s.c.StoreSecret(t.Context(), key, api.SecretChange{Value: value}))
	}
	b := r.runPipeline(smallJob+`
secrets: [KEY]
jobs:
  test: {steps: [{command: 'echo "$KEY ${#KEY}"'}]}
  deploy: {environment: production, steps: [{command: 'echo "$KEY ${#KEY}"'}]}
`, fsm.Passed)
	r.wantLines(b, "test", "*** 9")
	r.wantLines(b, "deploy", "*** 14")
	wantNotOnDisk(t, w.Dir, "swordfish")
}

// testArtifacts also checks that the nodes have two copies of the artifact and of the log.
func (s workerSuite) testArtifacts(t *testing.T, r workflowRepo) {
	first, second := s.twoWorkers(r)
	b := r.runPipeline(smallJob+`
jobs:
  make: {labels: {worker: a}, artifacts: {paths: [result]}, steps: [{command: 'echo spoken; echo made > result'}]}
  use: {labels: {worker: b}, needs: [make], steps: [{command: cat result}]}
`, fsm.Passed)
	must(t, first.Vanish())
	must(t, second.Vanish())
	r.wantLines(b, "use", "made")
	id := job(t, b, "make").ID
	awaitState(t, s.tc, "two holders of the log and of the artifact", func(state *fsm.State) error {
		j, _ := state.Job(id)
		a := j.Attempts[0]
		if a.Log == nil || len(a.Log.Holders) != 2 || len(a.Artifacts.Archive.Holders) != 2 {
			return fmt.Errorf("log %+v, artifacts %+v", a.Log, a.Artifacts)
		}
		for _, holder := range a.Artifacts.Archive.Holders {
			_, err := os.Stat(filepath.Join(nodeByID(t, s.tc, holder).Dir, "blobs", a.Artifacts.Archive.Digest))
			must(t, err)
		}
		for ref, blob := range state.Blobs() {
			for _, holder := range blob.Holders {
				if n, ok := state.Node(holder); !ok || n.Worker != nil {
					t.Errorf("%s is a holder of %+v", holder, ref)
				}
			}
		}
		return nil
	})
	for _, n := range s.tc.Nodes {
		c := caughtUpClient(t, n, b.ID)
		wantLogLines(t, c, id, "spoken")
		wantArtifact(t, c, id, "result", "made\n")
	}
}

// testLargeFiles has a log of several chunks.
func (s workerSuite) testLargeFiles(t *testing.T, r workflowRepo) {
	first, _ := s.twoWorkers(r)
	b := r.runPipeline(`
resources: {cpu: 500m, memory: 256Mi}
jobs:
  make:
    labels: {worker: a}
    artifacts: {paths: [large, sum]}
    steps: [{command: ['head -c 16000000 /dev/urandom > large', 'sha256sum large > sum', 'seq -f "line %.0f" 0 99999']}]
  use: {labels: {worker: b}, needs: [make], steps: [{command: sha256sum -c sum}]}
`, fsm.Passed)
	must(t, first.Vanish())
	r.wantLines(b, "use", "large: OK")
	if log := logText(t, s.c, job(t, b, "make").ID); !hasNumberedLines(log, 100_000) {
		t.Errorf("the log has missing or repeated lines; it has %d bytes", len(log))
	}
}

func (s workerSuite) testCancel(t *testing.T, r workflowRepo) {
	w := s.worker(r, fsm.TrustProtected, "a")
	sha := r.commit("narwhal.yml", smallJob+"steps: [{command: 'trap \"echo stopped; exit 1\" TERM; echo begun; sleep 600 & wait'}]\n")
	r.push("HEAD:refs/heads/main")
	id := awaitRunning(t, s.c, r.awaitCreated(fsm.EventPush, sha), "build").ID
	awaitLog(t, s.c, id, "begun\n")
	_, err := s.c.CancelBuild(t.Context(), id.Build)
	must(t, err)
	b := r.finish(id.Build, fsm.Canceled)
	must(t, w.Stop())
	must(t, w.Vanish())
	r.wantLines(b, "build", "begun", "stopped")
}

func (s workerSuite) testCache(t *testing.T, r workflowRepo) {
	first, _ := s.twoWorkers(r)
	run := func(worker string) api.Build {
		return r.runPipeline(smallJob+"labels: {worker: "+worker+`}
cache: [{key: deps, paths: [deps]}]
steps: [{command: 'cat deps || echo miss; echo from `+worker+` > deps'}]
`, fsm.Passed)
	}
	r.wantLines(run("a"), "build", "miss")
	must(t, first.Vanish())
	r.wantLines(run("b"), "build", "from a")
}

func (s workerSuite) testCheckpoint(t *testing.T, r workflowRepo) {
	first := s.worker(r, fsm.TrustProtected, "a")
	must(t, s.c.SetSecret(t.Context(), r.path, "KEY", "swordfish"))
	failed := job(t, r.runPipeline(smallJob+`
secrets: [KEY]
steps:
  - {name: compile, command: 'echo $NARWHAL_JOB > built', checkpoint: true}
  - {name: publish, command: 'echo "built by $(cat built)"; test $(cat built) != $NARWHAL_JOB'}
`, fsm.Failed), "build")
	must(t, first.Vanish())
	second := s.worker(r, fsm.TrustProtected, "b")
	out, err := runNarwhal(t, s.node, "", "retry", failed.ID.String(), "--from-step", "publish")
	must(t, err)
	id, err := parseID(out)
	must(t, err)
	b := r.finish(id, fsm.Passed)
	r.wantLines(b, "build", "built by "+failed.ID.String())
	if attempts := job(t, b, "build").Attempts; attempts[len(attempts)-1].Node != second.ID {
		t.Errorf("want the retry on %s: %s", second.ID, summarize(b))
	}
}

func (s workerSuite) testReuse(t *testing.T, r workflowRepo) {
	const file = smallJob + `
jobs:
  make: {reuse: {paths: [README]}, artifacts: {paths: [result]}, steps: [{command: 'echo $NARWHAL_JOB > result'}]}
  use: {needs: [make], steps: [{command: cat result}]}
`
	first := s.worker(r, fsm.TrustProtected, "a")
	source := job(t, r.runPipeline(file, fsm.Passed), "make").ID
	must(t, first.Stop())
	s.worker(r, fsm.TrustProtected, "b")
	b := r.runPipeline(file, fsm.Passed)
	if j := job(t, b, "make"); j.ReusedFrom == nil || *j.ReusedFrom != source {
		t.Errorf("want the result of job %s reused:\n%s", source, rawLog(t, s.c, j.ID))
	}
	r.wantLines(b, "use", source.String())
}

// testUpload pushes a working tree twice, because the second upload has only the changes.
func (s workerSuite) testUpload(t *testing.T, r workflowRepo) {
	s.worker(r, fsm.TrustRepository, "a")
	s.worker(r, fsm.TrustRepository, "b")
	for _, worker := range []string{"a", "b"} {
		for name, text := range map[string]string{
			"new":         "for " + worker + "\n",
			"narwhal.yml": smallJob + "labels: {worker: " + worker + "}\nsteps: [{command: cat README new}]\n",
		} {
			must(t, os.WriteFile(filepath.Join(r.local.Dir, name), []byte(text), 0o644))
		}
		_, err := runNarwhal(t, s.node, "", "push", "-C", r.local.Dir, "--repo", r.path)
		must(t, err)
		r.wantLines(r.finish(r.awaitCreated(fsm.EventManual, ""), fsm.Passed), "build", "read me", "for "+worker)
	}
}

// testHistory checks depth and tags, on a worker without a mirror and then with one.
func (s workerSuite) testHistory(_ *testing.T, r workflowRepo) {
	s.twoWorkers(r)
	const file = smallJob + `
jobs:
  shallow: {labels: {worker: a}, clone: {depth: 2}, steps: [{command: git rev-list --count HEAD}]}
  full: {labels: {worker: b}, steps: [{command: 'git rev-list --count HEAD; git describe --abbrev=0; git branch -r'}]}
  deepened: {labels: {worker: a}, needs: [shallow], steps: [{command: git rev-list --count HEAD}]}
`
	for i, tag := range []string{"v1", "v2"} {
		r.commit("version", tag)
		r.git("tag", "--annotate", "--message", "Release", tag)
		sha := r.commit("narwhal.yml", file)
		r.push(tag+":refs/tags/"+tag, "HEAD:refs/heads/main")
		b, commits := r.finish(r.awaitCreated(fsm.EventPush, sha), fsm.Passed), fmt.Sprint(3+2*i)
		r.wantLines(b, "shallow", "2")
		r.wantLines(b, "full", commits, tag, "  origin/main")
		r.wantLines(b, "deepened", commits)
	}
}

// testTrustLevels builds main, the merge result of a pull request and a fork, each on the worker of its level.
func (s workerSuite) testTrustLevels(t *testing.T, r workflowRepo) {
	protected, branches := s.worker(r, fsm.TrustProtected, "a"), s.worker(r, fsm.TrustRepository, "a")
	forks := s.worker(r, fsm.TrustFork, "a")
	r.set("build-forks", "true")
	must(t, s.c.SetSecret(t.Context(), r.path, "KEY", "swordfish"))
	r.runPipeline(smallJob+"clone: {merge: true}\nsecrets: [KEY]\nsteps: [{command: 'cat README *.txt || true; echo key=$KEY.'}]\n", fsm.Passed)
	r.git("branch", "feature")
	sha := r.commit("main.txt", "on main\n")
	r.push("HEAD:refs/heads/main")
	wantAttemptsOn(t, r.awaitBuild(fsm.EventPush, "refs/heads/main", sha, fsm.Passed), "build", protected)

	r.git("checkout", "--quiet", "feature")
	sha = r.commit("feature.txt", "on the branch\n")
	r.push("HEAD:refs/heads/feature")
	r.openPullRequest()
	b := r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	wantAttemptsOn(t, b, "build", branches)
	r.wantLines(b, "build", "on the branch", "on main", "key=***.")

	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	sha = r.commit("feature.txt", "in the fork\n")
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/change")
	s.CreatePullRequest(t, r.path, outsider, fork, "change")
	b = r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
	wantAttemptsOn(t, b, "build", forks)
	r.wantLines(b, "build", "in the fork", "on main", "key=.")
}

// testNamedRef pushes between two jobs of a build. The second job gets that push, although the node has fetched for the
// build before, and although the job has no token.
func (s workerSuite) testNamedRef(t *testing.T, r workflowRepo) {
	s.worker(r, fsm.TrustProtected, "a")
	dir := t.TempDir()
	id := r.start(`
on: {push: {branches: [main]}}
jobs:
  bump:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - run: cd ` + dir + `; touch started; until test -e pushed; do sleep 0.05; done
  publish:
    needs: bump
    runs-on: ubuntu-latest
    steps:
      - {uses: actions/checkout@v4, with: {ref: main, path: named}}
      - {uses: actions/checkout@v4, with: {fetch-depth: 0, path: all}}
      - run: echo $(cat named/VERSION) $(git -C all tag) $(ls all)`)
	await(t, "the first job", func(context.Context) (bool, error) {
		_, err := os.Stat(filepath.Join(dir, "started"))
		return err == nil, nil
	})

	r.commit("VERSION", "1.1")
	r.git("commit", "--quiet", "--amend", "--message", "Bump the version [skip ci]")
	r.push("HEAD:refs/heads/main", "HEAD:refs/tags/v1.1")
	must(t, os.WriteFile(filepath.Join(dir, "pushed"), nil, 0o600))
	r.wantLines(r.finish(id, fsm.Passed), "ci/publish", "1.1 v1.1 README")
}

func (s workerSuite) testAction(t *testing.T, r workflowRepo) {
	s.twoWorkers(r)
	publish(t, s.actions.repository(t, "acme/once"), scriptAction("echo in the action"))
	for _, worker := range []string{"a", "b"} {
		b := r.run(oneJob("[ubuntu-latest, "+worker+"]", `
- uses: actions/checkout@v4
- uses: acme/once@v1
- run: cat README`), fsm.Passed)
		r.wantLines(b, "ci/test", "in the action", "read me")
	}
	if n := s.actions.fetchCount("acme/once"); n != 1 {
		t.Errorf("the action was fetched %d times, want 1", n)
	}
}

func (s workerSuite) testIDToken(t *testing.T, r workflowRepo) {
	s.worker(r, fsm.TrustProtected, "a")
	b := r.runPipeline(printsToken, fsm.Passed)
	s.wantSubject(t, spelledTokens(t, s.c, job(t, b, "build").ID, 1)[0], "cloud", "repo:"+r.path+":ref:refs/heads/main")
}

// recordGit returns a PATH in which git appends its arguments to a ledger.
func recordGit(t *testing.T) (path string, commands ledger) {
	git, err := exec.LookPath("git")
	must(t, err)
	dir, commands := t.TempDir(), newLedger(t)
	script := commands.file("#!/bin/sh\necho \"$*\" >> LEDGER\nexec " + git + " \"$@\"\n")
	must(t, os.WriteFile(filepath.Join(dir, "git"), []byte(script), 0o755))
	return "PATH=" + dir + ":" + os.Getenv("PATH"), commands
}

// testPrivateRepository checks that a worker gets the repository's credentials only for submodules and LFS files.
func (s workerSuite) testPrivateRepository(t *testing.T) {
	needs.Packages(t, "git-lfs")
	store := make(lfsServer)
	f := newForgeWithMiddleware(t, func(git http.Handler) http.Handler { return requirePassword("hunter2", store.middleware(git)) })
	library, r := f.repository(t, "private/library"), f.repository(t, "private/api")
	head, err := library.Commit("first", map[string]string{"sum.c": "int sum;\n"})
	must(t, err)
	commitLFSAndSubmodule(t, r, store, head)
	cloneURL := f.url + "/private/api.git"
	_, err = s.c.AddRepo(t.Context(), api.NewRepo{Name: r.Name, CloneURL: cloneURL})
	must(t, err)
	must(t, s.c.SetSetting(t.Context(), r.Name, "clone-credentials", "narwhal:hunter2"))
	must(t, s.c.SetSetting(t.Context(), r.Name, "protected-refs", "release"))
	w := newWorker(t, s.tc, s.node.API, repoToken(t, s.tc, r).Secret)
	path, commands := recordGit(t)
	w.Env = []string{path}
	must(t, w.Start(deadline(t, waitTimeout)))

	run := func(clone string, wantCredentials bool, lines ...string) {
		t.Helper()
		wait, release := newLatch(t)
		sha := commit(t, r, smallJob+"clone: "+clone+"\nsteps: [{command: 'head -n 1 large.bin; ls library; echo ready; "+wait+"'}]\n")
		b, err := s.c.CreateBuild(t.Context(), api.NewBuild{Repo: r.Name, CloneURL: cloneURL, SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
		must(t, err)
		j := awaitRunning(t, s.c, b.ID, "build")
		awaitLog(t, s.c, j.ID, "ready\n")
		wantNotOnDisk(t, w.Dir, "hunter2")
		// The worker's ledger has all that it has received for the job. This is the key of fsm.CloneAccess.Credentials in CBOR.
		if stored := exec.Command("grep", "-rqF", "\x6bcredentials", w.Dir).Run() == nil; stored != wantCredentials {
			t.Errorf("with clone: %s, the worker has credentials: %t", clone, stored)
		}
		release()
		wantStatus(t, awaitEnd(t, s.c, b.ID), fsm.Passed)
		wantLogLines(t, s.c, j.ID, lines...)
	}
	run("{}", false, "version https://git-lfs.github.com/spec/v1")
	if all := strings.Join(commands.lines(t), "\n"); !strings.Contains(all, "fd::3") {
		t.Errorf("the worker did not fetch through a node:\n%s", all)
	}
	run("{lfs: true, submodules: true}", true, "a large file", "sum.c")
}
