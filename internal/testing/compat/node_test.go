package compat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// nodeTimeout bounds all the work with one node. It is reached only if the node hangs.
const nodeTimeout = 3 * time.Minute

// smallJobs lets a pipeline's jobs run on a small machine.
const smallJobs = "resources: {cpu: 50m, memory: 16Mi}\n"

// node is a one-node cluster with the process executor.
type node struct {
	*testcluster.Node
	cluster *testcluster.Cluster
	client  *client.Client
	pools   string // the entries of its pools file
}

// startNode starts a node on a new data directory. The caller closes its cluster.
func startNode(ctx context.Context, binary string, flags ...string) (*node, error) {
	dir, err := os.MkdirTemp(scratchDir, "cluster")
	if err != nil {
		return nil, err
	}
	// archiveBuilds sends thousands of requests as fast as the node responds.
	args := append([]string{"--rate-limit", "1000000"}, flags...)
	cluster, err := testcluster.Start(ctx, testcluster.Options{Binary: binary, Dir: dir, Nodes: 1, Args: args})
	if err != nil {
		return nil, err
	}
	n := &node{Node: cluster.Nodes[0], cluster: cluster}
	if n.client, err = n.Client(); err != nil {
		return nil, errors.Join(err, cluster.Close())
	}
	return n, nil
}

// newRepository creates an empty git repository.
func newRepository(name string) (*testcluster.Repository, error) {
	dir, err := os.MkdirTemp(scratchDir, "repository")
	if err != nil {
		return nil, err
	}
	return testcluster.NewRepository(filepath.Join(dir, name), name)
}

// build commits a narwhal.yml, builds it and waits for the result.
func (n *node) build(ctx context.Context, repo *testcluster.Repository, file string) (api.Build, error) {
	build, err := n.submit(ctx, repo, file)
	if err != nil {
		return build, err
	}
	return n.follow(ctx, build.ID, hasEnded)
}

// submit commits a narwhal.yml and creates its build.
func (n *node) submit(ctx context.Context, repo *testcluster.Repository, file string) (api.Build, error) {
	sha, err := repo.Commit("Update the pipeline", map[string]string{"narwhal.yml": smallJobs + file})
	if err != nil {
		return api.Build{}, err
	}
	commit := api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: sha, Ref: "refs/heads/main"}
	return n.client.CreateBuild(ctx, commit, client.NewKey())
}

var errReached = errors.New("the build has reached the awaited state")

// follow waits until a build meets a condition or has ended.
func (n *node) follow(ctx context.Context, id fsm.BuildID, reached func(api.Build) bool) (build api.Build, err error) {
	err = n.client.FollowBuild(ctx, id, func(b api.Build) error {
		if build = b; reached(b) {
			return errReached
		}
		return nil
	})
	if errors.Is(err, errReached) {
		return build, nil
	}
	return build, err
}

func hasEnded(b api.Build) bool { return b.Status.Terminal() }

// artifact returns a file from the artifacts of a job.
func (n *node) artifact(ctx context.Context, job fsm.JobID, path string) ([]byte, error) {
	file, err := n.client.Artifact(ctx, job, 0, path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(file)
}

// state returns the node's replicated state.
func (n *node) state(ctx context.Context) (*fsm.State, error) {
	_, body, err := n.client.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return fsm.Restore(body)
}

// fetch returns the body of a successful GET request.
func (n *node) fetch(ctx context.Context, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.API+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+n.Token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return io.ReadAll(resp.Body)
}

// nodeSample is read from a new node after its first builds.
type nodeSample struct {
	openAPI      []byte
	metrics      metricSet
	jobVariables map[string]string
}

func sampleNode(ctx context.Context, v *version) (s nodeSample, err error) {
	binary, err := v.binary()
	if err != nil {
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeTimeout)
	defer cancel()

	var flags []string
	hasPools := v.has(release.Third)
	if hasPools {
		flags = []string{"--pools-file", "testdata/pools.yml"}
	}
	n, err := startNode(ctx, binary, flags...)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, n.cluster.Close()) }()
	if s.jobVariables, err = readJobVariables(ctx, v, n); err != nil {
		return s, err
	}
	if s.openAPI, err = n.fetch(ctx, "/api/v1/openapi.json"); err != nil {
		return s, err
	}
	s.metrics, err = scrapeAfterBuild(ctx, n, hasPools)
	return s, err
}
