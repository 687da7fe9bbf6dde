package agent

import "errors"

var (
	// ErrUnavailable is returned when a commit can't be enqueued now, for example because the broker is down or did
	// not confirm in time. The sender should retry.
	ErrUnavailable = errors.New("the commit queue is not available")
	// ErrUnroutable is returned when the broker could not route a message, because the queue or its binding was
	// deleted.
	ErrUnroutable = errors.New("the broker could not route the message to a queue")
	// ErrNotLeader is returned by a Proposer when this node is not, or no longer, the leader. The command may or may
	// not be in the log.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrBadCommit is returned when an external commit fails validation. The message names the field.
	ErrBadCommit = errors.New("bad commit")
	// ErrLate is returned by a Proposer for a delayed push when a later push to the same branch has already been
	// built. The delayed push must not be treated as the newest.
	ErrLate = errors.New("a later push to its branch has been built")
	// ErrBadMessage is returned when a queue message is invalid. The message is dead-lettered, because every other
	// node would reject it too.
	ErrBadMessage = errors.New("bad message")
)
