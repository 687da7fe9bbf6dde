package fsm

// This file decides what a worker may claim, and which jobs it gets. A worker is a Node that is not a member of the
// cluster and has none of its keys.

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// workerPrefix starts the ID of each worker. The IDs of members are hexadecimal.
const workerPrefix = "worker_"

// IsWorker reports whether the ID is a worker's. That stays known after the worker has left the state.
func (id NodeID) IsWorker() bool { return strings.HasPrefix(string(id), workerPrefix) }

// Worker is the part of a Node that only workers have.
type Worker struct {
	Token     string `json:"token"`               // the ID of its WorkerToken
	Ephemeral bool   `json:"ephemeral,omitempty"` // it gets one job

	// Apply sets the remaining fields.
	HadJob    bool      `json:"had_job,omitempty"`
	IdleSince time.Time `json:"idle_since,omitzero"` // when it joined or its last job ended; zero while it has one

	expected *WorkerToken // replaces Token for a worker that does not exist yet; see Pool.Node
}

// Registration returns the node that a worker of this token becomes if it describes itself as claimed. Of the claims,
// it keeps those that describe the machine, and those that narrow what the token allows.
func (t *WorkerToken) Registration(claimed Node) Node {
	n := Node{
		ID: claimed.ID, Name: t.Name, Incarnation: claimed.Incarnation, Capacity: claimed.Capacity,
		Executor: "docker", Version: claimedWord(claimed.Version),
		Worker: &Worker{Token: t.ID(), Ephemeral: t.Ephemeral || claimed.Worker != nil && claimed.Worker.Ephemeral},
	}
	if !t.SingleUse {
		n.Name += "-" + string(n.ID[max(0, len(n.ID)-6):])
	}
	if claimed.Executor == "process" {
		n.Executor = "process"
	}
	n.Labels = map[string]string{
		"os": claimedWord(claimed.Labels["os"]), "arch": claimedWord(claimed.Labels["arch"]), "node": n.Name,
	}
	maps.Copy(n.Labels, t.Labels)
	n.Allow = intersectPermissions(t.Allow, claimed.Allow[:min(len(claimed.Allow), maxClaimedPermissions)])
	return n
}

// maxClaimedPermissions limits how much a worker can add to the state.
const maxClaimedPermissions = 64

// intersectPermissions returns what both lists permit, sorted.
func intersectPermissions(a, b pipeline.Allowlist) (both pipeline.Allowlist) {
	others := b.Permissions()
	for _, p := range a.Permissions() {
		for _, other := range others {
			common := pipeline.Permission{Capability: p.Capability, Path: p.Path, ReadOnly: p.ReadOnly || other.ReadOnly}
			if len(other.Path) > len(p.Path) {
				common.Path = other.Path
			}
			if p.Covers(common) && other.Covers(common) {
				both = append(both, common.String())
			}
		}
	}
	slices.Sort(both)
	return slices.Compact(both)
}

// claimedWord returns a short text from a worker, or "unknown" if it cannot be shown.
func claimedWord(text string) string {
	if len(text) > 64 || !printable(text) {
		text = ""
	}
	return cmp.Or(text, "unknown")
}

// registerWorker returns the record for a worker's hello. old is nil if the worker is new.
func (tx *txn) registerWorker(claimed Node, old *Node) (Node, error) {
	if claimed.Worker == nil || !claimed.ID.IsWorker() {
		return Node{}, fmt.Errorf("%w: the ID of node %s does not match its kind", ErrInvalid, claimed.ID)
	}
	token, ok := tx.workerTokens.Get([]byte(claimed.Worker.Token))
	if !ok || token.SingleUse && token.UsedBy != claimed.ID || old != nil && old.Worker.Token != token.ID() {
		return Node{}, ErrNodeRemoved
	}
	n := token.Registration(claimed)
	n.Worker.HadJob, n.Worker.IdleSince = token.HadJob, tx.now
	if old != nil {
		n.Worker.HadJob, n.Worker.IdleSince = old.Worker.HadJob, old.Worker.IdleSince
	}
	return n, nil
}

// machineToken returns the token of n, if n is a pool's machine.
func (tx *txn) machineToken(n *Node) (*WorkerToken, bool) {
	if n.Worker == nil {
		return nil, false
	}
	token, ok := tx.workerTokens.Get([]byte(n.Worker.Token))
	return token, ok && token.Pool != ""
}

// Spent reports whether n is an ephemeral worker that has been given its job.
func (n *Node) Spent() bool { return n.Worker != nil && n.Worker.Ephemeral && n.Worker.HadJob }

// WorkerRefusal returns the rule that keeps a job off the workers of a token, or "". It also applies to a job that is
// already placed, because a change of the settings can change the job's trust level.
func (s *State) WorkerRefusal(t *WorkerToken, j *Job) string {
	b, _ := s.Build(j.ID.Build)
	return s.policy().tokenRefusal(t, b, j)
}

func (p policy) tokenRefusal(t *WorkerToken, b *Build, j *Job) string {
	if j.Kind == KindPlan { // it decides the trust level, and reads other repositories
		return "a worker runs no plan jobs"
	}
	if !Covers(t.Repos, j.Repo) {
		return fmt.Sprintf("its token %s does not include %s", t.Name, j.Repo) // the reader may not see its repositories
	}
	level := p.workerTrust(b)
	switch {
	case slices.Contains(t.Trust, level):
		return ""
	case t.HadJob:
		return fmt.Sprintf("it has run a job of the trust level %s, but this build has the level %s", t.Trust[0], level)
	}
	return fmt.Sprintf("its token %s does not have the trust level %s", t.Name, level)
}

func (p policy) tokenOf(w *Worker) (*WorkerToken, bool) {
	if w.expected != nil {
		return w.expected, true
	}
	return p.workerTokens.Get([]byte(w.Token))
}

// workerRefusal returns the rule that keeps a job off a worker, or "".
func (p policy) workerRefusal(n *Node, b *Build, j *Job) string {
	token, ok := p.tokenOf(n.Worker)
	switch {
	case !ok:
		return "its token was revoked"
	case n.Spent():
		return "it is ephemeral, and has been given its one job"
	}
	return p.tokenRefusal(token, b, j)
}

// recordWorkerJob binds a worker's single-use token to the trust level of the job that the worker has been given.
func (tx *txn) recordWorkerJob(n *Node, j *Job) {
	if old, ok := tx.workerTokens.Get([]byte(n.Worker.Token)); ok && old.SingleUse && !old.HadJob {
		token := *old
		token.HadJob, token.Trust = true, []TrustLevel{tx.policy().workerTrust(tx.buildOf(j))}
		tx.putWorkerToken(&token)
	}
}

// withPlaced returns the record of a worker whose number of jobs has changed.
func (w Worker) withPlaced(placed int, now time.Time) *Worker {
	w.HadJob, w.IdleSince = true, time.Time{}
	if placed == 0 {
		w.IdleSince = now
	}
	return &w
}

// sameWorker reports whether two registrations are both of members, or describe a worker identically.
func sameWorker(a, b *Worker) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Token == b.Token && a.Ephemeral == b.Ephemeral
}
