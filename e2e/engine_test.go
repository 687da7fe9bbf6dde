package e2e

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/events"
	docker "github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// These images are built by scripts/images.sh.
const (
	busyboxImage = "narwhal/busybox:test"
	debianImage  = "narwhal/debian:local"
)

// engine inspects one cluster's resources in the real Docker engine.
type engine struct {
	api       *docker.Client
	cluster   string // cluster ID
	creations *createCounter
}

// createCounter counts the containers that jobs get during a test, new or pre-warmed, by cluster and job. The engine's
// own history is too short: it keeps a few hundred events for all tests together.
type createCounter struct {
	mu     sync.Mutex
	counts map[[2]string]int
	err    error
}

// countCreations starts counting container creations, until the test ends.
func countCreations(t *testing.T, api *docker.Client) *createCounter {
	t.Helper()
	counter := &createCounter{counts: make(map[[2]string]int)}
	ctx, cancel := context.WithCancel(context.Background())
	stream := api.Events(ctx, docker.EventsListOptions{
		Since: eventTime(time.Now()), Filters: make(docker.Filters).Add("type", string(events.ContainerEventType)).Add("event", string(events.ActionCreate), string(events.ActionRename)),
	})
	var counting sync.WaitGroup
	counting.Go(func() {
		for {
			select {
			case e := <-stream.Messages:
				counter.mu.Lock()
				labels := e.Actor.Attributes
				counter.counts[[2]string{labels["narwhal.cluster"], testcluster.ContainerJob(labels["name"], labels)}]++
				counter.mu.Unlock()
			case err := <-stream.Err:
				counter.mu.Lock()
				counter.err = err
				counter.mu.Unlock()
				return
			}
		}
	})
	t.Cleanup(func() {
		cancel()
		counting.Wait()
	})
	return counter
}

// dockerCluster starts nodes that run jobs in containers. When the test ends it stops them gracefully, and fails the
// test if they left anything in the engine.
func dockerCluster(t *testing.T, opts testcluster.Options) (*testcluster.Cluster, engine) {
	t.Helper()
	needs.Docker(t)
	api, err := docker.New()
	must(t, err)
	t.Cleanup(func() { _ = api.Close() })
	e := engine{api: api, creations: countCreations(t, api)}
	if _, err := api.ImageInspect(deadline(t, waitTimeout), busyboxImage); err != nil {
		t.Fatalf("%v; run scripts/images.sh busybox", err)
	}
	opts.Executor = "docker"
	tc := cluster(t, opts)
	status, err := anyNode(t, tc).Status(deadline(t, waitTimeout))
	must(t, err)
	e.cluster = status.ClusterID
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*waitTimeout)
		defer cancel()
		killed := make(map[*testcluster.Node]bool)
		for _, n := range tc.Nodes {
			killed[n] = !n.Running()
		}
		err := e.stopNodes(ctx, tc)
		for _, n := range tc.Nodes {
			if dropTable(ctx, n) && !killed[n] {
				t.Errorf("%s did not delete its nftables table", n.Name)
			}
		}
		if err = errors.Join(err, e.removeLeftovers(ctx, tc), e.removePackageImages(ctx)); err != nil {
			t.Error(err)
		}
	})
	return tc, e
}

// removePackageImages removes the cluster's images with cached packages, which outlive its nodes.
func (e engine) removePackageImages(ctx context.Context) error {
	found, err := e.api.ImageList(ctx, docker.ImageListOptions{
		Filters: make(docker.Filters).Add("label", "narwhal.cluster="+e.cluster, "narwhal.role=packages"),
	})
	for _, summary := range found.Items {
		_, removeErr := e.api.ImageRemove(ctx, summary.ID, docker.ImageRemoveOptions{PruneChildren: true})
		err = errors.Join(err, removeErr)
	}
	return err
}

// removeLeftovers returns an error for each container and network that the cluster left behind. It also removes
// them, so that they do not make other tests fail.
func (e engine) removeLeftovers(ctx context.Context, tc *testcluster.Cluster) error {
	var problems []error
	found, err := e.api.ContainerList(ctx, docker.ContainerListOptions{All: true, Filters: e.labelFilter()})
	problems = append(problems, err)
	for _, c := range found.Items {
		_, err := e.api.ContainerRemove(ctx, c.ID, docker.ContainerRemoveOptions{Force: true, RemoveVolumes: true})
		problems = append(problems, fmt.Errorf("container %.12s of job %s was left behind (%s)", c.ID,
			c.Labels["narwhal.job"], c.Status), err)
	}
	networks, err := e.api.NetworkList(ctx, docker.NetworkListOptions{Filters: e.labelFilter()})
	problems = append(problems, err)
	for _, n := range networks.Items {
		_, err := e.api.NetworkRemove(ctx, n.ID, docker.NetworkRemoveOptions{})
		if err != nil && slices.ContainsFunc(tc.Nodes, func(node *testcluster.Node) bool {
			return strings.Contains(node.Log(), n.ID+" has active endpoints, but no container is on it")
		}) {
			continue // the network cannot be removed: moby/moby#42119
		}
		problems = append(problems, fmt.Errorf("network %s was left behind", n.Name), err)
	}
	return errors.Join(problems...)
}

