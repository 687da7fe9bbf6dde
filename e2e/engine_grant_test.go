package e2e

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// The images of `scripts/images.sh engine`.
const (
	privateEngineImage = "narwhal/engine:test"
	dockerClientImage  = "narwhal/docker:test"
)

// startScript gives the job's engine the image bb, and starts a container of it. As a file of the repository, it is not
// visible to the plan.
const startScript = `set -e
root=$(mktemp -d); mkdir $root/bin; chmod 755 $root; cp /bin/busybox $root/bin/
tar -C $root -c . | docker import - bb >/dev/null
docker run -d --name server bb busybox sleep 600 >/dev/null
echo "started $(docker ps --format '{{.Names}}')"
`

var allowEngine = []string{"--allow", "engine", "--engine-image", privateEngineImage, "--pull", "never"}

// engineSuite is an imageSuite whose node allows private engines. "worker" is a label for runs-on.
type engineSuite struct{ imageSuite }

// TestEngineGrant follows the capability engine from its grant to the real engine, on a node and on workers.
func TestEngineGrant(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "engine", "buildah", "node")
	registry := registrytest.NewDistribution(t)

	options := workflowOptions(1)
	options.Args = append(options.Args, allowEngine...)
	options.Args = append(options.Args, "--allow", "image-build", "--builder-image", builderImage,
		"--registry-mirror", registry.Secure+"="+registry.Secure)
	tc, e := dockerCluster(t, options)

	s := engineSuite{imageSuite{workflowSuite: newWorkflowSuite(t, tc), engine: e, registry: registry}}
	must(t, s.c.SetSetting(t.Context(), "", "ca-bundle", registry.CA))
	must(t, s.c.SetSetting(t.Context(), "", "runs-on",
		"ubuntu-* image="+dockerClientImage+" cpu=1 memory=1Gi; worker label.worker=a"))

	for name, scenario := range map[string]func(*testing.T, workflowRepo){
		"services": s.testServices, "actions": s.testActions, "socket volumes": s.testSocketVolumes,
		"restart": s.testRestart, "worker": s.testWorker, "fork": s.testFork,
	} {
		t.Run(name, func(t *testing.T) {
			r := s.addBuildingRepo(t)
			r.set("capabilities", "engine")
			r.commit("start.sh", startScript)
			scenario(t, r)
		})
	}
}

func (s engineSuite) testServices(t *testing.T, r workflowRepo) {
	b := r.run(jobWithWebService+`
      - uses: actions/checkout@v4
      - run: sh start.sh
      - run: |
          get() { echo "$1: $(docker run --rm $2 bb busybox wget -q -O- http://$3/group | head -n 1)"; }
          get name "" web
          get "job's network" "--network ${{ job.container.network }} --network-alias client" web
          get "host's network" "--network host" localhost:8080
          get gateway "--add-host host:host-gateway" host:8080
          echo "step: $(busybox wget -q -O- http://localhost:8080/group | head -n 1)"
      - run: docker exec ${{ job.services.web.id }} echo in the service
`, fsm.Passed)

	const page = ": root:x:0:"
	r.wantLines(b, "ci/test", "started server", "name"+page, "job's network"+page, "host's network"+page, "gateway"+page, "step"+page,
		"in the service")
	s.engine.awaitNoContainers(t, job(t, b, "ci/test").ID)
}

// testActions looks for the job's container from each kind of Docker action.
func (s engineSuite) testActions(t *testing.T, r workflowRepo) {
	r.set("capabilities", "engine,image-build")
	r.commit("pulled/action.yml", "runs: {using: docker, image: 'docker://"+dockerClientImage+"', "+
		"args: [sh, -c, 'echo pulled $(docker exec server busybox echo reaches it)']}")
	r.commit("built/action.yml", "runs: {using: docker, image: Dockerfile}")
	r.commit("built/Dockerfile", "FROM "+s.registry.Secure+"/base:1\n"+
		"CMD echo built $(client/ld-* --library-path client client/docker exec server busybox echo reaches it)\n")
	r.commit("copy.sh", `mkdir client; cp /usr/bin/docker $(ldd /usr/bin/docker | grep -o '/[^ ]*') client/`)

	b := r.run(oneJob("ubuntu-latest", `
- uses: actions/checkout@v4
- run: sh start.sh; sh copy.sh
- {uses: 'docker://`+dockerClientImage+`', with: {args: docker exec server busybox echo image reaches it}}
- uses: ./pulled
- uses: ./built`), fsm.Passed)
	r.wantLines(b, "ci/test", "image reaches it", "pulled reaches it", "built reaches it")
}

