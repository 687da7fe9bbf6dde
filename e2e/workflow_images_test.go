package e2e

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// imageSuite is a workflowSuite whose nodes allow the builder and the engine, with a registry.
type imageSuite struct {
	*workflowSuite
	engine   engine
	registry *registrytest.Distribution
}

// TestDockerInWorkflows builds images, runs Docker actions and uses the engine, each with the least grant.
func TestDockerInWorkflows(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah", "node")
	options := workflowOptions(2)
	options.Args = append(options.Args, "--warm", "0", "--allow", "image-build", "--allow", "docker", "--builder-image", builderImage)
	s := &imageSuite{registry: registrytest.NewDistribution(t)}
	tc, e := dockerCluster(t, options)
	s.workflowSuite, s.engine = newWorkflowSuite(t, tc), e
	must(t, s.c.SetSetting(t.Context(), "", "ca-bundle", s.registry.CA))

	t.Run("push", func(t *testing.T) { s.testPush(t, s.addBuildingRepo(t)) })
	t.Run("stored login", func(t *testing.T) { s.testStoredLogin(t, s.addBuildingRepo(t)) })
	t.Run("localhost", func(t *testing.T) { s.testLocalRegistry(t, s.addBuildingRepo(t)) })
	t.Run("engine", func(t *testing.T) { s.testEngine(t, s.addRepo(t)) })
	t.Run("narwhal.yml", func(t *testing.T) { s.testPipeline(t, s.addBuildingRepo(t)) })
	t.Run("users", func(t *testing.T) { s.testUsers(t, s.addRepo(t)) })
	t.Run("actions", func(t *testing.T) { s.testDockerActions(t, s.addBuildingRepo(t)) })
}

// addBuildingRepo adds a repository that may build images, and pull from the registry.
func (s *imageSuite) addBuildingRepo(t *testing.T) workflowRepo {
	r := s.addRepo(t)
	r.set("capabilities", "image-build")
	login := api.Credentials{Username: registrytest.User, Password: registrytest.Password}
	must(t, s.c.SetRegistry(t.Context(), r.path, s.registry.Secure, login))
	r.commit("Dockerfile", "FROM "+s.registry.Secure+"/base:1\nCOPY README /\n"+
		"RUN --mount=type=secret,id=key echo compiling with $(cat /run/secrets/key | wc -l) lines\n")
	return r
}

// requireSecret makes the image's build fail unless its secret has a value, in the format of printf. The log cannot show
// that, because buildah does not wait for the last output of an instruction.
func (s *imageSuite) requireSecret(r workflowRepo, value string) {
	r.commit("Dockerfile", "FROM "+s.registry.Secure+"/base:1\nCOPY README /\n"+
		"RUN --mount=type=secret,id=key echo compiling with a key && printf '"+value+"' | cmp - /run/secrets/key\n")
}

func wantDenied(t *testing.T, b api.Build, text string) {
	t.Helper()
	if j := job(t, b, "ci/test"); j.Cause != fsm.CauseDenied || !strings.Contains(j.Reason, text) {
		t.Errorf("want the job to be denied with %q: %s", text, summarize(b))
	}
}

