package channel

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

func TestLookupWaitsOnlyForANodeWithAHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Client{In: t.TempDir(), Out: t.TempDir(), Patience: 2 * time.Second}
		go func() {
			for range 4 {
				time.Sleep(time.Second)
				err := errors.Join(WriteJSON(c.In, HeartbeatFile, true),
					os.Chtimes(filepath.Join(c.In, HeartbeatFile), time.Now(), time.Now()))
				if err != nil {
					t.Error(err)
				}
			}
			if err := WriteJSON(c.In, ResponseFile(1), Response{Found: true}); err != nil {
				t.Error(err)
			}
		}()
		if response, err := c.Lookup(t.Context(), Request{}); err != nil || !response.Found {
			t.Errorf("a slow lookup returned %+v, %v", response, err)
		}
		if _, err := c.Lookup(t.Context(), Request{}); !errors.Is(err, ErrNodeDown) {
			t.Errorf("a lookup without a node returned %v", err)
		}
	})
}
