package compat

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestStoredData writes data with the release's binary and uses it with the current binary.
func TestStoredData(t *testing.T) { forEachRelease(t, guardStoredData) }

func guardStoredData(t *testing.T, released *version) {
	oldBinary, newBinary := get(t, released.binary), get(t, current.binary)
	ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
	defer cancel()
	n, err := startNode(ctx, oldBinary)
	must(t, err)
	t.Cleanup(func() {
		if t.Failed() {
			n.cluster.WriteLogs(t.Output())
		}
		must(t, n.cluster.Close())
	})

	projects := writeProjects(ctx, t, released, n)
	file, passphrase := filepath.Join(t.TempDir(), "narwhal.snapshot"), filepath.Join(t.TempDir(), "passphrase")
	must(t, os.WriteFile(passphrase, []byte("correct horse battery\n"), 0o600))
	runCommand(ctx, t, oldBinary, "snapshot", "save", file,
		"--passphrase-file", passphrase, "--addr", n.API, "--data-dir", n.Dir)
	must(t, n.Stop())

	t.Run("data directory", func(t *testing.T) {
		n.Binary = newBinary
		upgraded := startAgain(ctx, t, n.cluster, n.Node)
		for i, lost := range verifyAll(ctx, t, upgraded, projects) {
			released.reportBreaks(t, describe(projects[i], lost),
				"Keep reading the old format, or migrate it when the node starts.")
		}
	})

	// A snapshot file has the replicated state, the build history and the cluster's keys. By design it has no
	// other files, so this also shows that verifyAll detects their loss.
	t.Run("snapshot file", func(t *testing.T) {
		// The node keeps its address, which the workers and the forges know.
		token := n.Token
		must(t, os.RemoveAll(n.Dir))
		n.Binary = newBinary
		runCommand(ctx, t, newBinary, "snapshot", "restore", file,
			"--passphrase-file", passphrase, "--data-dir", n.Dir, "--yes")

		restored := startAgain(ctx, t, n.cluster, n.Node)
		if restored.Token != token {
			t.Error("the restored cluster has another API token; keep reading the keys in the snapshot's header")
		}
		for i, lost := range verifyAll(ctx, t, restored, projects) {
			p := projects[i]
			for _, kind := range p.kindsNotRestored() {
				if _, ok := lost[kind]; !ok {
					t.Errorf("%s: %s reported as present, but a restore keeps none; fix verifyAll", p.repo.Name, kind)
				}
				delete(lost, kind)
			}
			released.reportBreaks(t, describe(p, lost), "Keep reading the release's snapshot format: users restore old backups.")
		}
	})
}

// writeProjects stores one project in a Raft snapshot, and another in the Raft log after it. If the release has a
// build history, the finished builds of the first project are archived.
func writeProjects(ctx context.Context, t *testing.T, released *version, n *node) []*project {
	t.Helper()
	if !released.isFirst() {
		rotateKeys(ctx, t, n)
	}
	compacted := createProject(ctx, t, released, n, "compacted")
	if !released.isFirst() {
		archiveBuilds(ctx, t, n)
	}
	compactRaftLog(ctx, t, n)
	projects := []*project{compacted, createProject(ctx, t, released, n, "logged")}
	for _, p := range projects {
		p.record(ctx, t, released, n)
	}
	return projects
}

// verifyAll reads the projects, and then uses them concurrently, because a job waits 20 s for a missing cache.
func verifyAll(ctx context.Context, t *testing.T, n *node, projects []*project) (lost []losses) {
	for _, p := range projects {
		lost = append(lost, p.read(ctx, n))
	}

	var verifying sync.WaitGroup
	for i, p := range projects {
		verifying.Go(func() { p.use(ctx, t, n, lost[i]) })
	}
	verifying.Wait()
	return lost
}

// TestStoredDataDetectsBreaks verifies a project against a node that does not have it.
func TestStoredDataDetectsBreaks(t *testing.T) {
	t.Parallel()
	released := releases[len(releases)-1]
	binary := get(t, released.binary)
	ctx, cancel := context.WithTimeout(t.Context(), nodeTimeout)
	defer cancel()
	newNode := func() *node {
		n, err := startNode(ctx, binary)
		must(t, err)
		t.Cleanup(func() { must(t, n.cluster.Close()) })
		return n
	}
	n := newNode()
	p := createProject(ctx, t, released, n, "lost")
	p.record(ctx, t, released, n)
	var kinds []string
	for kind := range verifyAll(ctx, t, newNode(), []*project{p})[0] {
		kinds = append(kinds, kind)
	}
	wantBreaks(t, kinds, "builds", "logs", "artifact", "cache", "secret", "token", "schedules",
		"repository", "settings", "environments", "deployments", "secret list", "webhooks", "sign-in providers",
		"audit log", "build list", "outputs and generated jobs", "timeline", "test report", "named artifact",
		"held build", "approval", "reusable result", "checkpoint", "forges", "forge connection", "session", "session list",
		"workers", "pool", "machine token", "held workflow", "workflow schedule", "stored job on the worker",
		"new jobs on the worker")
}

// compactRaftLog makes the node write a Raft snapshot, then restarts it with its former flags.
func compactRaftLog(ctx context.Context, t *testing.T, n *node) {
	t.Helper()
	must(t, n.Stop())
	args := n.Args
	n.Args = append([]string{"--snapshot-entries", "1", "--snapshot-interval", "1s"}, args...)
	must(t, start(ctx, n.Node))
	must(t, testcluster.Await(ctx, "a Raft snapshot", func(context.Context) (bool, error) {
		// The name of an unfinished snapshot ends in ".tmp".
		found, err := filepath.Glob(filepath.Join(n.Dir, "raft", "snapshots", "*[0-9]"))
		return len(found) > 0, err
	}))
	must(t, n.Stop())
	n.Args = args
	must(t, start(ctx, n.Node))
}

// start starts a node. Unlike Node.Start, it returns as soon as the process has exited.
func start(ctx context.Context, n *testcluster.Node) error {
	if err := n.Launch(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		_ = n.WaitExit(ctx)
		cancel()
	})
	err := n.WaitReady(ctx)
	cancel()
	watcher.Wait()
	return err
}

// startAgain starts a node on its existing data directory, and stops it when the test ends.
func startAgain(ctx context.Context, t *testing.T, cluster *testcluster.Cluster, n *testcluster.Node) *node {
	t.Helper()
	t.Cleanup(func() { must(t, n.Stop()) })
	if err := start(ctx, n); err != nil {
		t.Fatalf("the current binary does not start on the release's data; keep reading the old format: %v", err)
	}
	must(t, cluster.WaitReady(ctx))
	// The cluster has a leader now. A 503 means that data is missing, so do not retry it for long.
	c, err := client.New(client.Config{Addrs: []string{n.API}, Token: n.Token, Patience: 100 * time.Millisecond})
	must(t, err)
	return &node{Node: n, cluster: cluster, client: c}
}

func runCommand(ctx context.Context, t *testing.T, binary string, args ...string) {
	t.Helper()
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(pair string) bool { return strings.HasPrefix(pair, "NARWHAL_") })
	_, err := output(cmd)
	must(t, err)
}

func describe(p *project, lost losses) (breaks []string) {
	for kind, detail := range lost {
		breaks = append(breaks, fmt.Sprintf("%s of %s: %s", kind, p.repo.Name, detail))
	}
	return breaks
}
