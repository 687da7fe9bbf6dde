package compat

import (
	"context"
	"crypto/rand"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestBackupByOlderCLI saves a current cluster with the CLI of each release, as a backup job does that was not upgraded.
func TestBackupByOlderCLI(t *testing.T) { forEachRelease(t, guardBackupByOlderCLI) }

func guardBackupByOlderCLI(t *testing.T, released *version) {
	oldBinary, newBinary := get(t, released.binary), get(t, current.binary)
	ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
	defer cancel()
	n := startWithHistory(ctx, t, newBinary)

	file, passphrase := filepath.Join(t.TempDir(), "backup"), filepath.Join(t.TempDir(), "passphrase")
	must(t, os.WriteFile(passphrase, []byte("an example passphrase"), 0o600))
	save := []string{"snapshot", "save", file, "--passphrase-file", passphrase, "--addr", n.API, "--data-dir", n.Dir}
	if !released.isFirst() {
		save = append(save, "--with-files")
	}
	runCommand(ctx, t, oldBinary, save...)
	must(t, n.Stop())

	empty := n.cluster.NewNode()
	restore := []string{"snapshot", "restore", file, "--passphrase-file", passphrase, "--data-dir", empty.Dir, "--yes"}
	err := exec.CommandContext(ctx, oldBinary, restore...).Run()
	if files, _ := os.ReadDir(empty.Dir); err == nil || len(files) > 0 {
		t.Fatalf("the release restores a state that it cannot read: error %v, files %v", err, files)
	}

	runCommand(ctx, t, newBinary, restore...)
	wantHistory(ctx, t, startAgain(ctx, t, n.cluster, empty), !released.isFirst())
}

const historyBuilds = 3

// startWithHistory starts a node with a secret and with finished builds, of which some are archived.
func startWithHistory(ctx context.Context, t *testing.T, binary string) *node {
	t.Helper()
	cluster, err := testcluster.Start(ctx, testcluster.Options{Binary: binary, Dir: t.TempDir(), Nodes: 1, HistoryWindow: 1})
	must(t, err)
	t.Cleanup(func() { must(t, cluster.Close()) })
	n := &node{Node: cluster.Nodes[0], cluster: cluster}
	n.client, err = n.Client()
	must(t, err)

	must(t, n.client.SetSecret(ctx, "", "KEY", "an example value"))
	for range historyBuilds {
		buildWithSecret(ctx, t, n)
	}

	must(t, testcluster.Await(ctx, "an archived build", n.hasArchivedFirstBuild))
	return n
}

// buildWithSecret runs a build of a new repository, which checks the secret and saves an artifact.
func buildWithSecret(ctx context.Context, t *testing.T, n *node) {
	t.Helper()
	repo, err := newRepository("acme/" + rand.Text())
	must(t, err)

	build, err := n.build(ctx, repo, `jobs:
  test:
    secrets: [KEY]
    artifacts: {paths: [out]}
    steps: [{command: 'test "$KEY" = "an example value" && printf saved >out'}]
`)
	if err != nil || build.Status != fsm.Passed {
		t.Fatalf("got the build %+v, error %v", build, err)
	}
}

// wantHistory checks that a restored node has the data of startWithHistory.
func wantHistory(ctx context.Context, t *testing.T, n *node, withFiles bool) {
	t.Helper()
	for id := fsm.BuildID(1); id <= historyBuilds; id++ {
		if build, err := n.client.Build(ctx, id); err != nil || build.Status != fsm.Passed {
			t.Errorf("build %d: status %q, error %v", id, build.Status, err)
		}
		if !withFiles {
			continue
		}
		if data, err := n.artifact(ctx, fsm.JobID{Build: id, Seq: 1}, "out"); string(data) != "saved" {
			t.Errorf("artifact of build %d: got %q, error %v", id, data, err)
		}
	}

	buildWithSecret(ctx, t, n)
}