// labelFilter matches the cluster's resources that also have the given labels.
func (e engine) labelFilter(labels ...string) docker.Filters {
	args := make(docker.Filters).Add("label", "narwhal.cluster="+e.cluster)
	for _, label := range labels {
		args.Add("label", label)
	}
	return args
}

// containers returns a job's existing containers, in any state.
func (e engine) containers(t *testing.T, id fsm.JobID) []container.InspectResponse {
	t.Helper()
	found, err := e.api.ContainerList(deadline(t, waitTimeout), docker.ContainerListOptions{
		All: true, Filters: e.labelFilter(),
	})
	must(t, err)
	var all []container.InspectResponse
	for _, c := range found.Items {
		if testcluster.ContainerJob(strings.Join(c.Names, ""), c.Labels) != id.String() {
			continue
		}
		info, err := e.api.ContainerInspect(deadline(t, waitTimeout), c.ID, docker.ContainerInspectOptions{})
		if errdefs.IsNotFound(err) { // removed since it was listed
			continue
		}
		must(t, err)
		all = append(all, info.Container)
	}
	return all
}

// awaitNoContainers waits until a finished job has no containers. A node removes them after it has reported the result.
func (e engine) awaitNoContainers(t *testing.T, id fsm.JobID) {
	t.Helper()
	await(t, "the job's containers to be removed", func(context.Context) (bool, error) {
		left := len(e.containers(t, id))
		return left == 0, fmt.Errorf("%d containers", left)
	})
}

// container returns a job's only container.
func (e engine) container(t *testing.T, id fsm.JobID) container.InspectResponse {
	t.Helper()
	all := e.containers(t, id)
	if len(all) != 1 {
		t.Fatalf("job %s has %d containers, want 1", id, len(all))
	}
	return all[0]
}

// createdCount returns how many containers a job has had during the test.
func (e engine) createdCount(t *testing.T, id fsm.JobID) int {
	t.Helper()
	e.creations.mu.Lock()
	defer e.creations.mu.Unlock()
	if e.creations.err != nil {
		t.Fatal(e.creations.err)
	}
	return e.creations.counts[[2]string{e.cluster, id.String()}]
}

// eventTime formats a time for the engine's events API.
func eventTime(at time.Time) string { return fmt.Sprintf("%d.%09d", at.Unix(), at.Nanosecond()) }

// mountSource returns the host path that is mounted at destination in the container.
func mountSource(t *testing.T, c container.InspectResponse, destination string) string {
	t.Helper()
	for _, m := range c.Mounts {
		if m.Destination != destination {
			continue
		}
		if c.Config.Labels["narwhal.role"] == "warm" { // the source was moved when the job took the container
			return fmt.Sprintf("/proc/%d/root%s", c.State.Pid, destination)
		}
		return m.Source
	}
	t.Fatalf("container %.12s has no mount at %s: %+v", c.ID, destination, c.Mounts)
	return ""
}

// touchInWorkspace creates an empty file in a container's workspace, to release a step that waits for it.
func touchInWorkspace(t *testing.T, c container.InspectResponse, name string) {
	t.Helper()
	must(t, os.WriteFile(filepath.Join(mountSource(t, c, "/narwhal/src"), name), nil, 0o644))
}

// deriveImage creates an image from another and returns its name. programs maps paths to executables to add, and
// change is a Dockerfile instruction; both are optional. The image is removed when the test ends.
func (e engine) deriveImage(t *testing.T, from string, programs map[string]string, change string) string {
	t.Helper()
	ctx := deadline(t, waitTimeout)
	name := "narwhal/e2e:" + strings.ToLower(filepath.Base(t.TempDir())) + fmt.Sprint(time.Now().UnixNano())
	created, err := e.api.ContainerCreate(ctx, docker.ContainerCreateOptions{Config: &container.Config{Image: from}})
	must(t, err)
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for path, text := range programs {
		must(t, w.WriteHeader(&tar.Header{Name: path, Mode: 0o755, Size: int64(len(text))}))
		_, err := io.WriteString(w, text)
		must(t, err)
	}
	must(t, w.Close())
	_, err = e.api.CopyToContainer(ctx, created.ID, docker.CopyToContainerOptions{
		DestinationPath: "/",
		Content:         &archive,
	})
	must(t, err)
	var changes []string
	if change != "" {
		changes = append(changes, change)
	}
	_, err = e.api.ContainerCommit(ctx, created.ID, docker.ContainerCommitOptions{
		Reference: name, NoPause: true, Changes: changes,
	})
	_, removeErr := e.api.ContainerRemove(ctx, created.ID, docker.ContainerRemoveOptions{Force: true})
	must(t, errors.Join(err, removeErr))
	t.Cleanup(func() {
		if _, err := e.api.ImageRemove(context.Background(), name, docker.ImageRemoveOptions{Force: true}); err != nil {
			t.Error(err)
		}
	})
	return name
}