func (s *imageSuite) testPush(t *testing.T, r workflowRepo) {
	s.requireSecret(r, `first line\nsecond line\n`)
	must(t, s.c.SetSecret(t.Context(), r.path, "PASSWORD", registrytest.Password))
	name := s.registry.Secure + "/acme/api"
	login := `
- uses: docker/login-action@v3
  with: {registry: "` + s.registry.Secure + `", username: ` + registrytest.User + `, password: "${{ secrets.PASSWORD }}"}`
	helper := `
- run: |
    mkdir -p ~/.docker "$RUNNER_TEMP/bin" && cd "$RUNNER_TEMP/bin" && pwd >> "$GITHUB_PATH"
    echo '{"credHelpers": {"` + s.registry.Secure + `": "file"}}' > ~/.docker/config.json
    echo '{"Username": "` + registrytest.User + `", "Secret": "${{ secrets.PASSWORD }}"}' > login
    printf '#!/bin/sh\ncat %s/login' "$PWD" > docker-credential-file && chmod +x docker-credential-file`
	steps := `
- uses: docker/setup-qemu-action@v3
- uses: docker/setup-buildx-action@v3
- {id: meta, run: 'printf "tags<<E\n%s:main\n%s:$GITHUB_SHA\nE\n" ` + name + ` ` + name + ` >>$GITHUB_OUTPUT'}
- id: build
  uses: docker/build-push-action@v6
  with:
    push: true
    tags: ${{ steps.meta.outputs.tags }}
    labels: revision=${{ github.sha }}
    annotations: manifest:title=API
    secrets: "\"key=first line\nsecond line\n\""
    cache-from: type=gha
    cache-to: type=gha,mode=max
- run: echo digest ${{ steps.build.outputs.digest }}`
	b := r.run(oneJob(on(s.tc.Nodes[0]), login+steps), fsm.Passed)
	found, err := s.registry.Get(t, "acme/api:"+b.SHA)
	must(t, err)
	r.wantLines(b, "ci/test", "digest "+found.Digest.String())
	image, err := found.Image()
	must(t, err)
	config, err := image.ConfigFile()
	must(t, err)
	if config.Config.Labels["revision"] != b.SHA || !strings.Contains(string(found.Manifest), `"title":"API"`) {
		t.Errorf("got the labels %v and the manifest %s", config.Config.Labels, found.Manifest)
	}
	s.engine.awaitNoContainers(t, job(t, b, "ci/test").ID)

	b = r.run(oneJob(on(s.tc.Nodes[1]), helper+steps), fsm.Passed)
	if log := logText(t, s.c, job(t, b, "ci/test").ID); strings.Contains(log, "\ncompiling with") {
		t.Errorf("another node did not reuse the layers:\n%s", log)
	}

	r.set("build-forks", "true")
	outsider := s.CreateUser(t, "outsider")
	s.Grant(t, r.path, outsider, "read")
	fork := s.Fork(t, r.path, outsider)
	sha := r.commitWorkflow("ci.yml", strings.Replace(oneJob("ubuntu-latest", "\n- uses: docker/build-push-action@v6"), "push", "pull_request", 1))
	s.Push(t, fork, outsider, r.local.Dir, "HEAD:refs/heads/main")
	s.CreatePullRequest(t, r.path, outsider, fork, "main")
	wantDenied(t, r.finish(r.awaitCreated(fsm.EventPullRequest, sha), fsm.Errored), "forks")
}

func (s *imageSuite) testStoredLogin(t *testing.T, r workflowRepo) {
	b := r.run(oneJob("ubuntu-latest", `
- {uses: docker/build-push-action@v6, with: {push: true, tags: "`+s.registry.Secure+`/acme/stored"}}`), fsm.Failed)
	if _, err := s.registry.Get(t, "acme/stored:latest"); err == nil || !strings.Contains(job(t, b, "ci/test").Reason, "docker/login-action") {
		t.Errorf("the job has pushed, or gives no way out: %s", summarize(b))
	}
}

// testLocalRegistry pushes to a service on localhost by digest, and builds on that image.
func (s *imageSuite) testLocalRegistry(t *testing.T, r workflowRepo) {
	needs.Packages(t, "registry")
	needs.Docker(t, "debian")
	image := s.engine.deriveImage(t, debianImage, map[string]string{
		"usr/local/bin/docker-registry": readProgram(t, "docker-registry"),
		"registry.yml":                  "{version: 0.1, storage: {inmemory: {}}, http: {addr: ':5000'}}",
	}, `CMD ["docker-registry", "serve", "/registry.yml"]`)
	b := r.run(`
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    services:
      registry: {image: `+image+`, ports: ['5000:5000'], options: "--health-cmd 'bash -c \": </dev/tcp/127.0.0.1/5000\"' --health-interval 1s --health-retries 100"}
    steps:
      - uses: actions/checkout@v4
      - {uses: docker/setup-buildx-action@v3, with: {driver-opts: network=host}}
      - run: echo changed >README
      - id: first
        uses: docker/build-push-action@v6
        with: {context: ., outputs: "type=image,name=localhost:5000/first,push-by-digest=true,push=true"}
      - run: printf 'FROM localhost:5000/first@${{ steps.first.outputs.digest }}\nRUN cat /README\n' >$RUNNER_TEMP/Dockerfile
      - {uses: docker/build-push-action@v6, with: {context: '${{ runner.temp }}', no-cache: true}}
      - run: wget -q -O- http://127.0.0.1:5000/v2/first/manifests/latest || echo no tag
`, fsm.Passed)
	r.wantLines(b, "ci/test", "changed", "no tag")
}

