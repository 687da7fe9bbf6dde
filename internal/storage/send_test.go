package storage

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// Two concurrent copies share the node's rate limit. The test uses virtual time.
func TestCopiesShareRateLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, each = 1 << 20, 4 << 20
		limiter := newLimiter(perSecond)
		start := time.Now()
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				r := rateLimitedReader{t.Context(), bytes.NewReader(make([]byte, each)), limiter}
				if n, err := io.Copy(io.Discard, r); n != each || err != nil {
					t.Errorf("sent %d bytes: %v", n, err)
				}
			})
		}
		both.Wait()
		const want = time.Second * (2*each - chunkSize) / perSecond // the first chunk is not delayed
		if took := time.Since(start).Round(10 * time.Millisecond); took != want {
			t.Errorf("8 MiB at 1 MiB/s took %s, want %s", took, want)
		}
	})
}
