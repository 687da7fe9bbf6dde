package supervise

import (
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Decision is a person's word on the manual steps of a name.
type Decision struct {
	Step    string `json:"step"`
	Approve bool   `json:"approve"`
	By      string `json:"by,omitempty"`
	// Key opens the step's Lock. A job can reach its own control socket, and is not
	// to approve its own steps.
	Key string `json:"key,omitempty"`
}

// Lock is what only key opens.
func HashKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

// Desk is where decisions are handed in. They may come before the step's turn; the
// first one on a step counts.
type Approvals struct {
	mu      sync.Mutex
	decided []Decision
	changed chan struct{} // closed with the next decision
}

// NewDesk makes one.
func NewApprovals() *Approvals { return &Approvals{changed: make(chan struct{})} }

// Decide hands a decision in.
func (d *Approvals) Decide(decision Decision) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if slices.ContainsFunc(d.decided, func(old Decision) bool { return old.Step == decision.Step }) {
		return
	}
	d.decided = append(d.decided, decision)
	close(d.changed)
	d.changed = make(chan struct{})
}

// on gives the decision on a step; what is closed when there may be one otherwise.
func (d *Approvals) lookup(step string) (decision Decision, ok bool, changed <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, decision := range d.decided {
		if decision.Step == step {
			return decision, true, nil
		}
	}
	return Decision{}, false, d.changed
}

// names are the steps that have been decided on.
func (d *Approvals) names() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	var names []string
	for _, decision := range d.decided {
		names = append(names, decision.Step)
	}
	return names
}

// AskDecide hands a decision to the supervisor behind the socket. Doing so again
// changes nothing.
func SendDecision(ctx context.Context, socket string, decision Decision) error {
	resp, err := sendControl(ctx, socket, controlRequest{Decide: &decision})
	if err == nil && !slices.Contains(resp.Decided, decision.Step) {
		err = errors.New("ask supervisor: it does not take the decision")
	}
	return err
}

// decide takes a decision from the control socket, which the job has too.
func (r *run) decide(decision Decision) {
	for i := range r.task.Steps {
		step := &r.task.Steps[i]
		if step.Manual && step.Name == decision.Step && (!decision.Approve || keyMatches(decision.Key, step.Lock)) {
			r.task.Desk.Decide(decision)
			return
		}
	}
}

func keyMatches(key, lock string) bool {
	return lock == "" || subtle.ConstantTimeCompare([]byte(HashKey(key)), []byte(lock)) == 1
}

// await waits for a person, where the step wants one. Its ending is one of Passed
// where the step may go on.
func (r *run) awaitApproval(ctx context.Context, i int) exitResult {
	step := &r.task.Steps[i]
	if !step.Manual {
		return exitResult{status: fsm.Passed}
	}
	decision, ok, changed := r.task.Desk.lookup(step.Name)
	if !ok {
		r.log.Printf("step %s waits for a person: %s, or reject", step.Name, fsm.Approval(r.task.Job, step.Name))
		if err := r.journal.Append(Record{Kind: RecordWait, Step: i}); err != nil {
			return internalError("%v", err)
		}
		start := time.Now()
		for ; !ok; decision, ok, changed = r.task.Desk.lookup(step.Name) {
			select {
			case <-changed:
			case <-ctx.Done():
				return stoppedResult(ctx)
			}
		}
		if err := r.journal.Append(Record{Kind: RecordDecided, Step: i}); err != nil {
			return internalError("%v", err)
		}
		r.log.Printf("step %s has waited %s for a person", step.Name, time.Since(start).Round(time.Second))
	}
	if !decision.Approve {
		return exitResult{status: fsm.Failed, cause: fsm.CauseRejected, message: "rejected by " + clip(decision.By)}
	}
	r.log.Printf("step %s was approved by %s", step.Name, clip(decision.By))
	return exitResult{status: fsm.Passed}
}

// WaitingSteps are the places of the steps that wait for a person, as the journal
// tells.
func WaitingSteps(records []Record) []int {
	var waiting []int
	for _, r := range records {
		switch r.Kind {
		case RecordWait:
			if !slices.Contains(waiting, r.Step) {
				waiting = append(waiting, r.Step)
			}
		case RecordDecided, RecordStep:
			waiting = slices.DeleteFunc(waiting, func(i int) bool { return i == r.Step })
		case RecordEnd:
			waiting = nil
		}
	}
	slices.Sort(waiting)
	return waiting
}
