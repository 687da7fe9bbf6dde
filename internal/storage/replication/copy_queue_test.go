package replication

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// copyMeter gives each copy a duration, and records how many each node has at one time.
type copyMeter struct {
	duration func(Task) time.Duration

	mu          sync.Mutex
	running     map[fsm.NodeID]int
	busiestNode int
}

func (m *copyMeter) copy(t Task) {
	m.count(t, 1)
	time.Sleep(m.duration(t))
	m.count(t, -1)
}

func (m *copyMeter) count(t Task, change int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range []fsm.NodeID{t.From, t.To} {
		if !id.IsBucket() {
			m.running[id] += change
			m.busiestNode = max(m.busiestNode, m.running[id])
		}
	}
}

// degradedCluster returns a cluster in which each node is the only holder of the same number of files. A copy takes a
// second.
func degradedCluster(t *testing.T, nodes, files int) (*fakeCluster, *copyMeter) {
	meter := &copyMeter{running: map[fsm.NodeID]int{}, duration: func(Task) time.Duration { return time.Second }}
	cluster := &fakeCluster{duringCopy: meter.copy}
	for i := range nodes {
		cluster.alive = append(cluster.alive, fsm.NodeID(fmt.Sprintf("%.8x", sha256.Sum256([]byte{byte(i)}))))
	}
	var caches []string
	for i := range files {
		caches = append(caches, fmt.Sprintf("k%d %s", i, cluster.alive[i%nodes]))
	}
	cluster.state = stateWithCaches(t, caches...)
	return cluster, meter
}

func (cluster *fakeCluster) singleCopies() (n int) {
	for f := range StateFiles(cluster.currentState()) {
		if len(f.Holders) < Copies {
			n++
		}
	}
	return n
}

// The test uses virtual time. With four copies in the whole cluster, each case would take 250 s.
func TestRepairScalesWithTheNodes(t *testing.T) {
	const files = 1000
	for _, tt := range []struct {
		nodes  int
		bucket fsm.NodeID
		limit  time.Duration
	}{
		{2, "", 250 * time.Second}, {10, "", 60 * time.Second}, {100, "", 10 * time.Second},
		{10, "bucket:0123456789ab", 25 * time.Second},
	} {
		cluster, meter := degradedCluster(t, tt.nodes, files)
		cluster.bucket = tt.bucket
		withRepairer(t, cluster, func() {
			start := time.Now()
			for cluster.singleCopies() > 0 && time.Since(start) < time.Hour {
				advance(time.Second)
			}
			took := time.Since(start)
			t.Logf("%d nodes, bucket %q: %s", tt.nodes, tt.bucket, took)
			if took > tt.limit || cluster.requestCount() != files || meter.busiestNode != maxCopiesPerNode {
				t.Errorf("%d nodes made %d copies in %s, up to %d on one node; want %d within %s, up to %d",
					tt.nodes, cluster.requestCount(), took, meter.busiestNode, files, tt.limit, maxCopiesPerNode)
			}
		})
	}
}

func TestSlowCopyDelaysNoOther(t *testing.T) {
	const files = 500
	cluster, meter := degradedCluster(t, 10, files)
	meter.duration = func(t Task) time.Duration {
		if t.Blob.Digest == "of-k0" {
			return 20 * time.Minute
		}
		return time.Second
	}
	withRepairer(t, cluster, func() {
		advance(time.Minute)
		if got := cluster.requestCount(); got != files-1 {
			t.Errorf("%d copies were made while one was slow, want %d", got, files-1)
		}
		advance(20 * time.Minute)
		if got := cluster.singleCopies(); got != 0 {
			t.Errorf("%d files have one recorded copy", got)
		}
	})
}

func TestFailedProposalEndsTheCheck(t *testing.T) {
	cluster, _ := degradedCluster(t, 2, 500)
	cluster.proposeErr = errors.New("no majority")
	withRepairer(t, cluster, func() {
		advance(59 * time.Second)
		if got := cluster.requestCount(); got < batchSize || got > batchSize+maxCopiesPerNode {
			t.Errorf("%d copies were made, want one batch and those in progress", got)
		}
	})
}
