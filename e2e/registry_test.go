package e2e

import (
	"encoding/base64"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// privateImageJob returns a pipeline whose image can be pulled only with a password.
func privateImageJob(r *registrytest.Server) string {
	return `image: ` + r.Host + `/acme/private:1
resources: {cpu: 250m, memory: 32Mi}
retry: {max: 0, when: [image_pull]}
steps: [{command: echo ran}]
`
}

// TestRegistry checks that a private image can be used after `narwhal registry set`, and neither before it nor after
// `narwhal registry rm`.
func TestRegistry(t *testing.T) {
	t.Parallel()
	r := registrytest.New(t, "hunter2")
	r.Release()
	tc, _ := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--warm", "0"}})
	n, c := tc.Nodes[0], anyNode(t, tc)
	narwhal := func(args ...string) {
		t.Helper()
		if _, stderr, code := cli(t, []string{"NARWHAL_ADDR=" + n.API, "NARWHAL_DATA_DIR=" + n.Dir}, args...); code != 0 {
			t.Fatalf("narwhal %v: %s", args, stderr)
		}
	}
	wantPullDenied := func() {
		t.Helper()
		b := buildFile(t, c, privateImageJob(r))
		if j := job(t, b, "build"); j.Status != fsm.Errored || j.Cause != fsm.CauseImagePull ||
			!strings.Contains(j.Reason, "narwhal registry set "+r.Host) {
			t.Errorf("without the password: %s", summarize(b))
		}
	}
	wantPullDenied()
	password := filepath.Join(t.TempDir(), "password")
	must(t, os.WriteFile(password, []byte("hunter2\n"), 0o600))
	narwhal("registry", "set", r.Host, "--username", "ci", "--file", password)
	b := buildFile(t, c, privateImageJob(r))
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, job(t, b, "build").ID, "ran")
	narwhal("registry", "rm", r.Host)
	wantPullDenied() // although the image is now on the host
	if strings.Contains(n.Log(), "hunter2") {
		t.Error("the node's log contains the password")
	}
}

// TestRunUsesDockerLogin checks that `narwhal run` pulls with the credentials from `docker login`, whether they are
// in the config file or in a credential helper.
func TestRunUsesDockerLogin(t *testing.T) {
	t.Parallel()
	r := registrytest.New(t, "hunter2")
	r.Release()
	co := newLocalCheckout(t, privateImageJob(r))
	run := func(config string, want int, message string) {
		t.Helper()
		must(t, os.MkdirAll(filepath.Join(co.home, ".docker"), 0o700))
		must(t, os.WriteFile(filepath.Join(co.home, ".docker", "config.json"), []byte(config), 0o600))
		next := co.run(t)
		rest, code := next.wait(t)
		if text := rest + next.stderr.String(); code != want || !strings.Contains(text, message) || strings.Contains(text, "hunter2") {
			t.Errorf("%s: exit status %d, output:\n%s", config, code, text)
		}
	}
	run(`{}`, 1, "docker login "+r.Host)
	run(`{"auths": {"`+r.Host+`": {"auth": "`+base64.StdEncoding.EncodeToString([]byte("ci:hunter2"))+`"}}}`, 0, "| ran\n")
	run(`{"auths": {"`+r.Host+`": {"auth": "hunter2"}}}`, 1, "cannot read Docker's credentials for "+r.Host)

	programs := t.TempDir()
	must(t, os.WriteFile(filepath.Join(programs, "docker-credential-drawer"), []byte(`#!/bin/sh
test "$1" = get && test "$(cat)" = "`+r.Host+`" && echo '{"Username": "cd", "Secret": "hunter2"}'
`), 0o755))
	co.path = programs + string(filepath.ListSeparator) + os.Getenv("PATH")
	run(`{"auths": {"`+r.Host+`": {}}, "credsStore": "drawer"}`, 0, "| ran\n")
	run(`{"credHelpers": {"`+r.Host+`": "nobody"}}`, 1, "docker-credential-nobody")
}
