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
	"github.com/codepr/narwhal/internal/lib/display"
)

// Decision is a user's approval or rejection. It applies to all manual steps with the name in Step.
type Decision struct {
	Step    string `json:"step"`
	Approve bool   `json:"approve"`
	By      string `json:"by,omitempty"`
	// Key must match the step's Lock for an approval. This keeps a job, which can reach its own control socket, from
	// approving its own steps.
	Key string `json:"key,omitempty"`
}

// HashKey returns the value of Step.Lock for an approval key.
func HashKey(key string) string {
	sum := sha256.Sum256([]byte(key))
	return hex.EncodeToString(sum[:])
}

// Approvals collects decisions on manual steps. A decision may arrive before its step is reached. Only the first
// decision on a step counts.
type Approvals struct {
	mu      sync.Mutex
	decided []Decision
	changed chan struct{} // closed on the next decision
}

// NewApprovals returns an empty Approvals.
func NewApprovals() *Approvals { return &Approvals{changed: make(chan struct{})} }

// Decide records a decision, unless the step already has one.
func (a *Approvals) Decide(decision Decision) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if slices.ContainsFunc(a.decided, func(old Decision) bool { return old.Step == decision.Step }) {
		return
	}
	a.decided = append(a.decided, decision)
	close(a.changed)
	a.changed = make(chan struct{})
}

// lookup returns the decision on a step. If there is none, it returns a channel that is closed on the next decision.
func (a *Approvals) lookup(step string) (decision Decision, ok bool, changed <-chan struct{}) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, decision := range a.decided {
		if decision.Step == step {
			return decision, true, nil
		}
	}
	return Decision{}, false, a.changed
}

// names returns the names of the steps that have a decision.
func (a *Approvals) names() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	var names []string
	for _, decision := range a.decided {
		names = append(names, decision.Step)
	}
	return names
}

// SendDecision sends a decision to the supervisor that listens on socket. It is idempotent.
func SendDecision(ctx context.Context, socket string, decision Decision) error {
	resp, err := sendControl(ctx, socket, controlRequest{Decide: &decision})
	if err == nil && !slices.Contains(resp.Decided, decision.Step) {
		err = errors.New("supervisor request: the decision was not accepted")
	}
	return err
}

// decide handles a decision from the control socket. It checks the key, because the job can reach that socket too.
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

// awaitApproval blocks until a manual step is approved or rejected. The result is Passed if the step may run.
func (r *run) awaitApproval(ctx context.Context, i int) exitResult {
	step := &r.task.Steps[i]
	if !step.Manual {
		return exitResult{status: fsm.Passed}
	}
	decision, ok, changed := r.task.Desk.lookup(step.Name)
	if !ok {
		r.log.Printf("step %s is awaiting approval: %s, or reject", step.Name, fsm.ApproveCommand(r.task.Job, step.Name))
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
		r.log.Printf("step %s waited %s for a decision", step.Name, time.Since(start).Round(time.Second))
	}
	if !decision.Approve {
		message := "rejected by " + display.Truncate(decision.By, maxMessage)
		return exitResult{status: fsm.Failed, cause: fsm.CauseRejected, message: message}
	}
	r.log.Printf("step %s was approved by %s", step.Name, display.Truncate(decision.By, maxMessage))
	return exitResult{status: fsm.Passed}
}

// WaitingSteps returns the indexes of the steps that are awaiting approval, according to the journal.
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
