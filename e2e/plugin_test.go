package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// uploadPlugin prints its settings, and waits until the workspace has the file "go".
const uploadPlugin = `#!/bin/sh
echo "upload of $CI_REPO to $PLUGIN_TARGETS with a key of ${#PLUGIN_KEY} bytes; JOB is ${JOB-unset}"
until [ -e go ]; do sleep 0.1; done
echo "uploaded with $PLUGIN_KEY"
`

const pluginPipeline = `
resources: {cpu: 250m, memory: 128Mi}
image: ` + busyboxImage + `
jobs:
  release:
    env: {JOB: variable}
    steps:
      - command: echo version=1.4 >>"$NARWHAL_OUTPUT"
      - image: UPLOAD
        settings: {targets: [a, "${NARWHAL_BRANCH}"], key: {from_secret: KEY}}
  notify:
    needs: [release]
    steps:
      - image: NO_SHELL
        settings: {version: "${needs.release.outputs.version}", login: {password: {from_secret: CHAT}}}
  command:
    steps: [{command: echo "$KEY", secrets: [KEY]}]
  other-plugin:
    steps: [{image: "NO_SHELL", settings: {key: {from_secret: KEY}}}]
`

// TestPlugins runs plugins with and without a shell, and restricts a secret to one of them. It kills and restarts
// narwhal while that plugin runs.
func TestPlugins(t *testing.T) {
	t.Parallel()
	const key, chat = "only-for-the-upload", "for-any-step"
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1})
	c, r, n := anyNode(t, tc), repository(t), tc.Nodes[0]
	upload := e.deriveImage(t, busyboxImage, map[string]string{"upload": uploadPlugin}, `ENTRYPOINT ["/upload"]`)
	noShell := e.deriveImage(t, busyboxImage, map[string]string{"bin/sh": ""}, `CMD ["/bin/env"]`)
	setSecretForImage(t, n, "KEY", key, upload)
	must(t, c.SetSecret(deadline(t, waitTimeout), "", "CHAT", chat))

	file := strings.NewReplacer("UPLOAD", upload, "NO_SHELL", noShell).Replace(pluginPipeline)
	id := trigger(t, c, r, commit(t, r, file)).ID
	release := awaitRunning(t, c, id, "release")
	started := "upload of " + r.Name + " to a,main with a key of 19 bytes; JOB is unset"
	await(t, "the plugin to start", func(context.Context) (bool, error) {
		return strings.Contains(logText(t, c, release.ID), "upload of "), nil
	})
	must(t, n.Kill())
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	must(t, os.WriteFile(filepath.Join(workspace(n, release), "go"), nil, 0o644))

	c = anyNode(t, tc)
	b := awaitEnd(t, c, id)
	for name, lines := range map[string][]string{
		"release": {started, "uploaded with ***"},
		"notify":  {"PLUGIN_VERSION=1.4", `PLUGIN_LOGIN={"password":"***"}`, "DRONE_BRANCH=main"},
	} {
		j := job(t, b, name)
		if j.Status != fsm.Passed || len(j.Attempts) != 1 {
			t.Fatalf("want %s to pass in its first attempt: %s", name, summarize(b))
		}
		text := logText(t, c, j.ID)
		for _, line := range lines {
			if strings.Count(text, "\n"+line+"\n") != 1 {
				t.Errorf("want the line %q once in the log of %s:\n%s", line, name, text)
			}
		}
	}
	for _, name := range []string{"command", "other-plugin"} {
		if j := job(t, b, name); j.Cause != fsm.CauseDenied || len(j.Attempts) > 0 {
			t.Errorf("want %s to be denied before it runs: %s", name, summarize(b))
		}
	}
}

// setSecretForImage uses the CLI to store a secret that is restricted to a plugin image.
func setSecretForImage(t *testing.T, n *testcluster.Node, name, value, image string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "value")
	must(t, os.WriteFile(file, []byte(value), 0o600))
	_, stderr, code := cli(t, nil, "secret", "set", name, "--file", file, "--images", image,
		"--addr", n.API, "--data-dir", n.Dir)
	if code != 0 || !strings.Contains(stderr, image) {
		t.Fatalf("narwhal secret set: exit status %d:\n%s", code, stderr)
	}
}
