package main

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// healFault is a fault of the benchmark heal.
type healFault struct {
	name     string
	isOutage bool
	inject   func(context.Context) (repair func() error, err error)
}

// healHost is a node, a worker or a pool's machine.
type healHost struct {
	pid  int
	dir  string
	node *testcluster.Node // nil unless it is a node
}

type hostFault func(healHost) (repair func() error, err error)

func (s *healSite) faults() []healFault {
	brokenGit := func(h healHost) (func() error, error) { return s.git.Break(h.pid, testcluster.GitCrashes) }
	readOnly := func(h healHost) (func() error, error) { return testcluster.MountReadOnly(h.dir) }

	engine := func(fault testcluster.EngineFault) hostFault {
		return func(h healHost) (func() error, error) {
			repair := s.engine.Break(h.pid, fault)
			return func() error { repair(); return nil }, nil
		}
	}

	clock := func(offset time.Duration) hostFault {
		return func(h healHost) (func() error, error) {
			return func() error { return h.node.SetClock(0) }, h.node.SetClock(offset)
		}
	}

	return []healFault{
		s.onHost("leader", "git", brokenGit),
		s.onHost("leader", "read_only", readOnly),
		s.onHost("leader", "engine_hangs", engine(testcluster.EngineHangs)),
		s.onHost("leader", "clock_ahead", clock(365*24*time.Hour)),
		s.onHost("follower", "engine_refuses", engine(testcluster.EngineRefuses)),
		s.onHost("follower", "clock_behind", clock(-24*time.Hour)),
		s.onHost("worker", "git", brokenGit),
		s.onHost("worker", "read_only", readOnly),
		s.onHost("worker", "create_hangs", engine(testcluster.EngineHangsInCreate)),
		s.onHost("machine", "git", brokenGit),

		s.forge.gitOutage.fault("git_server_down", http.StatusBadGateway),
		s.forge.apiOutage.fault("forge_api_down", http.StatusServiceUnavailable),
		s.registryOutage.fault("registry_down", http.StatusServiceUnavailable),
		s.registryOutage.fault("registry_rate_limit", http.StatusTooManyRequests),
	}
}

func (s *healSite) onHost(role, name string, inject hostFault) healFault {
	return healFault{name: role + "_" + name, inject: func(ctx context.Context) (func() error, error) {
		host, err := s.host(ctx, role)
		if err != nil {
			return nil, err
		}
		return inject(host)
	}}
}

func (s *healSite) host(ctx context.Context, role string) (healHost, error) {
	switch role {
	case "worker":
		return healHost{pid: s.worker.PID(), dir: s.worker.Dir}, nil
	case "machine":
		if machines := s.pool.Machines(); len(machines) > 0 {
			return healHost{pid: machines[0].PID(), dir: machines[0].Dir}, nil
		}
		return healHost{}, errors.New("the pool has no machine")
	}

	n, err := s.cluster.Leader(ctx)
	if err != nil {
		return healHost{}, err
	}

	if nodes := s.cluster.Nodes; role == "follower" {
		n = nodes[(slices.Index(nodes, n)+1)%len(nodes)]
	}
	return healHost{n.PID(), n.Dir, n}, nil
}

// outage makes a server respond with an error status.
type outage struct{ status atomic.Int64 }

func (o *outage) wrap(server http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if status := int(o.status.Load()); status != 0 {
			http.Error(w, http.StatusText(status), status)
			return
		}
		server.ServeHTTP(w, r)
	})
}

func (o *outage) fault(name string, status int64) healFault {
	return healFault{name: name, isOutage: true, inject: func(context.Context) (func() error, error) {
		o.status.Store(status)
		return func() error { o.status.Store(0); return nil }, nil
	}}
}
