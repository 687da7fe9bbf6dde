package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	repoName        = "chaos/load"
	buildsPerSecond = 1.5  // maximum rate of new builds
	maxBuilds       = 9000 // in total; a cluster retains 10,000
	maxActiveBuilds = 60   // unfinished builds at a time
	linesPerJob     = 10
	requestTimeout  = 5 * time.Second
)

// step prints lines for a second, and records in the ledger when it starts and when it has printed
// them all. It calls date in an assignment, so that it records nothing if date is killed.
const step = `
      - command: |
          now=$(date +%s%N); echo "$NARWHAL_JOB $NARWHAL_ATTEMPT started $now" >> LEDGER
          i=0; while [ $i -lt LINES ]; do echo "line $i"; i=$((i+1)); sleep 0.1; done
          now=$(date +%s%N); echo "$NARWHAL_JOB $NARWHAL_ATTEMPT printed $now" >> LEDGER`

// pipelines holds the narwhal.yml variants of the load: a single job; two jobs that pass an artifact (the first
// retries writing it while the disk is full); a matrix; and a job that must not run twice.
var pipelines = []string{
	"jobs:\n  one:\n    steps:" + step,
	"jobs:\n  one:\n    artifacts: {paths: [made]}\n    steps:\n      - command: until seq 9999 > made; do sleep 0.1; done" + step +
		"\n  two:\n    needs: [one]\n    steps:\n      - command: seq 9999 | cmp - made" + step,
	"jobs:\n  one:\n    matrix: {n: ['1', '2', '3']}\n    steps:" + step,
	"on_node_loss: fail\njobs:\n  one:\n    steps:" + step,
}

// load creates builds, polls them and cancels some.
type load struct {
	config Config
	repo   *testcluster.Repository
	shas   []string
	random *rand.Rand // used only by run

	mu       sync.Mutex
	requests []*buildRequest
	history  []operation

	followers sync.WaitGroup
}

// buildRequest is a client's request for one build.
type buildRequest struct {
	key      string
	index    int // in load.requests
	pipeline int
	build    fsm.BuildID  // 0 until it is accepted
	canceled bool         // the client tried to cancel the build
	lifetime span         // from the first request until a client saw the build finished
	follower *logFollower // follows the first job's log; may be nil
}

func newLoad(config Config) (*load, error) {
	l := &load{config: config, random: rand.New(rand.NewPCG(config.Seed, 1))} //nolint:gosec // seeded for repeatability
	var err error
	if l.repo, err = testcluster.NewRepository(filepath.Join(config.Dir, "repository"), repoName); err != nil {
		return nil, err
	}
	for i, pipeline := range pipelines {
		text := strings.NewReplacer("LEDGER", config.ledgerPath(), "LINES", strconv.Itoa(linesPerJob)).Replace(pipeline)
		sha, err := l.repo.Commit(fmt.Sprintf("kind %d", i), map[string]string{
			"narwhal.yml": "name: chaos\nresources: {cpu: 100m, memory: 16Mi}\n" + text + "\n",
		})
		if err != nil {
			return nil, err
		}
		l.shas = append(l.shas, sha)
	}
	return l, nil
}

// run starts builds until loadCtx is done. A request that has been started is retried until it succeeds or sendCtx
// is done.
func (l *load) run(loadCtx, sendCtx context.Context) error {
	limit := rate.NewLimiter(rate.Limit(min(buildsPerSecond, maxBuilds/l.config.Duration.Seconds())), 1)
	var clients errgroup.Group
	clients.SetLimit(maxActiveBuilds)
	for limit.Wait(loadCtx) == nil {
		req := &buildRequest{key: client.NewKey(), pipeline: l.random.IntN(len(pipelines)), lifetime: span{from: time.Now()}}
		cancels, follows := l.random.IntN(20) == 0, l.random.IntN(5) == 0
		l.mu.Lock()
		req.index = len(l.requests)
		l.requests = append(l.requests, req)
		l.mu.Unlock()
		clients.Go(func() error { return l.runClient(loadCtx, sendCtx, req, cancels, follows) })
	}
	return clients.Wait()
}

// runClient creates a build and polls it until it finishes or the faults end. It may also follow the build's log or
// cancel the build.
func (l *load) runClient(loadCtx, sendCtx context.Context, req *buildRequest, cancels, follows bool) error {
	if err := l.create(sendCtx, req); err != nil {
		return err
	}
	for poll := 0; loadCtx.Err() == nil; poll++ {
		b, _ := l.read(loadCtx, req)
		if job, planned := firstRunJob(b); planned && follows && req.follower == nil {
			req.follower = l.followLog(sendCtx, job)
		}
		if b.Status.Terminal() {
			return nil
		}
		if cancels && poll == 1 {
			l.cancel(loadCtx, req)
		}
		backoff.Sleep(loadCtx, 700*time.Millisecond)
	}
	return nil
}

