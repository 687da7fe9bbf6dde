package e2e

import (
	"context"
	"net"
	"path/filepath"
	"regexp"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// engineProxy forwards connections to the host's Docker engine. While hang is locked, the engine appears to hang:
// connections and requests are accepted, but get no response.
type engineProxy struct {
	socket string
	hang   sync.RWMutex

	removalDelay atomic.Int64 // nanoseconds by which each removal of a container is delayed
}

var containerRemoval = regexp.MustCompile(`^DELETE /v[0-9.]+/containers/`)

func newEngineProxy(t *testing.T) *engineProxy {
	t.Helper()
	p := &engineProxy{socket: filepath.Join(t.TempDir(), "sock")}
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", p.socket)
	must(t, err)
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			downstream, err := ln.Accept()
			if err != nil {
				return // the listener is closed
			}
			wg.Go(func() { p.forward(downstream) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		wg.Wait()
	})
	return p
}

func (p *engineProxy) forward(downstream net.Conn) {
	defer func() { _ = downstream.Close() }()
	upstream, err := net.Dial("unix", "/var/run/docker.sock")
	if err != nil {
		return
	}
	defer func() { _ = upstream.Close() }()
	var copier sync.WaitGroup
	copier.Go(func() {
		p.pipe(downstream, upstream)
		_ = downstream.Close()
	})
	p.pipe(upstream, downstream)
	_ = upstream.Close()
	copier.Wait()
}

func (p *engineProxy) pipe(to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		if containerRemoval.Match(buf[:n]) {
			time.Sleep(time.Duration(p.removalDelay.Load()))
		}
		p.hang.RLock()
		if n > 0 && err == nil {
			_, err = to.Write(buf[:n])
		}
		p.hang.RUnlock()
		if err != nil {
			return // the caller closes the other side
		}
	}
}

// TestStopNodesWithSlowEngine checks that stopNodes leaves nothing behind if the engine takes longer to remove a
// container than a stopping node or worker waits.
func TestStopNodesWithSlowEngine(t *testing.T) {
	t.Parallel()
	proxy := newEngineProxy(t)
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--docker-socket", proxy.socket}})
	c, r := anyNode(t, tc), repository(t)
	token := workerToken(t, tc, api.NewWorkerToken{Repos: []string{r.Name}, Labels: map[string]string{"site": "office"}})
	warmUp := func(host fsm.NodeID, labels string) {
		b := awaitEnd(t, c, trigger(t, c, r, commit(t, r, inBusybox+labels+"steps: [{command: 'true'}]\n")).ID)
		e.awaitNoContainers(t, job(t, b, "build").ID)
		await(t, "a pre-warmed container", func(ctx context.Context) (bool, error) {
			warm := e.labelFilter("narwhal.role=warm", "narwhal.node="+string(host))
			found, err := e.api.ContainerList(ctx, client.ContainerListOptions{Filters: warm})
			return len(found.Items) > 0, err
		})
	}

	warmUp(tc.Nodes[0].ID, "")
	w := startWorker(t, tc, token.Secret, "--docker-socket", proxy.socket)
	warmUp(w.ID, "labels: {site: office}\n")

	proxy.removalDelay.Store(int64(12 * time.Second))
	must(t, w.Stop())
	must(t, e.stopNodes(deadline(t, 2*waitTimeout), tc))
	for _, p := range tc.Processes() {
		if !deferredCleanup.MatchString(p.Log()) {
			t.Errorf("%s did not log that it deferred the cleanup", p.Name)
		}
	}
	must(t, e.removeLeftovers(deadline(t, waitTimeout), tc))
}

// TestStopWhileEngineHangs checks that a node stops within seconds even if its engine does not respond. After a
// restart it must adopt the running job and remove the leftover container.
func TestStopWhileEngineHangs(t *testing.T) {
	t.Parallel()
	proxy := newEngineProxy(t)
	tc, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--docker-socket", proxy.socket, "--lost-after", "2m"}})
	n := tc.Nodes[0]
	c, r := nodeClient(t, n), repository(t)
	created := trigger(t, c, r, commit(t, r, inBusybox+"steps: [{command: while test ! -e go; do sleep 0.1; done}]\n"))
	jobContainer := e.container(t, awaitRunning(t, c, created.ID, "build").ID)
	listWarm := func(ctx context.Context) ([]container.Summary, error) {
		found, err := e.api.ContainerList(ctx, client.ContainerListOptions{
			All: true, Filters: e.labelFilter("narwhal.role=warm"),
		})
		return found.Items, err
	}
	var warmID string // a pre-warmed container
	await(t, "a pre-warmed container", func(ctx context.Context) (bool, error) {
		found, err := listWarm(ctx)
		for _, warm := range found {
			if warm.ID != jobContainer.ID { // a container keeps its labels when a job takes it
				warmID = warm.ID
			}
		}
		return warmID != "", err
	})

	proxy.hang.Lock()
	start, logStart := time.Now(), len(n.Log())
	err := n.Stop()
	took := time.Since(start)
	proxy.hang.Unlock()
	must(t, err)
	if took > 25*time.Second { // 5 s for the engine, and slack for a busy machine
		t.Errorf("the node took %s to stop", took)
	}
	if !deferredCleanup.MatchString(n.Log()[logStart:]) {
		t.Error("the node did not log that it deferred the cleanup")
	}

	must(t, n.Start(deadline(t, waitTimeout)))
	await(t, "the leftover container to be removed", func(ctx context.Context) (bool, error) {
		found, err := listWarm(ctx)
		for _, c := range found {
			if c.ID == warmID {
				return false, nil
			}
		}
		return err == nil, err
	})
	touchInWorkspace(t, jobContainer, "go")
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	if j := job(t, b, "build"); len(j.Attempts) != 1 {
		t.Errorf("the job was not adopted: %s", summarize(b))
	}
}
