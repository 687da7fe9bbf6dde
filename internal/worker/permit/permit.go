// Package permit decides what a worker may read and write. It is pure: each answer follows from the replicated state.
//
// Invariant: a worker has only the rights of its current attempts, as fsm.State.JobGrant gives them. Nothing that it
// sends is trusted, except for the results of those attempts.
//
// Start reading at [Check]. messages.go filters the worker's stream, and files.go has the rules for files and caches.
package permit

import (
	"crypto/subtle"
	"errors"
	"fmt"
	"iter"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

var (
	// ErrRevoked is returned when the cluster does not admit a worker, and will not later.
	ErrRevoked = errors.New("the worker is not admitted")
	// ErrNotJoined is returned when a restore or recovery has lost the use of a single-use token. The worker can join again.
	ErrNotJoined = errors.New("the worker has not joined")
	// ErrDenied is returned when none of a worker's current attempts has the right to a request.
	ErrDenied = errors.New("no running job of this worker has access")
)

// Worker is a worker that a state admits.
type Worker struct {
	ID    fsm.NodeID
	Token *fsm.WorkerToken
	state *fsm.State
}

// Check returns the worker with a certificate for the given ID and token.
func Check(s *fsm.State, id fsm.NodeID, tokenID string) (Worker, error) {
	token, err := findToken(s, id, tokenID)
	switch {
	case err != nil || !token.SingleUse:
	case token.UsedBy == "":
		err = ErrNotJoined
	case token.UsedBy != id:
		err = fmt.Errorf("%w: its single-use token belongs to another worker", ErrRevoked)
	}
	return Worker{ID: id, Token: token, state: s}, err
}

func findToken(s *fsm.State, id fsm.NodeID, tokenID string) (*fsm.WorkerToken, error) {
	token, ok := s.WorkerToken(tokenID)
	switch {
	case !ok && s.UnconfirmedRestore() != "":
		return nil, fmt.Errorf("%w: its token was revoked, or lost in a restore or recovery; create one with "+
			"`narwhal workers token add`, and delete the worker's data directory", ErrRevoked)
	case !ok:
		return nil, fmt.Errorf("%w: its token was revoked, or is not from this cluster; see `narwhal workers token ls`", ErrRevoked)
	case s.NodeRemoved(id):
		return nil, fmt.Errorf("%w: an admin has removed it; to join again, delete its data directory", ErrRevoked)
	}
	return token, nil
}

// Join returns the token with which a worker may get a certificate. digest is that of the secret that the worker has
// sent. The caller must then record the use of a single-use token.
func Join(s *fsm.State, id fsm.NodeID, tokenID string, digest []byte, now time.Time) (*fsm.WorkerToken, error) {
	token, err := Rejoin(s, id, tokenID, digest)
	if err != nil {
		return nil, err
	}

	_, registered := s.Node(id)
	returning := registered || token.UsedBy == id
	if !returning && !token.Expires.IsZero() && !now.Before(token.Expires) {
		return nil, fmt.Errorf("%w: the token %s has expired; create a new one", ErrRevoked, token.Name)
	}
	return token, nil
}

// Rejoin is Join for a worker that has shown an earlier certificate for the token. The token may have expired since.
func Rejoin(s *fsm.State, id fsm.NodeID, tokenID string, digest []byte) (*fsm.WorkerToken, error) {
	token, err := findToken(s, id, tokenID)
	switch {
	case err != nil:
		return nil, err
	case subtle.ConstantTimeCompare(digest, token.Digest) != 1:
		return nil, fmt.Errorf("%w: its token is not valid", ErrRevoked)
	case token.UsedBy != "" && token.UsedBy != id:
		return nil, fmt.Errorf("%w: another worker has used the single-use token %s; create a new one", ErrRevoked, token.Name)
	}
	return token, nil
}

// jobs yields the jobs that are placed on the worker, and that its token still admits.
func (w Worker) jobs() iter.Seq2[*fsm.Build, *fsm.Job] {
	return func(yield func(*fsm.Build, *fsm.Job) bool) {
		for j := range w.state.Placed(w.ID) {
			b, _ := w.state.Build(j.ID.Build)
			if w.state.WorkerRefusal(w.Token, j) == "" && !yield(b, j) {
				return
			}
		}
	}
}

// attempt returns an attempt that was given to the worker. It may have ended.
func (w Worker) attempt(ref fsm.AttemptRef) (*fsm.Job, *fsm.Attempt, bool) {
	j, ok := w.state.Job(ref.Job)
	if !ok || ref.N < 1 || ref.N > len(j.Attempts) || j.TakenFrom != nil {
		return nil, nil, false
	}
	a := &j.Attempts[ref.N-1]
	return j, a, a.Node == w.ID && a.Token == ref.Token
}

// Runs returns an error unless ref is a current attempt of the worker.
func (w Worker) Runs(ref fsm.AttemptRef) error {
	j, a, ok := w.attempt(ref)
	if !ok || a.Status.Terminal() || w.state.WorkerRefusal(w.Token, j) != "" {
		return ErrDenied
	}
	return nil
}

// Log returns an error unless the worker may append to the log of an attempt. The end of a log can arrive after the
// attempt has ended, until the log is sealed.
func (w Worker) Log(ref fsm.AttemptRef) error {
	if _, a, ok := w.attempt(ref); !ok || a.Log != nil && a.LogMissing == 0 && !a.LogEndUnknown {
		return ErrDenied
	}
	return nil
}

// Checkout is a commit that a worker may fetch through a node.
type Checkout struct {
	Build  fsm.BuildID      `json:"build"`
	Commit fsm.Commit       `json:"commit"`
	Merge  fsm.Merge        `json:"merge,omitzero"`
	Access *fsm.CloneAccess `json:"access,omitempty"` // for the node alone
	LFS    bool             `json:"lfs,omitempty"`    // the job fetches LFS files
	// Steps has the checkouts of the job's steps.
	Steps []jobspec.Checkout `json:"steps,omitempty"`
}

// Checkouts returns the commits of the worker's attempts that are at a clone URL.
func (w Worker) Checkouts(cloneURL string) (all []Checkout, err error) {
	for b, j := range w.jobs() {
		if c := b.Commit; c.CloneURL == cloneURL && c.Bundle == "" {
			access := w.state.CloneAccess(c.Repo, c.CloneURL)
			checkout := Checkout{Build: b.ID, Commit: c, Access: access, LFS: clone(j.Spec).LFS}
			if j.Spec.Clone.Merge {
				checkout.Merge = b.Merge
			}
			if spec := j.Spec.StepRuntime(); spec != nil {
				checkout.Steps = spec.Checkouts
			}
			all = append(all, checkout)
		}
	}
	if len(all) == 0 {
		return nil, ErrDenied
	}
	return all, nil
}
