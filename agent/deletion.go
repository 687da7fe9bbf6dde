package agent

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// Deletion reports that a branch or a tag was deleted.
type Deletion struct {
	Repo   string `json:"repo"`
	Branch string `json:"branch"`
	// Head is the branch's last SHA. It is empty if the forge does not send it.
	Head string `json:"head,omitempty"`
	// Tag is set instead of Branch and Head. Only this package's queues get such a deletion.
	Tag string `json:"tag,omitempty"`
	// Dequeued repeats Head if GitHub's merge queue has discarded the branch without merging it.
	Dequeued string `json:"dequeued,omitempty"`
}

// subject names the ref in messages.
func (d Deletion) subject() string {
	if d.Tag != "" {
		return "tag " + d.Tag
	}
	return "branch " + d.Branch
}

// reason describes the deletion in the record of its webhook.
func (d Deletion) reason() string {
	if d.Dequeued != "" {
		return "the merge queue discarded " + d.subject()
	}
	return "the push deleted " + d.subject()
}

// Key returns the deletion's message ID in the commit queue.
func (d Deletion) Key() string {
	sum := sha256.Sum256([]byte(d.Repo + "\x00" + d.Branch + "\x00" + d.Head + d.Tag + d.Dequeued))
	return "deletion-" + hex.EncodeToString(sum[:16])
}

// CheckDeletion validates an external deletion by the same rules as CheckCommit.
func CheckDeletion(d Deletion) error {
	if err := checkRepo(d.Repo); err != nil {
		return err
	}
	if d.Tag != "" {
		return checkRef("tag", "refs/tags/"+d.Tag)
	}

	if err := checkRef("branch", "refs/heads/"+d.Branch); err != nil {
		return err
	}
	for _, sha := range []string{d.Head, d.Dequeued} {
		if err := checkSHA(sha); sha != "" && err != nil {
			return err
		}
	}
	return nil
}

// SupersededFunc reports whether the branch has been pushed again since the deletion. This check is needed because a
// deletion can be redelivered at any time.
type SupersededFunc func(Deletion) bool

// forget enqueues a valid deletion. The error wraps activity.ErrIgnored for a tag if q or the leader knows only branches.
func forget(ctx context.Context, q Queue, d Deletion, delivery string) error {
	switch q.(type) {
	case LogQueue, *LogQueue, LeaderQueue, *LeaderQueue, FallbackQueue, *FallbackQueue, *Publisher:
	default:
		if d.Tag != "" {
			return activity.ErrIgnored
		}
	}

	err := q.Forget(ctx, d, delivery)
	if d.Tag != "" && errors.Is(err, ErrBadCommit) {
		return activity.ErrOldCluster
	}
	return err
}

// dropSchedules applies a deletion to the replicated state. dropped is false if it is superseded.
func dropSchedules(ctx context.Context, p Proposer, superseded SupersededFunc, d Deletion) (dropped bool, err error) {
	if superseded(d) {
		return false, nil
	}
	drop := &fsm.DropSchedules{Repo: d.Repo, Branch: d.Branch, Tag: d.Tag, Dequeued: d.Dequeued, By: fsm.ByWebhook}
	result, err := p.Propose(ctx, fsm.Command{At: time.Now().UTC(), DropSchedules: drop})
	if err == nil {
		err = result.Err
	}
	return err == nil, err
}

// Forget implements Queue.
func (q LogQueue) Forget(ctx context.Context, d Deletion, _ string) error {
	_, err := dropSchedules(ctx, q.Proposer, q.Overtaken, d)
	if err != nil {
		return fmt.Errorf("%w: propose deletion of %s %s: %w", ErrUnavailable, d.Repo, d.subject(), err)
	}
	return nil
}
