package runner

import (
	"slices"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// maxBatch limits the number of reports in one message. Plans can be large, so each starts a new message.
const maxBatch = 16

// outbox holds the unacknowledged reports, in order. An outcome is written to the ledger before it is added here.
type outbox struct {
	mu      sync.Mutex
	reports []link.Report
	lastID  uint64
	wake    chan struct{} // signaled when there may be reports to send
}

func newOutbox() *outbox { return &outbox{wake: make(chan struct{}, 1)} }

func (o *outbox) put(r link.Report) {
	o.mu.Lock()
	o.lastID++
	r.ID = o.lastID
	o.reports = append(o.reports, r)
	o.mu.Unlock()
	o.notify()
}

func (o *outbox) notify() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// after returns the next batch of reports with IDs greater than id.
func (o *outbox) after(id uint64) []link.Report {
	o.mu.Lock()
	defer o.mu.Unlock()
	at, _ := slices.BinarySearchFunc(o.reports, id+1, func(r link.Report, id uint64) int {
		return int(r.ID) - int(id) // IDs count up from 1, so this cannot overflow
	})
	next := o.reports[at:]
	for i, r := range next {
		if i == maxBatch || (i > 0 && r.Outcome != nil && (r.Outcome.Plan != nil || r.Outcome.Packed != nil)) {
			next = next[:i]
			break
		}
	}
	return slices.Clone(next)
}

// remove removes and returns an acknowledged report.
func (o *outbox) remove(id uint64) (r link.Report, ok bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	at := slices.IndexFunc(o.reports, func(r link.Report) bool { return r.ID == id })
	if at < 0 {
		return link.Report{}, false
	}
	r = o.reports[at]
	o.reports = slices.Delete(o.reports, at, at+1)
	return r, true
}

// drop discards all reports for an attempt.
func (o *outbox) drop(ref fsm.AttemptRef) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.reports = slices.DeleteFunc(o.reports, func(r link.Report) bool { return r.Ref == ref })
}

// hasPending reports whether an attempt has an unacknowledged report.
func (o *outbox) hasPending(ref fsm.AttemptRef) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return slices.ContainsFunc(o.reports, func(r link.Report) bool { return r.Ref == ref })
}

func (o *outbox) empty() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return len(o.reports) == 0
}
