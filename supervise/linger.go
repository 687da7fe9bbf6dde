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
)

// untilFile, in InDir, which no job can write to, says until when the container of a job
// that has failed stays.
const untilFile = "until"

// Keep has the job's container do nothing but stay, when it is started once more: for
// people to look around, until then at the latest. dir is the attempt's folder.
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

// Linger is a container's first process in the place of Main and Await, where Keep has
// said so. It starts nothing and knows no secret; ok is false where there is a job to run.
func Linger(ctx context.Context, dir string) (code int, ok bool) {
	text, err := os.ReadFile(filepath.Join(dir, InDir, untilFile))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, false
	}
	var until time.Time
	if err == nil {
		err = until.UnmarshalText(text)
	}
	if err != nil { // the job must not run once more
		fmt.Fprintln(os.Stderr, "narwhal: stay after the job:", err)
		return exitInternal, true
	}
	ctx, stop := withStopSignal(ctx)
	defer stop()
	var reaping sync.WaitGroup // never waited for: it ends with this process
	reaping.Go(newReaper().reapOrphans)
	sleep(ctx, time.Until(until))
	return 0, true
}

// lingerEvery is how often a process without children looks whether it has been left some.
const reapPollInterval = time.Second

// linger reaps what was orphaned, where nothing is started that tells of a child.
func (r *reaper) reapOrphans() {
	for {
		if _, _, err := wait4(-1); err != nil {
			time.Sleep(reapPollInterval)
		}
	}
}
