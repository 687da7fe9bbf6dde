package storage

import (
	"context"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/replica"
)

// A restored cluster reuses job IDs, so a node may have the log of another job with the same ID.
func TestLocalLogsOfOtherEpochAreHidden(t *testing.T) {
	replicas, err := copies.OpenReplicaStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1, Token: fsm.Token{Epoch: 1, Index: 9}}
	if _, err := replicas.Append("owner", ref, 0, nil); err != nil {
		t.Fatal(err)
	}
	for epoch, want := range map[uint64]bool{0: true, 1: true, 2: false} {
		r, err := LocalLogs{Copies: []*copies.ReplicaStore{replicas}}.OfEpoch(epoch).Open(ref.Job, ref.N, 0)
		if (err == nil) != want {
			t.Errorf("epoch %d: got error %v, want the log to be found: %v", epoch, err, want)
		}
		if err == nil {
			_ = r.Close()
		}
	}
}

// openCluster returns a node that has joined, and a function that runs it after a delay until stop is called.
func openCluster(t *testing.T, cfg cluster.Config) (c *cluster.Cluster, run func(delay time.Duration) (stop func())) {
	t.Helper()
	c, err := cluster.Open(cfg, replica.New(), slog.New(slog.DiscardHandler))
	if err == nil {
		err = c.Join(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	return c, func(delay time.Duration) func() {
		ctx, cancel := context.WithCancel(t.Context())
		var running sync.WaitGroup
		running.Go(func() {
			time.Sleep(delay)
			if err := c.Run(ctx); err != nil {
				t.Error(err)
			}
		})
		stop := func() { cancel(); running.Wait() }
		t.Cleanup(stop)
		return stop
	}
}

// After a crash, the runner reports its attempts at once. If the node took itself to be alone, their logs would neither
// get a second copy nor be marked as having one.
func TestPeersAreKnownBeforeGossipStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := cluster.NewMemory()
		check := func(name string, c *cluster.Cluster, want bool) {
			if got := hasPeers(c, time.Now().Add(raftStartWait)); got != want {
				t.Errorf("%s has peers: %t", name, got)
			}
		}
		first, run := openCluster(t, cluster.Config{DataDir: t.TempDir(), Network: network.Host("10.0.0.1")})
		stopFirst := run(time.Second)
		check("a single node", first, false)

		cfg := cluster.Config{
			DataDir: t.TempDir(), Network: network.Host("10.0.0.2"), Join: []string{"10.0.0.1"}, Token: first.Token(),
		}
		second, run := openCluster(t, cfg)
		check("a node without the Raft log", second, true)
		stopSecond := run(0)
		time.Sleep(time.Minute)
		stopSecond()
		stopFirst()

		cfg.Join = nil
		second, run = openCluster(t, cfg)
		run(time.Second)
		check("a restarted node with the Raft log", second, true)
		time.Sleep(time.Minute)
	})
}

// restartOnlyVoter runs a voter and a worker, stops both, and starts the voter again after startDelay. If
// removeWorker is set, the voter has removed the worker before it stops.
func restartOnlyVoter(t *testing.T, removeWorker bool, startDelay time.Duration) *cluster.Cluster {
	t.Helper()
	network := cluster.NewMemory()
	cfg := cluster.Config{DataDir: t.TempDir(), Network: network.Host("10.0.0.1")}
	voter, run := openCluster(t, cfg)
	stopVoter := run(0)
	time.Sleep(time.Minute)
	worker, run := openCluster(t, cluster.Config{
		DataDir: t.TempDir(), Network: network.Host("10.0.0.2"), Role: cluster.RoleNoVoter,
		Join: []string{"10.0.0.1"}, Token: voter.Token(),
	})
	stopWorker := run(0)
	time.Sleep(time.Minute)
	stopWorker()
	if removeWorker {
		voter.MarkRemoved([]string{worker.Identity().NodeID})
	}
	stopVoter()

	voter, run = openCluster(t, cfg)
	run(startDelay)
	return voter
}

// The Raft configuration omits the nodes that only run jobs, and a large Raft log can take long to open.
func TestPeersOfTheOnlyVoterAfterARestart(t *testing.T) {
	for name, tt := range map[string]struct {
		removeWorker bool
		startDelay   time.Duration
		want         bool
	}{
		"prompt start":   {want: true},
		"slow start":     {startDelay: 2 * raftStartWait, want: true},
		"removed worker": {removeWorker: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				voter := restartOnlyVoter(t, tt.removeWorker, tt.startDelay)
				if got := hasPeers(voter, time.Now().Add(raftStartWait)); got != tt.want {
					t.Errorf("the voter has peers: %t", got)
				}
				time.Sleep(time.Minute)
			})
		})
	}
}
