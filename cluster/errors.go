package cluster

import "errors"

// Errors of this package. They are returned wrapped, with the relevant IDs and a remedy in the message.
var (
	// ErrWrongCluster is returned when a peer, token or data directory belongs to another cluster.
	ErrWrongCluster = errors.New("wrong cluster")
	// ErrTokenRefused is returned when the cluster rejects the join token.
	ErrTokenRefused = errors.New("the token was refused")
	// ErrToken is returned when a join token is missing or malformed.
	ErrToken = errors.New("invalid join token")
	// ErrJoinSelf is returned when the host to join is this node.
	ErrJoinSelf = errors.New("cannot join this node to itself; start the first node without --join")
	// ErrLocked is returned when another process has the data directory open.
	ErrLocked = errors.New("the data directory is in use by another process")
	// ErrDamaged is returned when the data directory is corrupt, for example if it has a Raft log but no identity,
	// or an identity whose log is missing.
	ErrDamaged = errors.New("the data directory is damaged")
	// ErrLeft is returned when the node has permanently left its cluster.
	ErrLeft = errors.New("this node has left its cluster")
	// ErrSuperseded is returned when the cluster was recovered without this node, whose Raft log may have
	// changes that the operator wants to keep. See Rejoin.
	ErrSuperseded = errors.New("the cluster was recovered without this node")
	// ErrRejoining is returned by Run after it has set aside a Raft log that predates a recovery or a restore. The
	// caller should restart the node with a new Machine.
	ErrRejoining = errors.New("the cluster was recovered or restored, and this node rejoins it")
	// ErrKeyStep is returned when another node responds that it could not perform a step of a key rotation.
	ErrKeyStep = errors.New("the node reported an error")
	// ErrDuplicateNode is returned when another process runs with this node's ID, from a copy of its data directory.
	ErrDuplicateNode = errors.New("another process is running with this node's ID")
	// ErrProtocol is returned when this node and the cluster have no protocol version in common.
	ErrProtocol = errors.New("incompatible versions")
	// ErrMoved is returned by Run when the host's IP address has changed. The caller should restart the node.
	ErrMoved = errors.New("this host's address has changed")
	// ErrNotRunning is returned before Run has started Raft and after Raft has stopped.
	ErrNotRunning = errors.New("the node is not running")
	// ErrNotLeader is returned when an operation that requires the leader is called on another node.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrUncertain is returned when leadership is lost while an entry is being replicated. The entry may or may not
	// be committed, so propose it again only if it is idempotent.
	ErrUncertain = errors.New("leadership was lost: the entry may or may not be committed")
	// ErrTooLarge is returned when an entry exceeds MaxEntry.
	ErrTooLarge = errors.New("the entry is too large")
	// ErrUnknownNode is returned when no member has the given ID.
	ErrUnknownNode = errors.New("no such node in the cluster")
	// ErrAlone is returned by Leave on the only node of a cluster.
	ErrAlone = errors.New("this is the only node; stop it and delete its data directory instead")
	// ErrUnreadableEntry is returned when this node cannot interpret a Raft log entry. The node must stop, because
	// skipping the entry would make its state diverge.
	ErrUnreadableEntry = errors.New("this node cannot apply the Raft log")
)