// newClient returns a client for the nodes that are running.
func (l *load) newClient(retryFor time.Duration) (*client.Client, error) {
	var addrs []string
	for _, n := range l.config.Cluster.Nodes {
		if n.Running() {
			addrs = append(addrs, n.API)
		}
	}
	return client.New(client.Config{Addrs: addrs, Token: l.config.Cluster.Nodes[0].Token, Patience: retryFor})
}

// create requests the build, and retries with the same idempotency key until it is accepted.
func (l *load) create(ctx context.Context, req *buildRequest) error {
	call := now()
	for {
		c, err := l.newClient(requestTimeout)
		if err == nil {
			var b api.Build
			callCtx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
			b, err = c.CreateBuild(callCtx, api.NewBuild{Repo: repoName, CloneURL: l.repo.URL(),
				SHA: l.shas[req.pipeline], Ref: "refs/heads/main"}, req.key)
			cancel()
			if err == nil {
				l.record(req, operation{kind: "create", call: call}, b)
				return nil
			}
		}
		var p *api.Problem
		if errors.As(err, &p) && p.Status < 500 {
			return fmt.Errorf("create a build: %w", err) // a retry would fail too
		}
		if !backoff.Sleep(ctx, 100*time.Millisecond) {
			return errors.Join(ctx.Err(), err)
		}
	}
}

// read makes a consistent read of the build and reports whether it got a response. A failed read is not a violation.
func (l *load) read(ctx context.Context, req *buildRequest) (api.Build, bool) {
	c, err := l.newClient(time.Nanosecond)
	if err != nil {
		return api.Build{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	call := now()
	b, err := c.BuildConsistent(ctx, req.build)
	var p *api.Problem
	switch {
	case errors.As(err, &p) && p.Code == api.CodeNotFound:
		l.record(req, operation{kind: "read", call: call}, api.Build{}) // an accepted build has disappeared
	case err != nil:
		return b, false
	default:
		l.record(req, operation{kind: "read", call: call}, b)
	}
	return b, true
}

func (l *load) cancel(ctx context.Context, req *buildRequest) {
	c, err := l.newClient(time.Nanosecond)
	if err != nil {
		return
	}
	l.mu.Lock()
	req.canceled = true // the request may take effect even if it fails
	l.mu.Unlock()
	ctx, stop := context.WithTimeout(ctx, requestTimeout)
	defer stop()
	call := now()
	if b, err := c.CancelBuild(ctx, req.build); err == nil {
		l.record(req, operation{kind: "cancel", call: call}, b)
	}
}

// record adds an operation and its response to the history.
func (l *load) record(req *buildRequest, op operation, b api.Build) {
	op.request, op.ret, op.build, op.status = req.index, now(), b.ID, b.Status
	l.mu.Lock()
	defer l.mu.Unlock()
	if req.build == 0 {
		req.build = b.ID
	}
	if req.lifetime.to.IsZero() && b.Status.Terminal() {
		req.lifetime.to = time.Now()
	}
	l.history = append(l.history, op)
}

func (l *load) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.requests)
}

// finish waits until all builds have finished, and reads each one a last time.
func (l *load) finish(ctx context.Context) error {
	c, err := l.newClient(time.Minute)
	if err != nil {
		return err
	}
	err = testcluster.Await(ctx, "all builds to finish", func(ctx context.Context) (bool, error) {
		s, err := c.Status(ctx)
		if err != nil {
			return false, err
		}
		return s.Builds.Live == 0, fmt.Errorf("%d builds unfinished, %d jobs queued, %d jobs assigned",
			s.Builds.Live, s.Jobs.Queued, s.Jobs.Placed)
	})
	if err != nil {
		return err
	}
	l.followers.Wait()
	for _, req := range l.requests {
		if _, ok := l.read(ctx, req); !ok {
			return fmt.Errorf("cannot read build %d", req.build)
		}
	}
	return nil
}

// expectedOutput returns the output of one job's step.
func expectedOutput() string {
	var text strings.Builder
	for i := range linesPerJob {
		fmt.Fprintf(&text, "line %d\n", i)
	}
	return text.String()
}