func (s engineSuite) testSocketVolumes(t *testing.T, r workflowRepo) {
	const withSocket = "{image: " + dockerClientImage + ", volumes: ['/var/run/docker.sock:/var/run/docker.sock']}"
	b := r.run(`
on: push
jobs:
  container:
    runs-on: ubuntu-latest
    container: `+withSocket+`
    steps: [{uses: actions/checkout@v4}, {run: sh start.sh}]
  test:
    runs-on: ubuntu-latest
    services: {tool: `+withSocket+`}
    steps: [{run: "true"}]
`, fsm.Errored)

	wantJobs(t, b, map[string]fsm.Status{"ci/container": fsm.Passed, "ci/test": fsm.Errored})
	r.wantLines(b, "ci/container", "started server")
	wantDenied(t, b, "remove /var/run/docker.sock from the service's volumes")
}

// testRestart uses a container while the node is down, and after it has returned.
func (s engineSuite) testRestart(t *testing.T, r workflowRepo) {
	id := r.start(oneJob("ubuntu-latest", `
- uses: actions/checkout@v4
- run: sh start.sh
- run: until [ -e $RUNNER_TEMP/first ]; do sleep 0.1; done; docker exec server busybox echo while down
- run: until [ -e $RUNNER_TEMP/second ]; do sleep 0.1; done; docker exec server busybox echo afterwards`))
	j := awaitRunning(t, s.c, id, "ci/test")
	awaitLog(t, s.c, j.ID, "\nstarted server\n")
	release := s.restartDuring(t, j, "while down")
	release()

	b := r.finish(id, fsm.Passed)
	r.wantLines(b, "ci/test", "started server", "while down", "afterwards")
	if len(job(t, b, "ci/test").Attempts) != 1 {
		t.Errorf("want one attempt: %s", summarize(b))
	}
	s.engine.awaitNoContainers(t, j.ID)
}

// engineToken returns a worker token that allows the capability engine.
func (s engineSuite) engineToken(r workflowRepo, trust fsm.TrustLevel, ephemeral bool) string {
	return workerToken(r.t, s.tc, api.NewWorkerToken{
		Repos: []string{r.path}, Trust: []fsm.TrustLevel{trust}, Labels: map[string]string{"worker": "a"},
		Allow: []string{"engine"}, Ephemeral: ephemeral,
	}).Secret
}

// testWorker runs a workflow on a worker, and narwhal.yml on both kinds of host.
func (s engineSuite) testWorker(t *testing.T, r workflowRepo) {
	w := startWorker(t, s.tc, s.engineToken(r, fsm.TrustProtected, false), allowEngine...)
	b := r.run(oneJob("[ubuntu-latest, worker]", "\n- uses: actions/checkout@v4\n- run: sh start.sh"), fsm.Passed)
	wantAttemptsOn(t, b, "ci/test", w)
	r.wantLines(b, "ci/test", "started server")

	r.set("workflows", "false")
	b = r.runPipeline(`
image: `+dockerClientImage+`
resources: {cpu: 1, memory: 1Gi}
jobs:
  worker: {labels: {worker: a}, steps: [{command: sh start.sh}]}
  node: {labels: {node: `+s.tc.Nodes[0].Name+`}, steps: [{command: sh start.sh}]}
`, fsm.Passed)
	wantAttemptsOn(t, b, "worker", w)
	r.wantLines(b, "worker", "started server")
	r.wantLines(b, "node", "started server")
}

// testFork builds a pull request on the node, on a permanent worker, and when an ephemeral worker exists.
func (s engineSuite) testFork(t *testing.T, r workflowRepo) {
	r.set("build-forks", "true")
	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)

	push := func(labels, script string) string {
		text := oneJob(labels, "\n- uses: actions/checkout@v4\n- run: "+script)
		sha := r.commitWorkflow("ci.yml", strings.Replace(text, "push", "pull_request", 1))
		s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/main")
		return sha
	}
	wantNoEngine := func(sha string) {
		b := r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Passed)
		if log := logText(t, s.c, job(t, b, "ci/test").ID); !strings.Contains(log, "only on an ephemeral worker") {
			t.Errorf("the log does not say why the job has no engine:\n%s", log)
		}
	}

	const noSocket = "test ! -e /var/run/docker.sock"
	sha := push("ubuntu-latest", noSocket)
	s.CreatePullRequest(t, r.path, outsider, fork, "main")
	wantNoEngine(sha)

	startWorker(t, s.tc, s.engineToken(r, fsm.TrustFork, false), allowEngine...)
	wantNoEngine(push("[ubuntu-latest, worker]", noSocket))

	w := startWorker(t, s.tc, s.engineToken(r, fsm.TrustFork, true), allowEngine...)
	awaitRegistered(t, s.tc, w, true)
	b := r.finish(r.awaitCreated(fsm.EventPullRequest, push("ubuntu-latest", "sh start.sh")), fsm.Passed)
	wantAttemptsOn(t, b, "ci/test", w)
	r.wantLines(b, "ci/test", "started server")
	must(t, w.WaitExit(deadline(t, waitTimeout)))
}
