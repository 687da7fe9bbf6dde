package e2e

import (
	"context"
	"net"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// stuck is a way to the machine's engine. While still is held the engine seems to hang: it
// takes connections and calls, and answers none.
type stuck struct {
	socket string
	still  sync.RWMutex
}

func newStuck(t *testing.T) *stuck {
	t.Helper()
	s := &stuck{socket: filepath.Join(t.TempDir(), "sock")}
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", s.socket)
	must(t, err)
	var ways sync.WaitGroup
	ways.Go(func() {
		for {
			near, err := ln.Accept()
			if err != nil {
				return // it is closed
			}
			ways.Go(func() { s.carry(near) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		ways.Wait()
	})
	return s
}

func (s *stuck) carry(near net.Conn) {
	defer func() { _ = near.Close() }()
	far, err := net.Dial("unix", "/var/run/docker.sock")
	if err != nil {
		return
	}
	defer func() { _ = far.Close() }()
	var back sync.WaitGroup
	back.Go(func() {
		s.pass(near, far)
		_ = near.Close()
	})
	s.pass(far, near)
	_ = far.Close()
	back.Wait()
}

func (s *stuck) pass(to, from net.Conn) {
	buf := make([]byte, 32<<10)
	for {
		n, err := from.Read(buf)
		s.still.RLock()
		if n > 0 && err == nil {
			_, err = to.Write(buf[:n])
		}
		s.still.RUnlock()
		if err != nil {
			return // the other end hears of it
		}
	}
}

// TestStopWhileTheEngineHangs: a node that is told to end does so within seconds, though its
// engine answers nobody. The next one goes on with the job, and removes what was left.
func TestStopWhileTheEngineHangs(t *testing.T) {
	t.Parallel()
	way := newStuck(t)
	l, e := dockerCluster(t, testcluster.Options{Nodes: 1, Args: []string{"--docker-socket", way.socket, "--lost-after", "2m"}})
	n := l.Nodes[0]
	c, r := nodeClient(t, n), repository(t)
	made := trigger(t, c, r, commit(t, r, inBusybox+"steps: [{command: while test ! -e go; do sleep 0.1; done}]\n"))
	works := e.container(t, running(t, c, made.ID, "build").ID)
	ahead := func(ctx context.Context) ([]container.Summary, error) {
		return e.api.ContainerList(ctx, container.ListOptions{All: true, Filters: e.labelled("narwhal.role=warm")})
	}
	var left string // a container for the next job
	await(t, "a container to be made ahead", func(ctx context.Context) (bool, error) {
		found, err := ahead(ctx)
		if len(found) > 0 {
			left = found[0].ID
		}
		return left != "", err
	})

	way.still.Lock()
	began, said := time.Now(), len(n.Log())
	err := n.Stop()
	took := time.Since(began)
	way.still.Unlock()
	must(t, err)
	if took > 25*time.Second { // it gives the engine 5 s; a busy machine takes its time for the rest
		t.Errorf("the node took %s to end", took)
	}
	if !strings.Contains(n.Log()[said:], "to the next start") {
		t.Error("the node does not say that it has left something")
	}

	must(t, n.Start(deadline(t, patience)))
	await(t, "what was left to be removed", func(ctx context.Context) (bool, error) {
		found, err := ahead(ctx)
		for _, c := range found {
			if c.ID == left {
				return false, nil
			}
		}
		return err == nil, err
	})
	put(t, works, "go")
	b := ended(t, c, made.ID)
	wantStatus(t, b, fsm.Passed)
	if j := job(t, b, "build"); len(j.Attempts) != 1 {
		t.Errorf("the job was not gone on with: %s", outline(b))
	}
}
