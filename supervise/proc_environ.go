package supervise

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A read of an environment is given up after environWaits waits. One long timeout would also expire if this process was
// suspended during the read.
const (
	environWait  = 100 * time.Millisecond
	environWaits = 10
)

// environReader reads the environments of processes, with a time limit. The kernel blocks such a read while the
// process's memory is locked, for example while it waits for a file system that hangs. Any process on the host could
// otherwise delay the start and the end of every job.
type environReader struct {
	procDir string

	mu      sync.Mutex
	blocked map[Proc]bool  // processes whose read was given up and has not returned; each occupies a thread
	reads   sync.WaitGroup // only tests wait for it, because a read cannot be interrupted
}

var hostEnvirons = &environReader{procDir: "/proc", blocked: make(map[Proc]bool)}

// Environ returns the environment that the process was started with, or nil if it cannot be read within a second.
func (p Proc) Environ() []string { return hostEnvirons.read(p) }

func (r *environReader) read(p Proc) []string {
	r.mu.Lock()
	blocked := r.blocked[p]
	r.mu.Unlock()
	if blocked {
		return nil
	}
	result := make(chan []string, 1)
	r.reads.Go(func() {
		environ := readEnviron(filepath.Join(r.procDir, strconv.Itoa(p.Pid), "environ"))
		r.mu.Lock()
		defer r.mu.Unlock()
		delete(r.blocked, p)
		result <- environ
	})
	for range environWaits {
		select {
		case environ := <-result:
			return environ
		case <-time.After(environWait):
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(result) > 0 {
		return <-result
	}
	r.blocked[p] = true
	return nil
}

func readEnviron(path string) []string {
	data, err := os.ReadFile(path)
	if err != nil || len(data) == 0 {
		return nil
	}
	return strings.Split(strings.TrimSuffix(string(data), "\x00"), "\x00")
}
