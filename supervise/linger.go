package supervise

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// untilFile holds the time until which a failed job's container is kept. It is in InDir, which the job cannot write
// to.
const untilFile = "until"

// Keep makes the job's container idle when it is next started, so that users can inspect it until the given time.
// dir is the attempt's directory.
func Keep(dir string, until time.Time) error {
	text, err := until.UTC().MarshalText()
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, InDir, untilFile), text, 0o644)
	}
	if err != nil {
		return fmt.Errorf("keep the job's container: %w", err)
	}
	return nil
}

// Linger runs as a container's first process instead of Main or Await if Keep was called. It starts no process and
// has no secrets. ok is false if Keep was not called; the caller then runs the job.
func Linger(ctx context.Context, dir string) (code int, ok bool) {
	text, err := os.ReadFile(filepath.Join(dir, InDir, untilFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false
	}
	var until time.Time
	if err == nil {
		err = until.UnmarshalText(text)
	}
	if err != nil { // still return true: the job must not run again
		fmt.Fprintln(os.Stderr, "narwhal: keep the container after the job:", err)
		return exitInternal, true
	}
	ctx, stop := withStopSignal(ctx)
	defer stop()
	var reaping sync.WaitGroup // not waited for: it runs until the process exits
	reaping.Go(newReaper().reapOrphans)
	backoff.Sleep(ctx, time.Until(until))
	return 0, true
}

// reapPollInterval is how often a process without children checks whether it has inherited orphans.
const reapPollInterval = time.Second

// reapOrphans reaps orphaned processes forever. Unlike run, it polls, because nothing calls start to signal that
// there is a new child.
func (r *reaper) reapOrphans() {
	for {
		if _, _, err := wait4(-1); err != nil {
			time.Sleep(reapPollInterval)
		}
	}
}
