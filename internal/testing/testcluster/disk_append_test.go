package testcluster

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
)

// A reader of a growing file must see only bytes that were written, as it does on a real file system.
func TestDiskReadsDuringAppends(t *testing.T) {
	d := newTestDisk(t)
	for round := 0; round < 100 && !t.Failed(); round++ {
		appendAndRead(t, filepath.Join(d.Path, fmt.Sprint(round)))
	}
}

func appendAndRead(t *testing.T, path string) {
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	var done atomic.Bool
	var readers sync.WaitGroup
	for range 3 {
		readers.Go(func() {
			for !done.Load() {
				if data, err := os.ReadFile(path); err != nil || bytes.IndexByte(data, 0) >= 0 {
					t.Errorf("read %q, error %v", data, err)
					return
				}
			}
		})
	}
	for i := range 20 {
		if _, err := io.WriteString(file, fmt.Sprintln("line", i)); err != nil {
			t.Error(err)
		}
	}
	done.Store(true)
	readers.Wait()
	if err := file.Close(); err != nil {
		t.Error(err)
	}
}