func (s *imageSuite) testEngine(t *testing.T, r workflowRepo) {
	needs.Docker(t, "debian")
	image := s.engine.deriveImage(t, debianImage, map[string]string{
		"usr/local/bin/docker": readProgram(t, "docker"), "usr/local/bin/wget": readProgram(t, "/bin/busybox"),
	}, "")
	r.set("runs-on", "ubuntu-* image="+image+" cpu=1 memory=256Mi")
	publish(t, s.actions.repository(t, "docker/setup-buildx-action"), scriptAction("echo the real action"))
	name := fmt.Sprintf("narwhal-e2e-%s", s.engine.cluster)
	steps := `
- uses: docker/setup-buildx-action@v1
- run: |
    mkdir site; echo served >site/index.html
    for address in 80 127.0.0.1::80; do
      id=$(docker run -d --label ` + name + ` -p $address -v "$PWD/site:/site" ` + busyboxImage + ` httpd -f -h /site)
      until docker exec $id wget -q -O/dev/null http://127.0.0.1/; do sleep 0.1; done
      for port in $(docker port $id 80 | sed 's/.*://'); do page=$(wget -q -O- http://127.0.0.1:$port/); done
      echo "$address: $page"
    done
    docker rm -f $id
    wget -q -O- http://127.0.0.1:$port/ 2>&1 | grep -o 'Connection refused'`
	wantDenied(t, r.run(oneJob("ubuntu-latest", steps), fsm.Errored), "narwhal config set capabilities engine")

	r.set("capabilities", "docker")
	b := r.run(oneJob("ubuntu-latest", steps+"\n"), fsm.Passed)
	r.wantLines(b, "ci/test", "the real action", "80: served", "127.0.0.1::80: served", "Connection refused")
	await(t, "the job's containers to be removed", func(ctx context.Context) (bool, error) {
		left, err := s.engine.api.ContainerList(ctx, client.ContainerListOptions{
			All: true, Filters: make(client.Filters).Add("label", name),
		})
		return len(left.Items) == 0, err
	})
}

// testPipeline uses the same actions, and the ports of a service, in narwhal.yml. A generated job gets no builder unless
// its generator allows that.
func (s *imageSuite) testPipeline(t *testing.T, r workflowRepo) {
	s.requireSecret(r, "one")
	r.set("workflows", "false")
	r.commit("tool/Dockerfile", "FROM "+s.registry.Secure+"/base:1\nENTRYPOINT [\"cat\", \"made\"]\n")
	r.commit("client/Dockerfile", "FROM "+s.registry.Secure+"/base:1\nRUN wget -q -O/page http://web/\n"+
		"CMD echo by name $(cat /page) $(wget -q -O- http://web/)\n")
	image := s.engine.deriveImage(t, busyboxImage, nil, "ENV PATH=/own:/bin")
	missing := s.registry.Local + "/missing:1"
	b := r.runPipeline(`
image: `+busyboxImage+`
jobs:
  test:
    steps:
      - {uses: "docker://`+image+`", with: {args: 'sh -c "echo path $PATH >made"'}}
      - {id: pull, uses: "docker://`+missing+`", allow_failure: true}
      - run: echo pull ${{ steps.pull.outcome }}
      - uses: ./tool
      - {id: build, uses: docker/build-push-action@v6, with: {secrets: key=one}}
      - run: echo "${{ startsWith(steps.build.outputs.digest, 'sha256:') }}"
  ports:
    services:
      - name: web
        image: `+busyboxImage+`
        command: mkdir /site; echo served >/site/index.html; httpd -p 81 -h /site; httpd -f -p 80 -h /site
        ports: ["8080:80", 81]
        ready: {port: 80}
    steps:
      - command: echo "fixed $(wget -q -O- http://127.0.0.1:8080/)"
      - command: echo "free $(wget -q -O- http://127.0.0.1:$PORT/)"
        env: {PORT: "${{ job.services.web.ports[81] }}"}
      - uses: ./client
  generate:
    generate: {file: jobs.yml}
    steps: [{command: "echo 'jobs: {tool: {image: `+busyboxImage+`, steps: [{uses: ./tool}]}}' >jobs.yml"}]
`, fsm.Errored)
	r.wantLines(b, "test", "pull failure", "path /own:/bin", "true")
	r.wantLines(b, "ports", "fixed served", "free served", "by name served served")
	wantJobs(t, b, map[string]fsm.Status{
		"test": fsm.Passed, "ports": fsm.Passed, "generate": fsm.Passed, "generate/tool": fsm.Errored,
	})
	if j := job(t, b, "generate/tool"); j.Cause != fsm.CauseDenied || !strings.Contains(j.Reason, "generate.allow") {
		t.Errorf("the generated job is not denied: %s", summarize(b))
	}
}

