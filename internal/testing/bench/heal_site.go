package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/google/go-containerregistry/pkg/registry"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/chaos"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	healRepo = "bench/heal"
	// healRegistry is in the engine's network namespace.
	healRegistry = "127.0.0.1:5000"
	healImage    = healRegistry + "/heal:1"
)

// healPipeline has a job for each host: one fills a node or the worker by half, so that they spread.
const healPipeline = `jobs:
  test:
    parallel: 4
    image: ` + healImage + `
    pull: always
    resources: {cpu: 1, memory: 32Mi}
    steps: [{command: sleep 1}]
  on-pool:
    labels: {kind: pool}
    resources: {cpu: 100m, memory: 32Mi}
    steps: [{command: sleep 1}]
`

// healSite is three nodes, a worker and a pool, with the servers that their builds need.
type healSite struct {
	*bench
	forge          *forge
	git            *testcluster.BreakableGit
	engine         *testcluster.BreakableEngine
	worker         *testcluster.Worker
	pool           *testcluster.Pool
	registryOutage outage

	pushes   int
	cleanups []func() error
}

func (s *healSite) start(ctx context.Context) error {
	logf("building narwhal")
	if err := testcluster.BuildWithClock(ctx, ".", s.binary()); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, healPatience)
	defer cancel()

	for _, step := range []func(context.Context) error{s.startGit, s.startEngine, s.startNodes, s.startWorker} {
		if err := step(ctx); err != nil {
			return err
		}
	}

	p, err := s.commit()
	if err == nil {
		_, err = s.forge.build(ctx, p)
	}
	return err
}

func (s *healSite) close() (err error) {
	for _, cleanup := range slices.Backward(s.cleanups) {
		err = errors.Join(err, cleanup())
	}
	return err
}

func (s *healSite) onClose(cleanup func()) {
	s.cleanups = append(s.cleanups, func() error { cleanup(); return nil })
}

func (s *healSite) startGit(context.Context) (err error) {
	if s.forge, err = startForge(s.bench); err != nil {
		return err
	}
	s.onClose(s.forge.server.Close)

	if s.repo, err = testcluster.NewRepository(s.forge.dir(healRepo), healRepo); err != nil {
		return err
	}

	s.git, err = testcluster.NewBreakableGit(filepath.Join(s.dir, "git"))
	return err
}

// startEngine also starts the registry.
func (s *healSite) startEngine(ctx context.Context) error {
	engine, err := testcluster.StartEngine(ctx, []string{chaos.Image})
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, engine.Close)

	if s.engine, err = testcluster.NewBreakableEngine(filepath.Join(s.dir, "engine"), engine.Socket()); err != nil {
		return err
	}
	s.onClose(s.engine.Close)

	server := httptest.NewUnstartedServer(s.registryOutage.wrap(registry.New(registry.Logger(log.New(io.Discard, "", 0)))))
	_ = server.Listener.Close()
	if server.Listener, err = engine.Listen(healRegistry); err != nil {
		return err
	}
	server.Start()
	s.onClose(server.Close)

	host := "--host=unix://" + engine.Socket()
	if _, err := runIn(ctx, s.dir, "docker", host, "tag", chaos.Image, healImage); err != nil {
		return err
	}
	_, err = runIn(ctx, s.dir, "docker", host, "push", healImage)
	return err
}

func (s *healSite) startNodes(ctx context.Context) (err error) {
	if s.pool, err = testcluster.NewPool(filepath.Join(s.dir, "pool"), 1, 1); err != nil {
		return err
	}

	host := s.forge.server.Listener.Addr().String()
	s.cluster, err = testcluster.Start(ctx, testcluster.Options{
		Binary: s.binary(), Dir: filepath.Join(s.dir, "nodes"), Executor: "docker", Protocol: "http",
		Clocks: make([]time.Duration, 3), Env: []string{s.git.Env()},
		Args: []string{
			"--github-host", host, "--webhook-secret", webhookSecret, "--pools-file", s.pool.File,
			"--cpu", "2", "--catch-up=false", "--docker-socket", s.engine.Socket, "--job-firewall=false",
		},
	})
	if err != nil {
		return err
	}
	s.cleanups = append(s.cleanups, s.cluster.Close, s.pool.Serve(ctx, s.cluster))

	if s.client, err = s.cluster.Client(); err != nil {
		return err
	}
	return s.client.SetForge(ctx, host, api.NewForge{Kind: "github", URL: s.forge.server.URL + "/api/v3", Token: forgeToken})
}

func (s *healSite) startWorker(ctx context.Context) error {
	request := api.NewWorkerToken{Name: "heal", Trust: []fsm.TrustLevel{fsm.TrustRepository}}
	token, err := s.client.CreateWorkerToken(ctx, request, client.NewKey())
	if err != nil {
		return err
	}

	if s.worker, err = s.cluster.NewWorker(s.cluster.Nodes[0].API, token.Secret, "--docker-socket", s.engine.Socket); err != nil {
		return err
	}
	return s.worker.Start(ctx)
}

// commit creates a commit on a new branch, so that no build replaces another.
func (s *healSite) commit() (p push, err error) {
	s.pushes++
	p = push{repo: healRepo, branch: fmt.Sprint("change-", s.pushes), before: strings.Repeat("0", 40)}

	if p.after, err = s.repo.Commit(p.branch, map[string]string{"narwhal.yml": healPipeline, "README": p.branch}); err != nil {
		return p, err
	}
	_, err = s.repo.Git("branch", p.branch, p.after)
	return p, err
}
