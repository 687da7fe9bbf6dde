package main

import (
	"bytes"
	"io"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// TestRepairsKeepToTheirRate sends two copies side by side: what a node may send in a second
// is for both. Time is virtual.
func TestRepairsKeepToTheirRate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const perSecond, each = 1 << 20, 4 << 20
		g := newGiver(nil, perSecond)
		began := time.Now()
		var both sync.WaitGroup
		for range 2 {
			both.Go(func() {
				if n, err := io.Copy(io.Discard, slowly{t.Context(), bytes.NewReader(make([]byte, each)), g.limit}); n != each || err != nil {
					t.Errorf("sent %d bytes: %v", n, err)
				}
			})
		}
		both.Wait()
		const want = time.Second * (2*each - giveChunk) / perSecond // the first chunk goes at once
		if took := time.Since(began).Round(10 * time.Millisecond); took != want {
			t.Errorf("8 MiB at 1 MiB a second took %s, want %s", took, want)
		}
	})
}