// testUsers passes the workspace from the job's user to that of an action, and back.
func (s *imageSuite) testUsers(t *testing.T, r workflowRepo) {
	r.run(`
on: push
jobs:
  test:
    runs-on: ubuntu-latest
    container: {image: `+busyboxImage+`, options: --user 1234}
    steps:
      - {uses: "docker://`+s.engine.deriveImage(t, busyboxImage, nil, "USER 65534")+`", with: {args: mkdir /github/workspace/a}}
      - {uses: "docker://`+busyboxImage+`", with: {args: mkdir b}}
      - run: touch a/file b/file
`, fsm.Passed)
}

// testDockerActions restarts the node while a Docker action runs, and before another one is built.
func (s *imageSuite) testDockerActions(t *testing.T, r workflowRepo) {
	publish(t, s.actions.repository(t, "acme/built"), map[string]string{
		"Dockerfile": "FROM " + s.registry.Secure + "/base:1\nENV KIND=built\nCOPY *.sh /\nENTRYPOINT [\"sh\", \"/main.sh\"]\n",
		"main.sh":    `echo "$KIND: $1, $INPUT_WHO, $OWN, $(cat /github/workspace/made)"; echo out=2 >>$GITHUB_OUTPUT`,
		"action.yml": "inputs: {who: {default: you}}\nruns: {using: docker, image: Dockerfile, args: ['for ${{ inputs.who }}'], env: {OWN: own}}",
	})
	publish(t, s.actions.repository(t, "acme/pulled"), map[string]string{"action.yml": `
runs:
  using: docker
  image: docker://` + busyboxImage + `
  entrypoint: sh
  pre-entrypoint: echo
  post-entrypoint: sh
  args: [-c, 'echo "pulled: ${STATE_seen:-main} $(cat /mark)"; echo seen=post >>$GITHUB_STATE']`})
	id := r.start(oneJob(on(s.tc.Nodes[1]), `
- id: first
  uses: docker://`+busyboxImage+`
  with:
    entrypoint: sh
    args: >-
      -c "echo waiting; until [ -e $RUNNER_TEMP/first ]; do sleep 0.1; done; echo by image >made; echo left over >/mark;
      echo ::add-mask::$INPUT_WORD; echo $INPUT_WORD out; echo out=1 >>$GITHUB_OUTPUT"
    word: hidden
- {id: second, uses: acme/built@v1}
- uses: acme/pulled@v1
- run: echo outputs ${{ steps.first.outputs.out }} ${{ steps.second.outputs.out }}
- {uses: 'docker://`+busyboxImage+`', with: {args: 'false'}, id: last, continue-on-error: true}
- {uses: 'docker://`+busyboxImage+`', with: {entrypoint: missing}, continue-on-error: true}
- run: echo ${{ steps.last.outcome }}`))
	j := awaitRunning(t, s.c, id, "ci/test")
	awaitLog(t, s.c, j.ID, "\nwaiting\n")
	s.restartDuring(t, j, "*** out")

	b := r.finish(id, fsm.Passed)
	r.wantLines(b, "ci/test", "*** out", "built: for you, you, own, by image", "pulled: main ", "outputs 1 2", "failure", "pulled: post ")
	if len(job(t, b, "ci/test").Attempts) != 1 {
		t.Errorf("want one attempt: %s", summarize(b))
	}
	s.engine.awaitNoContainers(t, j.ID)
}
