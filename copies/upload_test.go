package copies

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// TestBucketNeedsNoSecondNode checks that an uploaded log is held by the bucket and its own node only. Until the
// upload finishes, a second node must have the complete log, so that it can seal it if the owner dies.
func TestBucketNeedsNoSecondNode(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		proceed := make(chan struct{})
		cluster.bucket = func(ctx context.Context, _ fsm.Blob) (fsm.NodeID, error) {
			select {
			case <-proceed:
				return fsm.BucketHolder("b"), nil
			case <-ctx.Done():
				return "", ctx.Err()
			}
		}
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		a, second := n.startAttempt(7), n.startAttempt(8)
		for _, a := range []*attempt{a, second} {
			a.w.Printf("one")
			n.finish(a)
			cluster.end(a.ref)
		}
		advance(time.Minute)
		if text, at := cluster.replicaOf(a, "n1"); at != "n2" || text != read(t, a.path) {
			t.Errorf("during the upload, node %q has replica %q; want the whole log on n2", at, text)
		}
		if _, ok := cluster.registered(a.ref); ok {
			t.Error("registered before the upload finished")
		}
		proceed <- struct{}{}
		advance(3 * time.Second)
		one, other := a, second
		if _, ok := cluster.registered(one.ref); !ok {
			one, other = second, a // the two uploads run concurrently
		}
		s, ok := cluster.registered(one.ref)
		if !ok || !slices.Equal(s.Log.Holders, []fsm.NodeID{"n1", "bucket:b"}) {
			t.Fatalf("holders = %v, want n1 and the bucket", s.Log.Holders)
		}
		if blobs, err := cluster.nodes["n2"].sealed.List(); err != nil || len(blobs) != 0 {
			t.Errorf("the second node has %v, %v", blobs, err)
		}
		if text, at := cluster.replicaOf(one, "n1"); at != "" {
			t.Errorf("%s still has %q", at, text)
		}
		n.kill()
		close(proceed)
		advance(2 * time.Minute)
		if s, ok = cluster.registered(other.ref); !ok || !slices.Equal(s.Log.Holders, []fsm.NodeID{"n2", "bucket:b"}) {
			t.Errorf("holders of the dead node's log = %v, want n2 and the bucket", s.Log.Holders)
		}
	})
}

// TestBucketIsDown checks that a second node stores the sealed log if the upload fails.
func TestBucketIsDown(t *testing.T) {
	withCluster(t, func(cluster *testCluster) {
		cluster.bucket = func(context.Context, fsm.Blob) (fsm.NodeID, error) { return "", errDown }
		cluster.add("n1", "n2")
		n := cluster.nodes["n1"]
		a := n.startAttempt(7)
		a.w.Printf("one")
		n.finish(a)
		cluster.end(a.ref)
		advance(5 * time.Second)
		cluster.checkSealed(a.ref, 1, "n1", "n2")
	})
}
