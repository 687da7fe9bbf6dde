package node_test

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
)

// TestPushOrder sends swapped webhooks, a redelivery, a rollback and a skipped push, and checks which commits are
// deployed.
func TestPushOrder(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster, forge := startWithForge(t)
	n := cluster.Nodes[0]
	c, deployLog := n.Client(t), filepath.Join(t.TempDir(), "deployed")
	version := func(message string) string {
		t.Helper()
		pipeline := smallJobs + "steps: [{command: echo $NARWHAL_COMMIT >> " + deployLog + "}]\n"
		sha, err := forge.repo.Commit(message, map[string]string{"narwhal.yaml": pipeline})
		must(t, err)
		return sha
	}
	push := func(deliveryID, before, after string) api.Build {
		t.Helper()
		return waitBuild(t, c, forge.push(t, n, deliveryID, before, after))
	}
	wantCanceled := func(b api.Build, cause fsm.Cause) {
		t.Helper()
		if b.Status != fsm.Canceled || b.Cause != cause {
			t.Errorf("want the build canceled with cause %s, got %s", cause, describe(b))
		}
	}

	first := version("first")
	wantStatus(t, push("1", strings.Repeat("0", 40), first), fsm.Passed)
	older, newer := version("older"), version("newer")
	head := push("3", older, newer)
	wantStatus(t, head, fsm.Passed)
	wantCanceled(push("2", first, older), fsm.CauseReplaced)
	if again := push("3", older, newer); again.ID != head.ID {
		t.Errorf("the redelivery of build %d created build %d", head.ID, again.ID)
	}
	_, err := forge.repo.Git("reset", "--hard", first)
	must(t, err)
	wantStatus(t, push("4", newer, first), fsm.Passed)
	wantCanceled(push("5", first, version("bump\n\n[skip ci]")), fsm.CauseSkipped)

	deployed, err := os.ReadFile(deployLog)
	must(t, err)
	if got, want := strings.Fields(string(deployed)), []string{first, newer, first}; !slices.Equal(got, want) {
		t.Errorf("deployed %q, want %q", got, want)
	}
}

// If a push cancels the build of the previous push, its own build must also test the paths that the previous push
// changed.
func TestPushInheritsChangesOfCanceledBuild(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster, forge := startWithForge(t)
	n := cluster.Nodes[0]
	c := n.Client(t)
	head := commit(t, forge.repo, smallJobs+`
concurrency: {group: "${NARWHAL_REPO}/${NARWHAL_REF}", cancel_in_progress: true}
jobs:
  web: {when: {path: "web/**"}, steps: [{command: 'test ! -e slow || sleep 600'}]}
  docs: {when: {path: "docs/**"}, steps: [{command: 'true'}]}
`)
	push := func(files map[string]string) fsm.BuildID {
		t.Helper()
		_, err := forge.repo.Git("rm", "--quiet", "--ignore-unmatch", "slow")
		must(t, err)
		before := head
		head, err = forge.repo.Commit("next", files)
		must(t, err)
		return forge.push(t, n, head, before, head)
	}

	canceled := push(map[string]string{"web/x": "1", "slow": ""})
	waitJobRunning(t, c, canceled, "web")
	b := waitBuild(t, c, push(map[string]string{"README": "1"}))
	wantStatus(t, waitBuild(t, c, canceled), fsm.Canceled)
	if findJob(t, b, "web").Status != fsm.Passed || findJob(t, b, "docs").Status != fsm.Skipped {
		t.Errorf("want web passed and docs skipped, got %s", describe(b))
	}
	b = waitBuild(t, c, push(map[string]string{"README": "2"}))
	if findJob(t, b, "web").Status != fsm.Skipped {
		t.Errorf("want web skipped because it was already tested, got %s", describe(b))
	}
}
