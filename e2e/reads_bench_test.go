package e2e

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// BenchmarkReadBarrier compares reads at a follower with reads at the leader, which needs no read barrier. The reads
// alternate, so that the machine's load affects both equally.
func BenchmarkReadBarrier(b *testing.B) {
	check := func(b *testing.B, err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	tc, err := testcluster.Start(b.Context(), testcluster.Options{Binary: binary,
		Dir: filepath.Join(b.TempDir(), "nodes"), Args: stableFlags})
	check(b, err)
	b.Cleanup(func() { check(b, tc.Close()) })
	leaderNode, err := tc.Leader(b.Context())
	check(b, err)
	followerNode := tc.Nodes[0]
	if followerNode == leaderNode {
		followerNode = tc.Nodes[1]
	}
	writer, err := leaderNode.Client()
	check(b, err)

	compare := func(b *testing.B, before func()) {
		var took [2]time.Duration
		for b.Loop() {
			before()
			for i, n := range []*testcluster.Node{leaderNode, followerNode} {
				start := time.Now()
				check(b, listSecrets(b, n))
				took[i] += time.Since(start)
			}
		}
		b.ReportMetric(0, "ns/op")
		b.ReportMetric(took[0].Seconds()*1000/float64(b.N), "leader-ms")
		b.ReportMetric(took[1].Seconds()*1000/float64(b.N), "follower-ms")
		b.ReportMetric(float64(took[1])/float64(took[0]), "follower/leader")
	}
	b.Run("idle", func(b *testing.B) {
		compare(b, func() { time.Sleep(time.Millisecond) }) // stays below the default rate limit
	})
	b.Run("after a write", func(b *testing.B) {
		compare(b, func() { check(b, writer.SetSecret(b.Context(), "", "BENCH", "long enough")) })
	})
}

func listSecrets(b *testing.B, n *testcluster.Node) error {
	req, err := http.NewRequestWithContext(b.Context(), http.MethodGet, n.API+"/api/v1/secrets", nil)
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+n.Token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	if _, err = io.Copy(io.Discard, resp.Body); resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("list secrets at %s: %s", n.Name, resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}
