package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestWorkflowsInDocker runs workflows in busybox on three nodes.
func TestWorkflowsInDocker(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "node")
	tc, e := dockerCluster(t, workflowOptions(3))
	if _, err := e.api.ImageInspect(t.Context(), nodeJSImage); err != nil {
		t.Fatalf("%v; run scripts/images.sh node", err)
	}
	s := newWorkflowSuite(t, tc)
	t.Run("while all nodes run", func(t *testing.T) {
		s.runParallel(t, map[string]workflowScenario{
			"container":  (*workflowSuite).testContainer,
			"other user": (*workflowSuite).testContainerUser,
			"runner":     (*workflowSuite).testRunnerUser,
			"cache":      (*workflowSuite).testCacheAcrossNodes,
			"fork cache": (*workflowSuite).testForkCache,
			"tool cache": (*workflowSuite).testToolCache,
			"artifacts":  (*workflowSuite).testNativeArtifacts,
		})
	})
	t.Run("kill in a composite action", func(t *testing.T) { s.testKillInCompositeAction(t, s.addRepo(t)) })
	t.Run("late mask", func(t *testing.T) { s.testLateMask(t, s.addRepo(t)) })
	t.Run("end while narwhal is down", func(t *testing.T) { s.testEndWhileDown(t, s.addRepo(t)) })
	t.Run("artifact of a lost node", func(t *testing.T) { s.testArtifactOfLostNode(t, s.addRepo(t)) })
}

// jobWithWebService is a workflow without its steps. The service web serves its /etc on port 80.
const jobWithWebService = `
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    services:
      web:
        image: ` + busyboxImage + `
        command: httpd -f -p 80 -h /etc
        ports: [80, '8080:80']
        options: --health-cmd "wget -q -O- http://127.0.0.1/group" --health-interval 1s --health-retries 100
    steps:`

// testContainer uses what GitHub's machines have and busybox lacks: node, sudo, and a service on localhost.
func (s *workflowSuite) testContainer(_ *testing.T, r workflowRepo) {
	b := r.run(jobWithWebService+`
      - uses: actions/checkout@v4
      - uses: acme/actions/echo@v1
      - run: |
          cat README
          command -v node || echo no node in PATH
          echo "sudo: $(sudo id -un) $(sudo -u nobody id -un)"
          echo "chosen port: $(wget -q -O- http://localhost:${{ job.services.web.ports[80] }}/group | head -n 1)"
          echo "fixed port: $(wget -q -O- http://127.0.0.1:8080/group | head -n 1)"
`, fsm.Passed)
	r.wantLines(b, "ci/test", "main: hello", "read me", "no node in PATH", "sudo: root nobody", "chosen port: root:x:0:",
		"fixed port: root:x:0:", "post: hello")
}

// testContainerUser checks that a user other than root can use all of the job's directories.
func (s *workflowSuite) testContainerUser(_ *testing.T, r workflowRepo) {
	b := r.run(`
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    container: {image: `+busyboxImage+`, options: --user 1001, env: {COLOR: red}}
    steps:
      - uses: actions/checkout@v4
      - {uses: acme/actions/setup-tool@v1, with: {version: 1.2.3}}
      - {uses: acme/actions/cache@v1, with: {file: README, key: deps-1, restore-key: deps-}}
      - run: tool >README; touch ~/file $RUNNER_TEMP/file; echo $(id -u) $COLOR
      - {uses: acme/actions/artifact@v1, with: {upload: README}}
`, fsm.Passed)
	r.wantLines(b, "ci/test", "1001 red", "saved: deps-1")
}

// testRunnerUser checks that actions work with user=runner, also with the files that sudo has created.
func (s *workflowSuite) testRunnerUser(_ *testing.T, r workflowRepo) {
	r.set("runs-on", "ubuntu-* user=runner cpu=1 memory=256Mi image="+busyboxImage)
	b := r.run(`
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
      - {uses: acme/actions/setup-tool@v1, with: {version: 1.2.3}}
      - {uses: acme/actions/cache@v1, with: {file: README, key: deps-1, restore-key: deps-}}
      - run: tool >README; echo "WHO=$(sudo id -un)" | sudo tee -a $GITHUB_ENV report; sudo -b setsid sleep 600 >/dev/null 2>&1
      - run: echo $(id -un) $WHO $(stat -c %U README report)
      - {uses: acme/actions/artifact@v1, with: {upload: report}}
`, fsm.Passed)
	r.wantLines(b, "ci/test", "runner root runner root", "saved: deps-1")
}

// cacheSteps returns steps that print the cached file, and then cache a text under the key deps-VERSION.
func cacheSteps(version, text string) string {
	return fmt.Sprintf(`
- {uses: acme/actions/cache@v1, with: {file: deps, key: deps-%s, restore-key: deps-}}
- run: cat deps || true; echo %s >deps`, version, text)
}

