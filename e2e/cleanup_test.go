package e2e

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// cleanupTimeout is how long after a crash the resources of dead attempts may remain.
const cleanupTimeout = time.Minute

// TestCleanupAfterCrash kills narwhal while two jobs with services run, and then kills the container of one job.
// After the restart, nothing of the dead attempt may remain in the engine or on disk. The live attempt, and
// resources that belong to another cluster or to no cluster, must be untouched.
func TestCleanupAfterCrash(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--stop-grace", "1s"}})
	n, c, r := tc.Nodes[0], anyNode(t, tc), repository(t)
	const file = `
services: [{name: web, image: ` + busyboxImage + `, command: [httpd, -f, -p, "8080"], ready: {port: 8080, timeout: 5m}}]
steps: [{command: echo begun; while test ! -e go; do sleep 0.1; done}]
`
	deadBuild := trigger(t, c, r, commit(t, r, inBusybox+file))
	liveBuild := trigger(t, c, r, commit(t, r, inBusybox+"env: {B: b}"+file))
	deadJob, liveJob := awaitRunning(t, c, deadBuild.ID, "build"), awaitRunning(t, c, liveBuild.ID, "build")
	for _, j := range []fsm.JobID{deadJob.ID, liveJob.ID} {
		awaitLog(t, c, j, "begun\n")
	}
	before := idsOf(e.containers(t, liveJob.ID))
	must(t, n.Kill())
	dead := e.labelFilter("narwhal.job="+deadJob.ID.String(), "narwhal.role=job")
	found, err := e.api.ContainerList(deadline(t, waitTimeout), client.ContainerListOptions{Filters: dead})
	must(t, err)
	if len(found.Items) != 1 {
		t.Fatalf("job %s has %d job containers, want 1", deadJob.ID, len(found.Items))
	}
	_, err = e.api.ContainerKill(deadline(t, waitTimeout), found.Items[0].ID, client.ContainerKillOptions{
		Signal: "KILL",
	})
	must(t, err)
	labels := map[string]string{
		"narwhal.cluster": e.cluster, "narwhal.node": string(n.ID), "narwhal.build": "99", "narwhal.job": "99.1",
		"narwhal.attempt": "1", "narwhal.token": "00000001-00000000000000000001",
	}
	orphan := e.createResources(t, labels)
	other := maps.Clone(labels)
	other["narwhal.cluster"] = "another"
	kept := []resourceSet{e.createResources(t, other), e.createResources(t, nil)}
	garbage := createCrashDebris(t, n)

	must(t, n.Start(deadline(t, waitTimeout)))
	limit := deadline(t, cleanupTimeout)
	awaitClean := func(description string, check func(context.Context) error) {
		t.Helper()
		must(t, testcluster.Await(limit, description, func(ctx context.Context) (bool, error) {
			err := check(ctx)
			return err == nil, err
		}))
	}
	awaitClean("the orphaned resources to be removed", func(ctx context.Context) error { return orphan.checkRemoved(ctx, e) })
	awaitClean("the crash debris on disk to be removed", func(context.Context) error { return checkPathsRemoved(garbage) })
	awaitClean("the dead attempt to be cleaned up", func(ctx context.Context) error {
		return e.checkAttemptCleaned(ctx, n, fsm.AttemptRef{Job: deadJob.ID, N: 1})
	})
	for _, set := range kept {
		if err := set.checkIntact(deadline(t, waitTimeout), e); err != nil {
			t.Errorf("a foreign resource was removed: %v", err)
		}
	}
	settle(t, tc)
	c = anyNode(t, tc)
	_, _ = c.CancelBuild(deadline(t, waitTimeout), deadBuild.ID) // cancels the second attempt, unless the build has ended
	if after := idsOf(e.containers(t, liveJob.ID)); !slices.Equal(after, before) {
		t.Fatalf("the live job's containers changed from %v to %v", before, after)
	}
	must(t, os.WriteFile(filepath.Join(n.Dir, "attempts", liveJob.ID.String()+"-1", "src", "go"), nil, 0o644))
	wantStatus(t, awaitEnd(t, c, liveBuild.ID), fsm.Passed)
	awaitEnd(t, c, deadBuild.ID)
	// The second attempt may have been canceled while its services were starting. They must be removed too.
	limit = deadline(t, cleanupTimeout)
	awaitClean("the second attempt to be cleaned up", func(ctx context.Context) error {
		return e.checkNoResources(ctx, fsm.AttemptRef{Job: deadJob.ID, N: 2})
	})
	// The workspace is removed once the result is being reported.
	limit = deadline(t, cleanupTimeout)
	awaitClean("the live attempt to be cleaned up", func(ctx context.Context) error {
		return e.checkAttemptCleaned(ctx, n, fsm.AttemptRef{Job: liveJob.ID, N: 1})
	})
}

func idsOf(all []container.InspectResponse) (ids []string) {
	for _, c := range all {
		ids = append(ids, c.ID)
	}
	slices.Sort(ids)
	return ids
}

// resourceSet is one container, one network and one volume in the engine.
type resourceSet struct{ container, network, volume string }

