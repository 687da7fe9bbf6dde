package supervise

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// LeaseFile, in a job's folder, holds until when a job may run that must not run
// twice at a time.
const LeaseFile = "lease"

// Lease is a node's right to run such jobs. narwhal writes down how long it holds; the
// supervisor of each job reads that for itself, where the job can't change it. So a
// job ends in time though narwhal is killed or frozen, and one that is started again
// soon enough disturbs nothing.
//
// What is written is a time by the machine's own clock since its start, which goes on
// while the machine sleeps, and which all of its containers share. It is the same
// however late it is written or read.
type Lease struct{ file *os.File }

// OpenLease opens the lease at path as it stands: jobs may be running by it.
func OpenLease(path string) (*Lease, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err == nil {
		err = file.Chmod(0o644) // whatever the umask: the container's user reads it, who is not ours
	}
	if err != nil {
		return nil, fmt.Errorf("open lease: %w", err)
	}
	return &Lease{file}, nil
}

// Renew has the lease hold until then. It writes in place: a container keeps the file
// that it was given. No Lease at all is nobody's.
func (l *Lease) Renew(until time.Time) error {
	if l == nil {
		return nil
	}
	now := uptime() // before the other clock is read: a pause in between takes time away and gives none
	if _, err := l.file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(max(now+time.Until(until), 0))), 0); err != nil {
		return fmt.Errorf("renew lease: %w", err)
	}
	return nil
}

// Close closes it. What it says goes on to hold.
func (l *Lease) Close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}

// leaseLeft is for how long the lease at path holds. One that can't be read does not.
func leaseRemaining(path string) time.Duration {
	data, err := os.ReadFile(path)
	if err != nil || len(data) != 8 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(data)) - uptime()
}

// uptime is the time since the machine's start.
func uptime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // every kernel has it that runs this program
	return time.Duration(now.Nano())
}

// leaseLook is how often the lease is looked at, at least: timers stand still while
// the machine sleeps.
const leasePollInterval = time.Second

// LeaseEnd returns when the lease at path has run out, or ctx has ended.
func WaitLeaseExpiry(ctx context.Context, path string) (expired bool) {
	for ctx.Err() == nil {
		left := leaseRemaining(path)
		if left <= 0 {
			return true
		}
		sleep(ctx, min(left, leasePollInterval))
	}
	return false
}

// watchLease ends the job when its node's lease has run out. The returned function ends
// the watch.
func (r *run) watchLease(ctx context.Context) (closeFn func()) {
	if r.task.Lease == "" {
		return func() {}
	}
	if leaseRemaining(r.task.Lease) <= 0 { // no step is to begin
		r.stopper.fence(r.task.FenceGrace)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // also of a job that is being stopped
	var watching sync.WaitGroup
	watching.Go(func() {
		if !WaitLeaseExpiry(ctx, r.task.Lease) {
			return
		}
		r.log.Printf("%s", fencedMessage)
		r.stopper.fence(r.task.FenceGrace)
		if sleep(ctx, r.task.FenceGrace) && r.host.inContainer() {
			killOthers() // also what has left the steps' sessions
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

const fencedMessage = "fenced: the node could not reach the leader for as long as its lease, and the job was stopped"