func (s *workflowSuite) testCacheAcrossNodes(_ *testing.T, r workflowRepo) {
	run := func(node int, version, text string, lines ...string) {
		r.wantLines(r.run(oneJob(on(s.tc.Nodes[node]), cacheSteps(version, text)), fsm.Passed), "ci/test", lines...)
	}
	run(0, "1", "first", "miss", "saved: deps-1")
	run(1, "1", "second", "hit: deps-1", "first")
	run(2, "2", "third", "hit: deps-1", "first", "saved: deps-2")
}

// testForkCache lets a fork save the key that main uses next.
func (s *workflowSuite) testForkCache(t *testing.T, r workflowRepo) {
	r.run(oneJob("ubuntu-latest", cacheSteps("1", "by main")), fsm.Passed)
	r.set("build-forks", "true")
	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	pushToFork := func() string {
		sha := r.commitWorkflow("ci.yml", strings.Replace(oneJob("ubuntu-latest", cacheSteps("2", "by fork")), "push", "pull_request", 1))
		s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/main")
		return sha
	}
	wantForkLines := func(sha string, lines ...string) {
		r.wantLines(r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed), "ci/test", lines...)
	}
	sha := pushToFork()
	s.CreatePullRequest(t, r.path, outsider, fork, "main")
	wantForkLines(sha, "hit: deps-1", "by main", "saved: deps-2")
	wantForkLines(pushToFork(), "hit: deps-2", "by fork")

	b := r.run(oneJob("ubuntu-latest", cacheSteps("2", "by main")), fsm.Passed)
	r.wantLines(b, "ci/test", "hit: deps-1", "by main", "saved: deps-2")
}

func (s *workflowSuite) testToolCache(_ *testing.T, r workflowRepo) {
	first := s.tc.Nodes[0]
	for _, n := range s.tc.Nodes[:2] {
		b := r.run(oneJob(on(n), "\n- {uses: acme/actions/setup-tool@v1, with: {version: 1.2.3}}\n- run: tool"), fsm.Passed)
		r.wantLines(b, "ci/test", "tool 1.2.3, installed on "+first.Name)
	}
}

// restartDuring kills the node of a job, creates the file "first" in RUNNER_TEMP, and starts the node again once the
// job has printed a text. It returns a function that creates the file "second".
func (s *workflowSuite) restartDuring(t *testing.T, j api.Job, text string) (release func()) {
	t.Helper()
	n := nodeByID(t, s.tc, j.Node)

	// The host does not see the workspace of a job with views.
	container := dockerCLI(t, "ps", "--quiet", "--filter", fmt.Sprintf("name=^narwhal-%s-%s-1-[0-9a-f]+-[0-9a-f]+$", n.ID, j.ID))
	touch := func(name string) { dockerCLI(t, "exec", container, "touch", "/narwhal/src/_temp/"+name) }

	must(t, n.Kill())
	defer s.restart(t, n) // also after a failure, because the next subtest needs the node
	touch("first")
	await(t, "the job to continue while narwhal is down", func(context.Context) (bool, error) {
		data, err := os.ReadFile(filepath.Join(workspace(n, j), "../log"))
		return strings.Contains(withoutCommands(string(data)), text), errors.Join(err, fmt.Errorf("its log:\n%s", data))
	})
	return func() { touch("second") }
}

var stageLine = regexp.MustCompile(`(?m)^(main|post|stage|total): .*`)

func (s *workflowSuite) testKillInCompositeAction(t *testing.T, r workflowRepo) {
	id := r.start(oneJob(on(s.tc.Nodes[1]), "\n- uses: acme/actions/stages@v1\n- run: 'echo stage: last'"))
	j := awaitRunning(t, s.c, id, "ci/test")
	awaitLog(t, s.c, j.ID, "line 3\n")
	s.restartDuring(t, j, "main: between")()

	b := r.finish(id, fsm.Passed)
	if len(job(t, b, "ci/test").Attempts) != 1 {
		t.Errorf("want one attempt: %s", summarize(b))
	}
	text := logText(t, s.c, j.ID)
	total := strings.Count(text, "\nline ")
	want := []string{
		"main: before", fmt.Sprint("total: ", total), "main: between", "stage: second", "main: after", "stage: last",
		"post: after", "post: between", "post: before",
	}
	if got := stageLine.FindAllString(text, -1); !slices.Equal(got, want) || !hasNumberedLines(text, total) {
		t.Errorf("got the lines %q, want %q and every numbered line once:\n%s", got, want, text)
	}
}

