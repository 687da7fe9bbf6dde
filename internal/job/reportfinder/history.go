package reportfinder

// This file decides from a file's times whether a step has written it. That needs no walk before the first step.

import (
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// history says when the job's own steps could write files. Its times are Unix times in nanoseconds.
type history struct {
	start    int64
	restores []period
}

type period struct{ from, to int64 }

// wrote reports whether a step has written a file. A restore may set any modification time, but not the time of the
// inode's change. That alone does not suffice, because chown and rename also set it.
func (h history) wrote(file *unix.Stat_t) bool {
	modified, changed := file.Mtim.Nano(), file.Ctim.Nano()
	if modified < h.start || modified > changed {
		return false
	}
	return !h.inRestore(modified) && !h.inRestore(changed)
}

func (h history) inRestore(t int64) bool {
	return slices.ContainsFunc(h.restores, func(p period) bool { return p.from <= t && t < p.to })
}

// Restoring excludes the files that are written until done is called.
func (f *Finder) Restoring() (done func()) {
	from := nextFileTime()

	return func() {
		to := nextFileTime()

		f.mu.Lock()
		defer f.mu.Unlock()
		f.history.restores = append(f.history.restores, period{from, to})
	}
}

var restoringAction = lazyregexp.New(
	`(?i)/(checkout|([^/@]*-)?cache(/restore)?|[^/@]*download-(workflow-)?artifacts?)(@|$)`)

// Restores reports whether an action only fetches files, so that it should run within Restoring.
func Restores(uses string) bool { return restoringAction.MatchString(uses) }

// fileTime returns the earliest time that the kernel can give a file from now on. It is up to a tick behind time.Now.
func fileTime() int64 {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_REALTIME_COARSE, &now) // it fails only for an unknown clock
	return now.Nano()
}

// maxTick is longer than the kernel's tick. It ends the wait if the clock is set back.
const maxTick = 50 * time.Millisecond

// nextFileTime waits for a time that separates the files written so far from later ones.
func nextFileTime() int64 {
	for now := time.Now(); fileTime() <= now.UnixNano() && time.Since(now) < maxTick; {
		time.Sleep(time.Millisecond / 2)
	}
	return fileTime()
}
