package drill

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
)

// Repo is the name of the repository that a drill builds.
const Repo = "narwhal/drill"

// maxConcurrentRequests limits the requests that create builds.
const maxConcurrentRequests = 16

// load creates the builds of a drill. They all build the same commit.
type load struct {
	client    *client.Client
	seed      fsm.BuildID // the first build; the others are retries of it
	requested int         // number of builds requested after the seed
}

// newLoad pushes the commit, and waits until its first build has passed.
func (d *drill) newLoad(ctx context.Context) (*load, error) {
	d.Logf("running a first build")
	seed, err := d.push(ctx)
	if err != nil {
		return nil, err
	}
	b, err := waitBuild(ctx, d.Client, seed)
	if err != nil {
		return nil, err
	}
	if b.Status != fsm.Passed {
		return nil, fmt.Errorf("the first build %s before any fault was injected; see `narwhal build %d`: %s",
			b.Status, b.ID, b.Reason)
	}
	return &load{client: d.Client, seed: seed}, nil
}

func (d *drill) push(ctx context.Context) (id fsm.BuildID, err error) {
	scratch, err := os.MkdirTemp("", "narwhal-drill-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	repo, err := localcluster.NewRepository(filepath.Join(scratch, "repository"), Repo)
	if err != nil {
		return 0, err
	}
	if _, err := repo.Commit("Add a job that sleeps briefly", map[string]string{"narwhal.yml": d.pipelineFile()}); err != nil {
		return 0, err
	}
	out := filepath.Join(scratch, "bundle")
	if err := os.Mkdir(out, 0o700); err != nil {
		return 0, err
	}
	created, err := bundle.Create(ctx, repo.Dir, "HEAD", out)
	if err != nil {
		return 0, err
	}
	pushed, err := d.Client.Push(ctx, client.Push{
		Repo: Repo, SHA: created.SHA, Ref: created.Ref, Message: created.Message, Author: created.Author,
		Key: client.NewKey(), Size: created.Size,
		Open: func() (io.ReadCloser, error) { return os.Open(created.Path) },
	})
	return pushed.Build.ID, err
}

// pipelineFile returns the narwhal.yml of the load. Its concurrency group limits the running jobs to Config.Running,
// regardless of the nodes' capacity. The jobs take between 0.2 and 4.0 seconds, so they finish at different times
// and the scheduler always has a job to assign.
func (d *drill) pipelineFile() string {
	image := ""
	if d.Image != "" {
		image = "image: " + strconv.Quote(d.Image) + "\n"
	}
	return fmt.Sprintf(`name: drill
%sresources: {cpu: 50m, memory: 32Mi}
concurrency: {group: drill, limit: %d}
steps:
  - name: wait
    command: tenths=$((2 + NARWHAL_BUILD %% 20 * 2)); sleep $((tenths / 10)).$((tenths %% 10))
`, image, d.Running)
}

// start requests n builds and returns when all have been accepted.
func (l *load) start(ctx context.Context, n int) ([]fsm.BuildID, error) {
	ids := make([]fsm.BuildID, n)
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentRequests)
	for i := range ids {
		group.Go(func() error {
			b, err := l.client.RetryBuild(ctx, l.seed, client.NewKey())
			ids[i] = b.ID
			return err
		})
	}
	l.requested += n
	return ids, group.Wait()
}

// waitRunning waits until the given number of jobs is running and all builds have been planned.
func (l *load) waitRunning(ctx context.Context, running int) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	description := fmt.Sprintf("%d jobs to run concurrently (the nodes may lack the capacity)", running)
	return localcluster.Await(ctx, description, func(ctx context.Context) (bool, error) {
		live := 0
		for _, status := range []fsm.Status{fsm.Queued, fsm.Assigned, fsm.Running} {
			page, err := l.client.Jobs(ctx, client.Filter{Status: status, Limit: 200})
			if err != nil {
				return false, err
			}
			for _, j := range page.Jobs {
				if j.Repo == Repo && j.Kind == fsm.KindPlan {
					return false, errors.New("builds are still being planned")
				}
				if j.Repo == Repo && status == fsm.Running {
					live++
				}
			}
		}
		return live >= running, fmt.Errorf("%d jobs are running", live)
	})
}

// countExtra returns the number of builds beyond those that were requested.
func (l *load) countExtra(ctx context.Context) (int, error) {
	found := 0
	filter := client.Filter{Repo: Repo, Limit: 200}
	for {
		page, err := l.client.Builds(ctx, filter)
		if err != nil {
			return 0, err
		}
		for _, b := range page.Builds {
			if b.ID == l.seed {
				return max(0, found-l.requested), nil
			}
			found++
		}
		if page.Next == 0 {
			return 0, fmt.Errorf("build %d, the first build of the drill, no longer exists", l.seed)
		}
		filter.Before = page.Next
	}
}

// waitBuild waits until a build has finished.
func waitBuild(ctx context.Context, c *client.Client, id fsm.BuildID) (last api.Build, err error) {
	err = c.FollowBuild(ctx, id, func(b api.Build) error { last = b; return nil })
	if err != nil {
		err = fmt.Errorf("follow build %d: %w", id, err)
	}
	return last, err
}
