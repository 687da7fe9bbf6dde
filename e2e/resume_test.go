package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// resumableJob runs as a user other than root, and has a step in another container. Its last step waits in the first
// attempt of build 1, fails in the second, and passes in any other build.
const resumableJob = "image: " + busyboxImage + `
resources: {cpu: 500m, memory: 256Mi}
on_node_loss: resume
user: "1000"
steps:
  - name: fetch
    image: ` + debianImage + `
    user: "2000"
    command: |
      echo "$NARWHAL_JOB#$NARWHAL_ATTEMPT" > built; chmod 600 built; rm narwhal.yml
      git -c user.name=ci -c user.email=ci@example.org commit -qam release
      echo VERSION=1.2 >> "$NARWHAL_ENV"; echo version=1.2 >> "$NARWHAL_OUTPUT"
    checkpoint: true
  - name: compile
    command: echo compiling; until rm go 2>/dev/null; do sleep 0.1; done
    checkpoint: true
  - name: publish
    image: ` + debianImage + `
    command: |
      test ! -e narwhal.yml
      echo "publishing $VERSION of $(cat built): $(git log --format=%s | head -1), $(git rev-list --count HEAD) commits"
      git fsck --no-progress
      case "$NARWHAL_JOB#$NARWHAL_ATTEMPT" in 1.1#1) sleep 600;; 1.1#2) exit 3;; esac
`

// TestResume restarts narwhal while a job saves a checkpoint, then kills the job's node for good, and finally retries
// the job from the same checkpoint.
func TestResume(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "debian")
	tc, e := dockerCluster(t, testcluster.Options{Args: []string{"--restart-within", "0s"}})
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, resumableJob))
	j := awaitRunning(t, c, created.ID, "build")
	awaitLog(t, c, j.ID, "compiling\n")
	n := nodeByID(t, tc, j.Node)

	must(t, n.Kill())
	must(t, os.WriteFile(filepath.Join(workspace(n, j), "go"), nil, 0o644))
	await(t, "the checkpoint to be packed while narwhal is down", func(context.Context) (bool, error) {
		_, err := os.Stat(filepath.Join(workspace(n, j), "..", "out", "checkpoint-1"))
		return err == nil, err
	})
	must(t, n.Start(deadline(t, waitTimeout)))
	settle(t, tc)
	awaitLog(t, anyNode(t, tc), j.ID, "saved the checkpoint after step compile")
	must(t, n.Kill())

	wantResumed := func(b api.Build, status fsm.Status, attempts int) {
		t.Helper()
		j := job(t, b, "build")
		if wantStatus(t, b, status); len(j.Attempts) != attempts {
			t.Fatalf("want %d attempts: %s", attempts, summarize(b))
		}
		last, log := j.Attempts[attempts-1], logText(t, c, j.ID)
		restored := fmt.Sprint(last.Steps[0].Restored, last.Steps[1].Restored, last.Steps[2].Restored)
		if restored != "true true false" || last.Node == n.ID || j.Outputs["version"] != "1.2" ||
			!strings.Contains(log, "publishing 1.2 of 1.1#1: release, 2 commits\n") || strings.Contains(log, "compiling") {
			t.Errorf("restored steps: %s, outputs: %q, %s\n%s", restored, j.Outputs, summarize(b), log)
		}
	}
	c = anyNode(t, tc)
	wantResumed(awaitEnd(t, c, created.ID), fsm.Failed, 2)

	out, err := runNarwhal(t, leader(t, tc), "", "retry", "1.1", "--from-step", "publish")
	if err != nil || out != "2\n" {
		t.Fatalf("narwhal retry printed %q, error: %v", out, err)
	}
	wantResumed(awaitEnd(t, c, 2), fsm.Passed, 1)
	must(t, n.Start(deadline(t, waitTimeout))) // it removes the lost attempt's containers
	e.awaitNoContainers(t, j.ID)
}
