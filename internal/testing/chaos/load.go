package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	repoName                 = "chaos/load"
	buildsPerSecond          = 1.5 // maximum rate of new builds
	containerBuildsPerSecond = 0.5 // the same with Docker
	maxActiveBuilds          = 60  // unfinished builds at a time
	requestTimeout           = 5 * time.Second
)

// placements holds the labels that builds require, in their proportions.
var placements = []string{"", "", "", workerLabels, workerLabels, poolLabels}

// load creates builds, polls them and cancels some.
type load struct {
	config Config
	repo   *testcluster.Repository
	shas   map[string][]string // by labels and pipeline
	random *rand.Rand          // used only by run
	addrs  []string            // the API addresses of Config.Cluster.Nodes, which never change
	token  string              // unlike the admin token, it outlasts a key rotation

	tree     *workingTree
	segments segmentWatcher

	paused sync.RWMutex // locked for reading while a build is being created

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
	labels   string       // one of placements; a job without labels may run anywhere
	build    fsm.BuildID  // 0 until it is accepted
	canceled bool         // the client tried to cancel the build
	lifetime span         // from the first request until a client saw the build finished
	follower *logFollower // follows the first job's log; may be nil

	retryOf    *fsm.JobID // the job whose checkpoint this build starts from, or nil
	rejected   error      // why the retry from this build's checkpoint was rejected
	rejectedAt time.Time
}

func newLoad(ctx context.Context, config Config) (*load, error) {
	l := &load{config: config, random: rand.New(rand.NewPCG(config.Seed, 1))} //nolint:gosec // seeded for repeatability
	for _, n := range config.Cluster.Nodes {
		l.addrs = append(l.addrs, n.API)
	}
	admin, err := config.Cluster.Client()
	if err != nil {
		return nil, err
	}
	created, err := admin.CreateToken(ctx, api.NewToken{Name: "load", Role: fsm.RoleDeveloper}, client.NewKey())
	if err != nil {
		return nil, err
	}
	l.token = created.Secret
	if created, err = admin.CreateToken(ctx, api.NewToken{Name: "segments", Role: fsm.RoleAdmin}, client.NewKey()); err != nil {
		return nil, err
	}
	l.segments = segmentWatcher{token: created.Secret, seen: make(map[string]bool)}
	if l.tree, err = newWorkingTree(config); err != nil {
		return nil, err
	}
	if l.repo, err = testcluster.NewRepository(filepath.Join(config.Dir, repoName+".git"), repoName); err != nil {
		return nil, err
	}

	l.shas = make(map[string][]string)
	for _, labels := range slices.Compact(slices.Clone(placements)) {
		for i, pipeline := range pipelines {
			files := map[string]string{"narwhal.yml": labels + config.pipelineFile(pipeline)}
			sha, err := l.repo.Commit(fmt.Sprintf("kind %d %s", i, labels), files)
			if err != nil {
				return nil, err
			}
			l.shas[labels] = append(l.shas[labels], sha)
		}
	}
	return l, nil
}

// run starts builds until loadCtx is done. A request that has been started is retried until it succeeds or sendCtx
// is done.
func (l *load) run(loadCtx, sendCtx context.Context) error {
	limit := rate.NewLimiter(buildsPerSecond, 1)
	if l.config.Services != nil {
		limit.SetLimit(containerBuildsPerSecond)
	}
	var clients errgroup.Group
	clients.SetLimit(maxActiveBuilds)
	for limit.Wait(loadCtx) == nil {
		req := &buildRequest{key: client.NewKey(), pipeline: l.random.IntN(len(pipelines)), lifetime: span{from: time.Now()}}
		cancels, follows := l.random.IntN(20) == 0, l.random.IntN(5) == 0
		if l.config.hasWorkers() {
			req.labels = placements[l.random.IntN(len(placements))]
		}
		l.add(req)
		clients.Go(func() error { return l.runClient(loadCtx, sendCtx, req, cancels, follows) })
	}
	return clients.Wait()
}

func (l *load) add(req *buildRequest) {
	l.mu.Lock()
	defer l.mu.Unlock()
	req.index = len(l.requests)
	l.requests = append(l.requests, req)
}

// runClient creates a build and polls it. If the build asks for a retry from its checkpoint, it does the same with that.
func (l *load) runClient(loadCtx, sendCtx context.Context, req *buildRequest, cancels, follows bool) error {
	if err := l.create(sendCtx, req); err != nil {
		return err
	}
	b := l.poll(loadCtx, sendCtx, req, cancels, follows)
	job, ok := awaitsRetry(req, b)
	if !ok {
		return nil
	}
	retry, err := l.retryFromStep(sendCtx, req, job)
	if retry != nil {
		l.poll(loadCtx, sendCtx, retry, false, follows)
	}
	return err
}

// poll reads a build until it finishes or the faults end, and returns it if it has finished. It may also follow the
// build's log or cancel the build.
func (l *load) poll(loadCtx, sendCtx context.Context, req *buildRequest, cancels, follows bool) api.Build {
	for poll := 0; loadCtx.Err() == nil; poll++ {
		b, _ := l.read(loadCtx, req)
		if job, planned := firstRunJob(b); planned && follows && req.follower == nil {
			req.follower = l.followLog(sendCtx, job)
		}
		if b.Status.Terminal() {
			return b
		}
		if cancels && poll == 1 {
			l.cancel(loadCtx, req)
		}
		backoff.Sleep(loadCtx, 700*time.Millisecond)
	}
	return api.Build{}
}

// newClient returns a client for the nodes that are running.
func (l *load) newClient(retryFor time.Duration) (*client.Client, error) {
	var addrs []string
	for i, n := range l.config.Cluster.Nodes {
		if n.Running() {
			addrs = append(addrs, l.addrs[i])
		}
	}
	return client.New(client.Config{Addrs: addrs, Token: l.token, Patience: retryFor})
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

// pause holds back new builds until resume is called, and waits until all others have finished. The caller must call
// resume even if there is an error.
func (l *load) pause(ctx context.Context) (resume func(), err error) {
	l.paused.Lock()
	return l.paused.Unlock, l.awaitIdle(ctx)
}

func (l *load) awaitIdle(ctx context.Context) error {
	c, err := l.newClient(time.Minute)
	if err != nil {
		return err
	}
	return testcluster.Await(ctx, "all builds to finish", func(ctx context.Context) (bool, error) {
		l.cancelHeldRetries(ctx)
		l.approveInterrupted(ctx, c)
		s, err := c.Status(ctx)
		if err != nil {
			return false, err
		}
		return s.Builds.Live == 0, fmt.Errorf("%d builds unfinished, %d jobs queued, %d jobs assigned",
			s.Builds.Live, s.Jobs.Queued, s.Jobs.Placed)
	})
}

// finish waits until all builds have finished, and reads each one a last time.
func (l *load) finish(ctx context.Context) error {
	if err := l.awaitIdle(ctx); err != nil {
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
