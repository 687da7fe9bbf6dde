package e2e

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// builderImage is built by `scripts/images.sh buildah`.
const builderImage = "narwhal/buildah:test"

const imageBuildJob = "image: " + busyboxImage + "\nresources: {cpu: 1, memory: 256Mi}\n"

// serverDockerfile returns the Dockerfile of an image that serves a greeting. It prints "compiling" unless it is cached.
func serverDockerfile(registry, greeting string) string {
	return "FROM " + registry + "/base:1\nRUN echo compil''ing; mkdir /www; echo " + greeting + " > /www/index.html\n" +
		`CMD ["httpd", "-f", "-h", "/www"]`
}

// useImageJob returns a job that uses the image of the job "image", both as its own and as a service. The engine pulls it
// from loopback, because it does not trust the registry's CA.
func useImageJob(registry *registrytest.Distribution) string {
	image := `"` + registry.Local + `/acme/api@${needs.image.outputs.digest}"`
	return `
  use:
    needs: [image]
    image: ` + image + `
    services: [{name: api, image: ` + image + `, ready: {port: 80}}]
    steps: [{command: 'echo "$(cat /www/index.html) and $(wget -qO- http://api)"'}]
`
}

// TestImageBuildOnCluster builds on one node, and then from the layer cache on another.
func TestImageBuildOnCluster(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah")
	registry, r := registrytest.NewDistribution(t), repository(t)
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 2, Args: []string{
		"--warm", "0", "--allow", "image-build", "--builder-image", builderImage,
	}})
	c, password := anyNode(t, tc), filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte(registrytest.Password), 0o600))
	for _, args := range [][]string{
		{"repo", "add", r.URL(), "--name", r.Name},
		{"config", "set", "capabilities", "image-build", "--repo", r.Name},
		{"config", "set", "ca-bundle", "--file", registry.CAFile},
		{"registry", "set", registry.Secure, "--username", registrytest.User, "--file", password, "--refs", "main"},
		{"registry", "set", registry.Local, "--username", registrytest.User, "--file", password},
	} {
		env := []string{"NARWHAL_ADDR=" + tc.Nodes[0].API, "NARWHAL_DATA_DIR=" + tc.Nodes[0].Dir}
		if _, stderr, code := cli(t, env, args...); code != 0 {
			t.Fatalf("narwhal %v: %s", args, stderr)
		}
	}
	build := func(node int, branch, greeting, push, moreJobs string) (b api.Build, compiled bool) {
		t.Helper()
		_, err := r.Git("checkout", "--quiet", "-B", branch)
		must(t, err)
		sha, err := r.Commit(greeting, map[string]string{
			"Dockerfile": serverDockerfile(registry.Secure, greeting),
			"narwhal.yml": imageBuildJob + "jobs:\n  image:\n    labels: {node: " + tc.Nodes[node].Name + "}\n" +
				`    steps: [{build: {tags: "` + registry.Secure + `/acme/api:${NARWHAL_BRANCH}", push: ` + push + "}}]" + moreJobs,
		})
		must(t, err)
		b, err = c.CreateBuild(deadline(t, waitTimeout),
			api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/" + branch}, client.NewKey())
		must(t, err)
		b = awaitEnd(t, c, b.ID)
		return b, b.Status == fsm.Passed && strings.Contains(logText(t, c, job(t, b, "image").ID), "compiling")
	}
	want := func(description string, b api.Build, ok bool) {
		t.Helper()
		if b.Status != fsm.Passed || !ok {
			t.Fatalf("%s: %s\n%s", description, summarize(b), rawLog(t, c, job(t, b, "image").ID))
		}
	}
	b, compiled := build(0, "main", "hello", "true", useImageJob(registry))
	want("the first build must run its instructions", b, compiled)
	wantLogLines(t, c, job(t, b, "use").ID, "hello and hello")
	b, compiled = build(1, "fix", "hello", "false", "")
	want("a branch on another node must use the cache of main", b, !compiled)
	b, compiled = build(1, "fix", "changed", "false", "")
	want("a changed instruction must run", b, compiled)
	b, _ = build(1, "fix", "changed", "true", "")
	if j := job(t, b, "image"); j.Cause != fsm.CauseDenied || !strings.Contains(j.Reason, "restricted to refs/heads/main") {
		t.Errorf("a branch may push: %s", summarize(b))
	}
	b, compiled = build(0, "main", "changed", "true", "")
	want("main must not use the cache of a branch", b, compiled)
}

// TestImageBuildInRun checks that `narwhal run` builds with the credentials of `docker login`, and keeps the layers.
func TestImageBuildInRun(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah")
	registry := registrytest.NewDistribution(t)
	co := newLocalCheckout(t, imageBuildJob+"jobs:\n  image:\n    steps: [{build: {tags: "+registry.Plain+"/acme/api, push: true}}]"+
		useImageJob(registry))
	auth := `": {"auth": "` + base64.StdEncoding.EncodeToString([]byte(registrytest.User+":"+registrytest.Password)) + `"}`
	must(t, os.MkdirAll(filepath.Join(co.home, ".docker"), 0o700))
	must(t, os.WriteFile(filepath.Join(co.home, ".docker", "config.json"),
		[]byte(`{"auths": {"`+registry.Plain+auth+`, "`+registry.Local+auth+`}}`), 0o600))
	must(t, os.WriteFile(filepath.Join(co.dir, "Dockerfile"), []byte(serverDockerfile(registry.Plain, "hello")), 0o644))
	run := func(wantCode int, want string, args ...string) string {
		t.Helper()
		next := co.run(t, append(args, "--builder-image", builderImage, "--insecure-registry", registry.Plain)...)
		out, code := next.wait(t)
		if out += next.stderr.String(); code != wantCode || !strings.Contains(out, want) {
			t.Fatalf("exit status %d, want %d and %q:\n%s", code, wantCode, want, out)
		}
		return out
	}
	run(1, "--allow image-build")
	first := run(0, "| hello and hello\n", "--allow", "image-build")
	second := run(0, "pushed "+registry.Plain, "image", "--allow", "image-build")
	if !strings.Contains(first, "compiling") || strings.Contains(second, "compiling") {
		t.Errorf("only the first run should run the instruction:\n%s\n%s", first, second)
	}
}
