package runner

import (
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// approvalPollInterval is how often the journal of a job with manual steps is polled.
const approvalPollInterval = 500 * time.Millisecond

func hasManualSteps(spec *pipeline.Job) bool {
	return slices.ContainsFunc(spec.Steps, func(s pipeline.Step) bool { return s.When.Manual })
}

// updateDecisions passes new approval decisions from the leader to the local attempts. The caller holds Runner.mu.
func (r *Runner) updateDecisions() {
	if r.wanted == nil {
		return
	}
	for _, w := range r.wanted.Attempts {
		if a := r.attempts[w.Ref]; a != nil && len(w.Decisions) > len(a.decisions) {
			a.decisions = w.Decisions
			signal(a.decisionAdded)
		}
	}
}

// relayApprovals reports the steps that await approval to the leader, and delivers decisions to the job, until ctx
// is done. An adopted job receives all decisions again.
func (r *Runner) relayApprovals(ctx context.Context, a *attempt, t executor.Task, run executor.Run) {
	ticker := time.NewTicker(approvalPollInterval)
	defer ticker.Stop()
	var reported []string
	delivered := 0
	for {
		reported = r.reportWaiting(a, t, reported)
		delivered = r.deliverDecisions(ctx, a, t, run, delivered)
		select {
		case <-ctx.Done():
			return
		case <-a.decisionAdded:
		case <-ticker.C:
		}
	}
}

// reportWaiting reports the steps that await approval if they differ from reported, and returns the last reported
// list. At most one report is in flight, because two could be reordered.
func (r *Runner) reportWaiting(a *attempt, t executor.Task, reported []string) []string {
	waiting, err := t.Waiting()
	if err != nil {
		r.log.Warn("cannot list the steps that await approval", "attempt", a.ref.String(), "error", err)
		return reported
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Equal(waiting, reported) || a.state != running || r.outbox.hasPending(a.ref) {
		return reported
	}
	r.outbox.put(link.Report{Ref: a.ref, Started: true, Waiting: waiting})
	return waiting
}

// deliverDecisions sends the job all decisions after the first n and returns the total delivered. It stops at the
// first failure, so that the next call retries from there.
func (r *Runner) deliverDecisions(ctx context.Context, a *attempt, t executor.Task, run executor.Run, n int) int {
	r.mu.Lock()
	decisions := a.decisions
	r.mu.Unlock()
	for _, d := range decisions[n:] {
		decision := executor.Decision{Step: d.Step, Approve: d.Approve, By: d.By}
		if d.Approve {
			decision.Key = t.Approvals[d.Step]
		}
		if err := run.Decide(ctx, decision); err != nil {
			r.log.Debug("cannot deliver approval decision; retrying", "attempt", a.ref.String(), "step", d.Step, "error", err)
			break
		}
		n++
	}
	return n
}

// approvalKeys returns the key for each manual step of an attempt. The keys are stable across restarts, and no key
// can be derived from another.
func (r *Runner) approvalKeys(ref fsm.AttemptRef, spec *pipeline.Job) map[string]string {
	if spec == nil || !hasManualSteps(spec) {
		return nil
	}
	keys := make(map[string]string)
	for i := range spec.Steps {
		if s := &spec.Steps[i]; s.When.Manual {
			mac := hmac.New(sha256.New, r.approvalKey)
			fmt.Fprintf(mac, "%s %s %s", ref, ref.Token, s.Name)
			keys[s.Name] = hex.EncodeToString(mac.Sum(nil))
		}
	}
	return keys
}

const approvalKeySize = 32

// loadApprovalKey returns the node secret from which step keys are derived. It creates the secret on first use.
func loadApprovalKey(dir string) ([]byte, error) {
	path := filepath.Join(dir, "approvals.key")
	key, err := os.ReadFile(path)
	if err == nil && len(key) == approvalKeySize {
		return key, nil
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read approval key: %w", err)
	}
	key = make([]byte, approvalKeySize)
	if _, err := rand.Read(key); err != nil {
		return nil, fmt.Errorf("generate approval key: %w", err)
	}
	if err := atomicfile.Write(path, key); err != nil {
		return nil, fmt.Errorf("write approval key: %w", err)
	}
	return key, nil
}