// createResources creates a resourceSet with the given labels. It is removed when the test ends.
func (e engine) createResources(t *testing.T, labels map[string]string) resourceSet {
	t.Helper()
	ctx := deadline(t, waitTimeout)
	created, err := e.api.ContainerCreate(ctx, client.ContainerCreateOptions{
		Config: &container.Config{Image: busyboxImage, Cmd: []string{"true"}, Labels: labels},
	})
	must(t, err)
	name := fmt.Sprintf("e2e-%d", time.Now().UnixNano())
	t.Cleanup(func() {
		ctx := context.Background()
		_, containerErr := e.api.ContainerRemove(ctx, created.ID, client.ContainerRemoveOptions{Force: true})
		_, networkErr := e.api.NetworkRemove(ctx, name, client.NetworkRemoveOptions{})
		_, volumeErr := e.api.VolumeRemove(ctx, name, client.VolumeRemoveOptions{Force: true})
		for _, err := range []error{containerErr, networkErr, volumeErr} {
			if err != nil && !errdefs.IsNotFound(err) {
				t.Error(err)
			}
		}
	})
	_, err = e.api.NetworkCreate(ctx, name, client.NetworkCreateOptions{Labels: labels})
	must(t, err)
	_, err = e.api.VolumeCreate(ctx, client.VolumeCreateOptions{Name: name, Labels: labels})
	must(t, err)
	return resourceSet{created.ID, name, name}
}

// inspect returns the error from inspecting each resource, in field order.
func (s resourceSet) inspect(ctx context.Context, e engine) (results [3]error) {
	_, results[0] = e.api.ContainerInspect(ctx, s.container, client.ContainerInspectOptions{})
	_, results[1] = e.api.NetworkInspect(ctx, s.network, client.NetworkInspectOptions{})
	_, results[2] = e.api.VolumeInspect(ctx, s.volume, client.VolumeInspectOptions{})
	return results
}

// checkRemoved returns an error if any of the resources still exists.
func (s resourceSet) checkRemoved(ctx context.Context, e engine) error {
	for i, err := range s.inspect(ctx, e) {
		if !errdefs.IsNotFound(err) {
			return fmt.Errorf("the %s still exists", []string{"container", "network", "volume"}[i])
		}
	}
	return nil
}

// checkIntact returns an error if any of the resources is missing.
func (s resourceSet) checkIntact(ctx context.Context, e engine) error {
	results := s.inspect(ctx, e)
	return errors.Join(results[:]...)
}

// createCrashDebris creates the files that a crash can leave in a node's directories, and returns their paths.
func createCrashDebris(t *testing.T, n *testcluster.Node) (paths []string) {
	t.Helper()
	packs, err := filepath.Glob(filepath.Join(n.Dir, "mirrors", "*", "objects", "pack"))
	must(t, err)
	if len(packs) == 0 {
		t.Fatal("the node has no mirror")
	}
	attempt := filepath.Join(n.Dir, "attempts", "99.1-1")
	for _, path := range []string{
		filepath.Join(attempt, "src", "x"), filepath.Join(attempt, "in", "x"), filepath.Join(attempt, "out", "x"),
		filepath.Join(attempt, "sock", "x"), filepath.Join(attempt, "spec.json"),
		filepath.Join(packs[0], "tmp_pack_left"), filepath.Join(n.Dir, "mirrors", ".new-left", "HEAD"),
		filepath.Join(n.Dir, "blobs", "new-left"), filepath.Join(n.Dir, "bundles", "new-left"),
		filepath.Join(tmpfsDir(t), "narwhal-"+string(n.ID), "99.1_1_00000001-00000000000000000001"),
	} {
		must(t, os.MkdirAll(filepath.Dir(path), 0o700))
		must(t, os.WriteFile(path, []byte("left"), 0o600))
		paths = append(paths, path)
	}
	return append(paths, filepath.Join(attempt, "src"), filepath.Join(attempt, "sock"))
}

// tmpfsDir returns the directory in which earlier versions staged secrets for containers.
func tmpfsDir(t *testing.T) string {
	t.Helper()
	for _, dir := range []string{"/run", "/dev/shm"} {
		var found syscall.Statfs_t
		if syscall.Statfs(dir, &found) == nil && found.Type == unix.TMPFS_MAGIC && unix.Access(dir, unix.W_OK) == nil {
			return dir
		}
	}
	t.Fatal("found no writable tmpfs directory")
	return ""
}

// checkPathsRemoved returns an error if any of the paths still exists.
func checkPathsRemoved(paths []string) error {
	for _, p := range paths {
		if _, err := os.Lstat(p); !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%s still exists", p)
		}
	}
	return nil
}

// checkAttemptCleaned returns an error if the engine has any resource of the attempt, or if the disk has more than
// its log and journal.
func (e engine) checkAttemptCleaned(ctx context.Context, n *testcluster.Node, ref fsm.AttemptRef) error {
	if err := e.checkNoResources(ctx, ref); err != nil {
		return err
	}
	entries, err := os.ReadDir(filepath.Join(n.Dir, "attempts", fmt.Sprintf("%s-%d", ref.Job, ref.N)))
	if err != nil {
		return err
	}
	files := make([]string, 0, len(entries))
	for _, entry := range entries {
		files = append(files, entry.Name())
	}
	if !slices.Equal(files, []string{"journal", "log"}) {
		return fmt.Errorf("remaining files: %v", files)
	}
	return nil
}

// checkNoResources returns an error if the engine has any resource of the attempt.
func (e engine) checkNoResources(ctx context.Context, ref fsm.AttemptRef) error {
	args := e.labelFilter("narwhal.job="+ref.Job.String(), fmt.Sprintf("narwhal.attempt=%d", ref.N))
	containers, err := e.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: args})
	if err != nil {
		return err
	}
	networks, err := e.api.NetworkList(ctx, client.NetworkListOptions{Filters: args})
	if err != nil {
		return err
	}
	volumes, err := e.api.VolumeList(ctx, client.VolumeListOptions{Filters: args})
	if err != nil {
		return err
	}
	if len(containers.Items)+len(networks.Items)+len(volumes.Items) > 0 {
		return fmt.Errorf("%d containers, %d networks, %d volumes", len(containers.Items), len(networks.Items), len(volumes.Items))
	}
	return nil
}
