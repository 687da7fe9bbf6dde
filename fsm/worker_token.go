package fsm

import (
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// WorkerToken lets workers join, and fixes the jobs that they get. The state stores only the token's SHA-256.
type WorkerToken struct {
	Digest []byte `json:"digest"`
	Name   string `json:"name"` // unique; the names of its workers start with it

	Labels map[string]string `json:"labels,omitempty"`
	Repos  []string          `json:"repos,omitempty"` // as in APIToken
	// Trust lists the levels whose jobs the workers get. A job can take over its worker and read the token there. Only a
	// SingleUse token may therefore list several levels, and its first job reduces them to its own.
	Trust     []TrustLevel       `json:"trust"`
	Allow     pipeline.Allowlist `json:"allow,omitempty"`     // the most that a worker's --allow may have
	Ephemeral bool               `json:"ephemeral,omitempty"` // each worker gets one job

	SingleUse bool   `json:"single_use,omitempty"`
	Pool      string `json:"pool,omitempty"` // set if the token is for a machine of this pool

	By      string    `json:"by"`
	Expires time.Time `json:"expires,omitzero"` // no new worker joins after this time; zero means never

	// Apply sets the remaining fields.
	At     time.Time `json:"at"`
	UsedBy NodeID    `json:"used_by,omitempty"` // the worker that has joined with a SingleUse token
	HadJob bool      `json:"had_job,omitempty"` // that worker has been given a job
}

// ChangeWorkerToken creates, uses or revokes a worker token. One of its first three fields is set.
type ChangeWorkerToken struct {
	// Add fails with ErrTokenConflict if the name is in use. Adding the same token again changes nothing.
	Add *WorkerToken `json:"add,omitempty"`
	// Use is the ID of a SingleUse token that Worker joins with. It fails with ErrInvalid if the token does not admit it.
	Use string `json:"use,omitempty"`
	// Revoke is the ID of a token to delete. The attempts of its workers end. It need not exist.
	Revoke string `json:"revoke,omitempty"`

	Worker NodeID `json:"worker,omitempty"`
	By     string `json:"by,omitempty"`
}

const (
	maxWorkerTokens = 10_000
	maxWorkerLabels = 64
)

// workerTokenName also fits a host name, with the suffix that a worker's name has.
var workerTokenName = lazyregexp.New(`^[a-z0-9]([a-z0-9-]{0,48}[a-z0-9])?$`)

// ID returns an identifier derived from the token's digest. A later token with the same name has a different ID.
func (t *WorkerToken) ID() string {
	return hex.EncodeToString(t.Digest[:min(len(t.Digest), tokenIDLen)])
}

// Validate returns an error with a message for the user if the token cannot be added.
func (t *WorkerToken) Validate() error {
	switch {
	case len(t.Digest) != tokenDigestLen:
		return errors.New("a token requires a SHA-256 digest")
	case !workerTokenName.MatchString(t.Name):
		return errors.New("a worker token's name must have 1 to 50 lower-case letters, digits or inner hyphens")
	case len(t.Repos) > maxTokenRepos:
		return errors.New("a token can list at most 100 repositories; use an owner pattern such as acme/*")
	case slices.ContainsFunc(t.Repos, func(repo string) bool { return !ValidScope(repo) }):
		return errors.New("a token's repository must be a name such as acme/api or an owner pattern such as acme/*")
	}
	if _, err := pipeline.ParseAllowlist(t.Allow); err != nil {
		return fmt.Errorf("allow: %w", err)
	}
	if err := t.validateLabels(); err != nil {
		return err
	}
	return t.validateTrust()
}

func (t *WorkerToken) validateLabels() error {
	if len(t.Labels) > maxWorkerLabels {
		return fmt.Errorf("a token can have at most %d labels", maxWorkerLabels)
	}
	for _, key := range slices.Sorted(maps.Keys(t.Labels)) {
		switch label := key + "=" + t.Labels[key]; {
		case key == "node":
			return errors.New("the label node is set by narwhal itself")
		case key == "" || strings.Contains(key, "=") || len(label) > 200 || !printable(label):
			return fmt.Errorf("label %.80q: want key=value, with at most 200 printable characters", label)
		}
	}
	return nil
}

func (t *WorkerToken) validateTrust() error {
	const levels = "protected, repository or fork"
	for i, level := range t.Trust {
		if level != TrustProtected && level != TrustRepository && level != TrustFork {
			return fmt.Errorf("unknown trust level %.40q: use %s", level, levels)
		}
		if slices.Contains(t.Trust[:i], level) {
			return fmt.Errorf("the trust level %s is listed twice", level)
		}
	}
	switch {
	case len(t.Trust) == 0:
		return errors.New("a worker token requires a trust level: " + levels)
	case len(t.Trust) > 1 && !t.SingleUse:
		return errors.New("only a single-use token can have several trust levels, because a job could copy any other " +
			"from its worker; create one token for each level")
	}
	return nil
}

// WorkerToken looks up a worker token by its ID.
func (s *State) WorkerToken(id string) (*WorkerToken, bool) { return s.workerTokens.Get([]byte(id)) }

// WorkerTokens yields all worker tokens, ordered by ID.
func (s *State) WorkerTokens() iter.Seq[*WorkerToken] { return values(s.workerTokens) }

func (tx *txn) changeWorkerToken(c *ChangeWorkerToken) error {
	switch {
	case tx.version < stateversion.Outcomes:
		return fmt.Errorf("%w: workers need state version %d", ErrVersionTooNew, stateversion.Outcomes)
	case c.Add != nil:
		return tx.addWorkerToken(*c.Add)
	case c.Use != "":
		return tx.useWorkerToken(c.Use, c.Worker)
	}
	tx.revokeWorkerToken(c.Revoke, c.By)
	return nil
}

func (tx *txn) putWorkerToken(t *WorkerToken) { tx.workerTokens.Insert([]byte(t.ID()), t) }

func (tx *txn) addWorkerToken(token WorkerToken) error {
	if err := token.Validate(); err != nil {
		return fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	if err := tx.checkAllowVersion(token.Allow); err != nil {
		return err
	}

	all := collect(&tx.workerTokens, nil)
	for _, existing := range all {
		switch sameName, sameValue := existing.Name == token.Name, slices.Equal(existing.Digest[:tokenIDLen], token.Digest[:tokenIDLen]); {
		case sameName && sameValue:
			return nil
		case sameName || sameValue:
			return fmt.Errorf("%w: revoke %s first, or choose another name", ErrTokenConflict, existing.Name)
		}
	}
	if len(all) >= maxWorkerTokens {
		return fmt.Errorf("%w: the limit of %d worker tokens is reached; revoke some first", ErrTokenConflict, len(all))
	}
	token.At, token.UsedBy, token.HadJob = tx.now, "", false
	tx.putWorkerToken(&token)
	if token.Pool == "" { // machines would fill the audit log
		tx.audit(AuditEvent{Did: AuditWorkerTokenCreated, By: token.By, On: token.Name})
	}
	return nil
}

func (tx *txn) useWorkerToken(id string, worker NodeID) error {
	old, ok := tx.workerTokens.Get([]byte(id))
	if !ok || !old.SingleUse || !worker.IsWorker() || old.UsedBy != "" && old.UsedBy != worker {
		return fmt.Errorf("%w: the worker token was revoked or has been used", ErrInvalid)
	}
	token := *old
	token.UsedBy = worker
	tx.putWorkerToken(&token)
	return nil
}

// revokeWorkerToken deletes a token and its workers. A worker with an exclusive job stays until its lease has expired.
func (tx *txn) revokeWorkerToken(id, by string) {
	token, ok := tx.workerTokens.Delete([]byte(id))
	if !ok {
		return
	}
	for _, n := range collect(&tx.nodes, []byte(workerPrefix)) {
		if n.Worker.Token != id {
			continue
		}
		for _, j := range collect(&tx.placed, placedPrefix(n.ID)) {
			if a, _ := j.Current(); !j.Exclusive() {
				tx.endRevoked(j.Ref(a), by)
			}
		}
		if rest, _ := tx.nodes.Get([]byte(n.ID)); rest.Placed == 0 {
			tx.nodes.Delete([]byte(n.ID))
		}
	}
	tx.resizeQueued()
	if token.Pool == "" || by != "" {
		tx.audit(AuditEvent{Did: AuditWorkerTokenRevoked, By: by, On: token.Name})
	}
}

// endRevoked ends an attempt whose worker's token was revoked. Like a drain, a revocation is no node loss. One by a pool
// is, because the job may have broken its machine; by is then empty.
func (tx *txn) endRevoked(ref AttemptRef, by string) {
	const message = "its worker's token was revoked"

	j, a, err := tx.attempt(ref)
	if err != nil || a.Status.Terminal() { // the loss of an earlier attempt has ended this one's build
		return
	}

	mayRepeat := j.CanceledBy == "" && !j.StartsOnce
	if !mayRepeat || by == "" || tx.version < stateversion.SafeDefaults {
		_ = tx.loseAttempt(&LoseAttempt{Ref: ref, Message: message}) // it fails only if tx.attempt does
		return
	}

	a.Moved = message
	tx.recordAttempt(j, TimelineMoved)
	tx.endMoved(j, a, Outcome{Status: Canceled, Cause: CauseCanceled})
}

// revokeUnboundWorkerTokens revokes the tokens with several trust levels after a restore. The backup may be older than
// the job that has bound one of them to the lowest level.
func (tx *txn) revokeUnboundWorkerTokens() {
	for _, t := range collect(&tx.workerTokens, nil) {
		if len(t.Trust) > 1 && t.Pool == "" { // a pool replaces its machines
			tx.revokeWorkerToken(t.ID(), ByCluster)
		}
	}
}

func (s *State) verifyWorkerTokens() error {
	names := make(map[string]bool)
	for t := range s.WorkerTokens() {
		if err := t.Validate(); err != nil {
			return fmt.Errorf("worker token %s: %w", t.Name, err)
		}
		if names[t.Name] {
			return fmt.Errorf("two worker tokens have the name %s", t.Name)
		}
		names[t.Name] = true
	}
	for n := range s.Nodes() {
		if n.ID.IsWorker() != (n.Worker != nil) {
			return fmt.Errorf("the ID of node %s does not match its kind", n.ID)
		}
	}
	return s.verifyPools()
}
