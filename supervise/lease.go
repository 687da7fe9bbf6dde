package supervise

import (
	"context"
	"encoding/binary"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// LeaseFile is the name of the lease file in a job's directory. It holds the deadline for jobs that must not run
// twice at the same time.
const LeaseFile = "lease"

// Lease is a node's permission to run jobs that must not run twice at the same time. narwhal writes the expiry time
// to a file, and each job's supervisor reads it; the job cannot change the file. A job therefore stops in time even
// if narwhal is killed or frozen, and is not disturbed if narwhal restarts before the lease expires.
//
// The file holds an absolute time on CLOCK_BOOTTIME, so a late write or read does not extend the lease. That clock
// keeps running while the host is suspended, and all containers on the host share it.
type Lease struct{ file *os.File }

// OpenLease opens the lease file at path. It keeps the current expiry time, because running jobs may depend on it.
func OpenLease(path string) (*Lease, error) {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err == nil {
		err = file.Chmod(0o644) // override the umask: the container's user must be able to read it
	}
	if err != nil {
		return nil, fmt.Errorf("open lease: %w", err)
	}
	return &Lease{file}, nil
}

// Renew sets the lease's expiry time. It writes in place, because a container's bind mount would not see a replaced
// file. Renew does nothing on a nil Lease.
func (l *Lease) Renew(until time.Time) error {
	if l == nil {
		return nil
	}
	now := uptime() // read first, so that a pause before time.Until can only shorten the lease
	if _, err := l.file.WriteAt(binary.BigEndian.AppendUint64(nil, uint64(max(now+time.Until(until), 0))), 0); err != nil {
		return fmt.Errorf("renew lease: %w", err)
	}
	return nil
}

// Close closes the file. The lease stays valid until it expires.
func (l *Lease) Close() error {
	if l == nil {
		return nil
	}
	return l.file.Close()
}

// leaseRemaining returns the time until the lease at path expires. An unreadable lease counts as expired.
func leaseRemaining(path string) time.Duration {
	data, err := os.ReadFile(path)
	if err != nil || len(data) != 8 {
		return 0
	}
	return time.Duration(binary.BigEndian.Uint64(data)) - uptime()
}

// uptime returns the time since the host booted, including time spent suspended.
func uptime() time.Duration {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &now) // available on every supported kernel
	return time.Duration(now.Nano())
}

// leasePollInterval is the longest time between two checks of the lease. One timer is not enough, because timers
// stop while the host is suspended.
const leasePollInterval = time.Second

// WaitLeaseExpiry blocks until the lease at path expires or ctx ends. It reports whether the lease expired.
func WaitLeaseExpiry(ctx context.Context, path string) (expired bool) {
	for ctx.Err() == nil {
		left := leaseRemaining(path)
		if left <= 0 {
			return true
		}
		backoff.Sleep(ctx, min(left, leasePollInterval))
	}
	return false
}

// watchLease stops the job when the node's lease expires. The returned function stops watching.
func (r *run) watchLease(ctx context.Context) (closeFn func()) {
	if r.task.Lease == "" {
		return func() {}
	}
	if leaseRemaining(r.task.Lease) <= 0 { // do not let any step start
		r.stopper.fence(r.task.FenceGrace)
	}
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx)) // keep watching while the job stops
	var watching sync.WaitGroup
	watching.Go(func() {
		if !WaitLeaseExpiry(ctx, r.task.Lease) {
			return
		}
		r.log.Printf("%s", fencedMessage)
		r.stopper.fence(r.task.FenceGrace)
		if backoff.Sleep(ctx, r.task.FenceGrace) && r.host.inContainer() {
			r.killAll() // includes processes that left their step's session
		}
	})
	return func() {
		cancel()
		watching.Wait()
	}
}

const fencedMessage = "fenced: the job was stopped because the node could not reach the leader before its lease expired"