// testLateMask masks one value before a restart, and another while narwhal is down. Only the output has the values.
func (s *workflowSuite) testLateMask(t *testing.T, r workflowRepo) {
	const wait = `until [ -e "$RUNNER_TEMP/%s" ]; do sleep 0.1; done`
	id := r.start(oneJob(on(s.tc.Nodes[2]), fmt.Sprintf(`
- run: p=sword; echo "::add-mask::${p}fish-one"; echo "before ${p}fish-one"; `+wait+`
- run: p=sword; echo "::add-mask::${p}fish-two"; echo "down ${p}fish-one ${p}fish-two"; `+wait+`
- id: print
  run: |
    p=sword
    echo "after ${p}fish-one ${p}fish-two"
    echo "error ${p}fish-one" >&2
    echo "::warning title=${p}fish-one::${p}fish-two"
    echo "summary ${p}fish-one" >>$GITHUB_STEP_SUMMARY
    echo "value=${p}fish-two" >>$GITHUB_OUTPUT
- name: Print ${{ steps.print.outputs.value }}
  uses: acme/actions/echo@v1
  with: {text: '${{ steps.print.outputs.value }}'}`, "first", "second")))
	j := awaitRunning(t, s.c, id, "ci/test")
	awaitLog(t, s.c, j.ID, "before ***\n")
	release := s.restartDuring(t, j, "down *** ***")
	awaitLog(t, s.c, j.ID, "down *** ***\n")
	for _, n := range s.tc.Nodes {
		wantNotOnDisk(t, n.Dir, "swordfish") // the log and its copies are not compressed yet
	}
	release()

	b := r.finish(id, fsm.Passed)
	r.wantLines(b, "ci/test", "before ***", "down *** ***", "after *** ***", "main: ***", "post: ***")
	for _, n := range s.tc.Nodes {
		c := caughtUpClient(t, n, id)
		_, state, err := stateOf(t.Context(), n)
		must(t, err)
		view, err := c.Job(t.Context(), j.ID)
		must(t, err)
		data, err := json.Marshal(view)
		must(t, err)
		for place, text := range map[string][]byte{
			"job's log": []byte(rawLog(t, c, j.ID)), "job": data, "state": state, "own log": []byte(n.Log()),
		} {
			if bytes.Contains(text, []byte("swordfish")) {
				t.Errorf("%s has a masked value in its %s", n.Name, place)
			}
		}
	}
}

// testEndWhileDown checks that a cache, an artifact and an output are stored if their job ends while narwhal is down.
func (s *workflowSuite) testEndWhileDown(t *testing.T, r workflowRepo) {
	id := r.start(`
on: push
jobs:
  test:
    runs-on: ` + on(s.tc.Nodes[1]) + `
    outputs: {text: '${{ steps.echo.outputs.upper-case }}'}
    steps:
      - {id: echo, uses: acme/actions/echo@v1}
      - {uses: acme/actions/cache@v1, with: {file: deps, key: deps-1, restore-key: deps-}}
      - run: echo begun; until [ -e "$RUNNER_TEMP/first" ]; do sleep 0.1; done; echo cached >deps; echo uploaded >result.txt
      - {uses: acme/actions/artifact@v1, with: {upload: result.txt}}
  next:
    needs: test
    runs-on: ` + on(s.tc.Nodes[0]) + `
    steps:
      - {uses: acme/actions/cache@v1, with: {file: deps, key: deps-1, restore-key: deps-}}
      - {uses: acme/actions/artifact@v1, with: {download: result.txt}}
      - run: cat deps result.txt; echo ${{ needs.test.outputs.text }}
`)
	j := awaitRunning(t, s.c, id, "ci/test")
	awaitLog(t, s.c, j.ID, "begun\n")
	s.restartDuring(t, j, "post: hello")
	r.wantLines(r.finish(id, fsm.Passed), "ci/next", "cached", "uploaded", "HELLO")
}

// testArtifactOfLostNode kills the node that has planned the build and uploaded the artifact. The other nodes are
// drained until then.
func (s *workflowSuite) testArtifactOfLostNode(t *testing.T, r workflowRepo) {
	lost := s.tc.Nodes[2]
	var id fsm.BuildID
	withOnlyNode(t, s.tc, lost, func() {
		id = r.start(`
on: push
jobs:
  upload:
    runs-on: ` + on(lost) + `
    steps:
      - run: echo built on $RUNNER_NAME >result.txt
      - {uses: acme/actions/artifact@v1, with: {upload: result.txt}}
  download:
    needs: upload
    runs-on: ` + on(s.tc.Nodes[1]) + `
    steps:
      - {uses: acme/actions/artifact@v1, with: {download: result.txt}}
      - run: cat result.txt
`)
		awaitBuild(t, s.c, id, "the upload has passed", func(b api.Build) bool {
			j, _ := findJob(b, "ci/upload")
			return j.Status == fsm.Passed
		})
		must(t, lost.Kill())
	})
	r.wantLines(r.finish(id, fsm.Passed), "ci/download", "built on "+lost.Name)
	s.restart(t, lost) // it must remove its containers
}
