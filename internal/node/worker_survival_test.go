package node_test

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/internal/worker/remote"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestWorkersSurviveOperatorActions(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	checkWorkersSurvive(t, []string{"rotate", "replace-all", startWorkers, "restore-empty"})
}

// TestWorkersSurviveAnySequence performs each action twice, in an order that depends on the seed.
func TestWorkersSurviveAnySequence(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	seed, err := strconv.ParseUint(cmp.Or(os.Getenv("NARWHAL_TEST_SEED"), "1"), 10, 64)
	must(t, err)

	actions := slices.Repeat(append(slices.Sorted(maps.Keys(operatorActions)), "rotate", startWorkers, startWorkers), 2)
	random := rand.New(rand.NewPCG(seed, 0))
	random.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })

	t.Logf("seed %d: %s", seed, actions)
	checkWorkersSurvive(t, actions)
}

func TestResetWorkerJoinsAfterNewerKeysAreLost(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	o := newOperator(t)
	w := newTestWorker(o, api.NewWorkerToken{Name: "office"})
	o.save()
	o.rotate()
	w.start(t)
	wantJobsOn(o, w)
	w.stop()

	o.restoreOnNewDisk()
	must(t, os.RemoveAll(w.cfg.Dir))
	w.start(t)
	wantJobsOn(o, w)
}

// The expiry of a token concerns only new workers, also after a rotation has made the certificates invalid.
func TestWorkerRejoinsWithAnExpiredToken(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	token, err := tunnel.ParseToken(newTestWorker(o, api.NewWorkerToken{Name: "office", ExpiresIn: "1s"}).cfg.Token)
	must(t, err)
	expired := time.After(time.Second)

	// The test issues the first certificate, because a join could be too late.
	public, private, err := ed25519.GenerateKey(nil)
	must(t, err)
	keys, err := cluster.ReadKeys(o.Nodes[0].Config.DataDir)
	must(t, err)
	w := &rawWorker{t: t, pin: token.Pin, via: o.Nodes[0], key: private}
	o.rotate()
	<-expired

	for certified, want := range map[string]bool{token.ID(): true, "another token": false} {
		w.cert, err = tunnel.NewKey(keys.APISecret).Issue(tunnel.Caller{Key: public, Token: certified}, time.Now())
		must(t, err)
		w.want(http.StatusServiceUnavailable, tunnel.Leader, "POST /worker/v1/leave", "")

		_, err = tunnel.JoinCall.On(testnode.Context(t), w, tunnel.Leader, tunnel.JoinRequest{Secret: token.Secret})
		if (err == nil) != want {
			t.Errorf("with a certificate for %s: got %v", certified, err)
		}
	}
}

// startWorkers is the step in which a stopped worker and a new one must also run a job.
const startWorkers = "start-workers"

// checkWorkersSurvive requires a job to pass on each running worker after each action. All tokens, and the first backup,
// are older than the first action.
func checkWorkersSurvive(t *testing.T, actions []string) {
	o := newOperator(t)
	running := newTestWorker(o, api.NewWorkerToken{Name: "running"})
	singleUse := newTestWorker(o, api.NewWorkerToken{Name: "single-use", SingleUse: true})
	restarted := newTestWorker(o, api.NewWorkerToken{Name: "restarted"})
	fresh := newTestWorker(o, api.NewWorkerToken{Name: "new"})
	o.save()

	running.start(t)
	singleUse.start(t)
	restarted.start(t)
	wantJobsOn(o, running, singleUse, restarted)
	restarted.stop()
	known := o.Running() // to the stopped worker

	for _, action := range append(actions, startWorkers) {
		t.Log(action)
		if action != startWorkers {
			operatorActions[action](o)
			wantJobsOn(o, running, singleUse)
			continue
		}

		nodes := o.Running()
		fresh.cfg.URLs = []string{nodes[len(nodes)-1].API}
		must(t, os.RemoveAll(fresh.cfg.Dir))
		if !slices.ContainsFunc(known, (*testnode.Node).Running) { // a stopped worker cannot learn an address
			restarted.cfg.URLs = fresh.cfg.URLs
		}

		restarted.start(t)
		fresh.start(t)
		wantJobsOn(o, restarted, fresh)
		restarted.stop()
		fresh.stop()
		known = nodes
	}
}

// testWorker is a real worker in this process. Its label "worker" has its name.
type testWorker struct {
	name   string
	cfg    remote.Config
	stop   func()
	exited chan error
}

func newTestWorker(o *operator, spec api.NewWorkerToken) *testWorker {
	spec.Trust = []fsm.TrustLevel{fsm.TrustRepository}
	spec.Labels = map[string]string{"worker": spec.Name}
	token, err := o.Client(o.t).CreateWorkerToken(testnode.Context(o.t), spec, client.NewKey())
	must(o.t, err)

	host := testnode.DefaultConfig(spec.Name, filepath.Join(o.dir, spec.Name))
	log := slog.New(slog.NewTextHandler(o.t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	return &testWorker{name: spec.Name, cfg: remote.Config{
		ClientConfig: remote.ClientConfig{
			URLs: []string{o.Nodes[0].API}, Token: token.Secret, Dir: host.DataDir, Log: log.With("worker", spec.Name),
		},
		Worker: host.Worker, Storage: host.Storage, Version: host.Version, OnStop: tunnel.Requeue,
	}}
}

func (w *testWorker) start(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	w.exited = make(chan error, 1)

	var run sync.WaitGroup
	run.Go(func() { w.exited <- remote.Run(ctx, w.cfg) })
	w.stop = func() {
		cancel()
		run.Wait()
	}
	t.Cleanup(w.stop)
}

// wantJobsOn runs a build with one job for each worker.
func wantJobsOn(o *operator, workers ...*testWorker) {
	t := o.t
	t.Helper()
	pipeline := smallJobs + "jobs:\n"
	for _, w := range workers {
		pipeline += fmt.Sprintf("  %s: {labels: {worker: %[1]s}, steps: [{command: echo hello}]}\n", w.name)
	}

	repo, err := localcluster.NewRepository(filepath.Join(t.TempDir(), "repository"), "acme/api")
	must(t, err)
	c := o.Client(t)
	request := api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: commit(t, repo, pipeline), Ref: "refs/heads/main"}
	created, err := c.CreateBuild(testnode.Context(t), request, client.NewKey())
	must(t, err)

	var b api.Build
	testnode.Await(t, "the workers to run their jobs", func(ctx context.Context) (bool, error) {
		for _, w := range workers {
			if len(w.exited) > 0 {
				t.Fatalf("the worker %q has exited: %v", w.name, <-w.exited)
			}
		}

		b, err = c.Build(ctx, created.ID)
		return err == nil && b.Status.Terminal(), err
	})
	wantStatus(t, b, fsm.Passed)
}
