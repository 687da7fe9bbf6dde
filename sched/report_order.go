package sched

import (
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// reportOrder keeps the reports of each attempt in order while a session proposes several batches at once. Otherwise
// the end of a quick job could be applied before its start or its checkpoint.
type reportOrder struct {
	mu   sync.Mutex
	last map[fsm.AttemptRef]chan struct{} // closed when the attempt's newest batch is done
}

func newReportOrder() *reportOrder {
	return &reportOrder{last: make(map[fsm.AttemptRef]chan struct{})}
}

// enqueue returns a function that calls propose once the earlier batches with the same attempts are done. The caller
// must call it once.
func (o *reportOrder) enqueue(batch []link.Report, propose func() error) func() error {
	o.mu.Lock()
	defer o.mu.Unlock()

	done := make(chan struct{})
	var earlier []chan struct{}
	for _, r := range batch {
		if last, ok := o.last[r.Ref]; ok && last != done {
			earlier = append(earlier, last)
		}
		o.last[r.Ref] = done
	}

	return func() error {
		defer o.finish(batch, done)
		for _, other := range earlier {
			<-other
		}
		return propose()
	}
}

func (o *reportOrder) finish(batch []link.Report, done chan struct{}) {
	o.mu.Lock()
	defer o.mu.Unlock()

	close(done)
	for _, r := range batch {
		if o.last[r.Ref] == done {
			delete(o.last, r.Ref)
		}
	}
}
