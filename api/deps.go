package api

import (
	"context"
	"errors"
	"io"
	"iter"
	"net/http"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/pipeline"
)

// Errors that implementations of the interfaces below must return. The adapters that wire the API translate the
// errors of other packages into these.
var (
	// ErrNotLeader is returned by a Proposer if this node is not, or no longer, the leader.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrUncertain is returned by a Proposer when the command may or may not have
	// been committed.
	ErrUncertain = errors.New("unknown whether the command was committed")
	// ErrNoBundle is returned when this node does not hold the bundle.
	ErrNoBundle = errors.New("bundle not found")
	// ErrNoBlob is returned when no reachable node holds the blob.
	ErrNoBlob = errors.New("blob not found")
	// ErrBucket is returned when the blob is in a bucket that is unavailable.
	ErrBucket = errors.New("the bucket is unavailable")
)

// State is this node's copy of the replicated state. replica.Replica implements it.
type State interface {
	State() *fsm.State
	Watch() (*fsm.State, <-chan struct{})
	Wait(ctx context.Context, index uint64) (*fsm.State, error)
}

// Proposer appends a command to the Raft log and waits until this node has applied it. The error is ErrNotLeader,
// ErrUncertain, or the error with which Apply rejected the command.
type Proposer interface {
	Propose(ctx context.Context, c fsm.Command) (fsm.Result, error)
	// ProposeAll proposes several commands. If Apply rejects one, the error is in its Result.
	ProposeAll(ctx context.Context, c []fsm.Command) ([]fsm.Result, error)
}

// Cluster reports membership and leadership.
type Cluster interface {
	Self() fsm.NodeID
	// Leader returns the current leader; its ID is empty if there is none. The channel is closed when the leader may
	// have changed.
	Leader() (Leader, <-chan struct{})
	Members() []Member
	// HasLog reports whether this node replicates the Raft log.
	HasLog() bool
	// VerifyLeader confirms with a quorum that this node is still the leader. It returns after this node has applied
	// all entries committed before the call.
	VerifyLeader(ctx context.Context) error
	// Leave removes this node from the cluster permanently. The process then exits.
	Leave(ctx context.Context) error
	Health() Health
}

// Leader identifies the leader of the cluster.
type Leader struct {
	ID      fsm.NodeID
	APIAddr string // host:port
	TLS     bool   // APIAddr serves HTTPS
}

// Member is a node in the cluster's membership list.
type Member struct {
	ID      fsm.NodeID `json:"id"`
	Name    string     `json:"name"`
	Addr    string     `json:"addr"`     // host:port, node to node
	APIAddr string     `json:"api_addr"` // host:port
	TLS     bool       `json:"tls,omitempty" doc:"True if api_addr serves HTTPS"`
	Role    string     `json:"role" doc:"voter, nonvoter (replicates the Raft log without voting) or none"`
	Leader  bool       `json:"leader"`
	Alive   bool       `json:"alive"`
	Full    bool       `json:"disk_full" doc:"True if the disk is full; the node accepts no jobs"`
	Hangs   bool       `json:"disk_hangs,omitempty" doc:"True if the disk is not responding; the node accepts no jobs, and its jobs are rescheduled"`
	Open    bool       `json:"ports_open,omitempty" doc:"True if no firewall blocks job containers on this node from the ports of other nodes"`
	Version string     `json:"version"`
	// Protocol is 0 and StateVersion is 1 for old nodes that do not report them.
	Protocol     uint32 `json:"protocol" doc:"Newest node-to-node protocol version that the node supports"`
	StateVersion uint32 `json:"state_version" doc:"Newest state version that the node can apply"`
	// Used is nil until the node has reported its usage.
	Used *NodeUsage `json:"used,omitempty"`
	// Bucket is nil if the node has no bucket.
	Bucket *NodeBucket `json:"bucket,omitempty"`
	// Engine is nil unless the node's container engine has warnings.
	Engine *NodeEngine `json:"engine,omitempty"`
}

// NodeEngine is the result of a node's startup check of its container engine.
type NodeEngine struct {
	Warnings []string `json:"warnings" doc:"Limits or isolation that the engine does not enforce, each with its fix"`
}

// Health summarizes the health of the cluster.
type Health struct {
	ClusterID   string `json:"cluster_id"`
	Voters      int    `json:"voters"`
	AliveVoters int    `json:"alive_voters"`
	Tolerance   string `json:"tolerance" doc:"How many node failures the cluster tolerates, as text"`
	// Advice is empty if the node knows a leader.
	Advice string `json:"advice,omitempty" doc:"Why the responding node knows no leader, and what to do; one statement a line"`
	// SingleCopyFiles is counted only if the voters tolerate a failure.
	SingleCopyFiles int `json:"single_copy_files,omitempty" doc:"Number of logs, artifacts, uploads and history segments that are on only one live node, if the voters tolerate a failure"`
	// Bucket is nil if the node has no bucket.
	Bucket *BucketHealth `json:"bucket,omitempty"`
}

// Transport reaches other nodes over the cluster's mutual TLS.
type Transport interface {
	// Node returns the transport to a node. Request URLs have the form http://<node id>/…; the transport adds TLS
	// itself.
	Node(id fsm.NodeID) http.RoundTripper
}

// Logs reads the job logs that this node writes and its replicas of other nodes' logs. Both methods fail if the log
// does not exist, or not yet. Replicas cannot be followed.
type Logs interface {
	// Open reads from offset to the current end of the log.
	Open(job fsm.JobID, attempt int, offset int64) (*joblog.Reader, error)
	// Follow yields the lines from offset on, and then each new line, until ctx is done or the attempt ends on this
	// node.
	Follow(ctx context.Context, job fsm.JobID, attempt int, offset int64) (iter.Seq2[joblog.Line, error], error)
}

// Explainer reports why jobs are not placed. It is called only on the leader.
type Explainer interface {
	Why(ctx context.Context, jobs ...fsm.JobID) ([][]fsm.Reason, error)
}

// Bundles stores the git bundles that "narwhal push" uploads.
type Bundles interface {
	// Put durably stores the contents of r under their SHA-256 digest.
	Put(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error)
	// Open returns ErrNoBundle if this node does not have the bundle.
	Open(digest string) (io.ReadCloser, int64, error)
}

// Blobs stores cache and artifact archives on this node.
type Blobs interface {
	// Put durably stores the contents of r under their SHA-256 digest.
	Put(ctx context.Context, r io.Reader, limit int64) (digest string, size int64, err error)
	// Open returns ErrNoBlob if this node does not have the blob.
	Open(digest string) (io.ReadCloser, int64, error)
	// Fetch opens a blob, first copying it from one of its holders if necessary. It returns ErrNoBlob if no holder
	// can supply it.
	Fetch(ctx context.Context, b fsm.Blob) (io.ReadCloser, error)
}

// SealedLogs stores the logs of finished attempts as blobs.
type SealedLogs interface {
	Blobs
	// Read reads a log from offset on. If necessary, it first copies the blob from one of its holders and verifies
	// the digest. It returns ErrNoBlob if no holder can supply it.
	Read(ctx context.Context, b fsm.Blob, offset int64) (*joblog.Reader, error)
}

// BlobReplicator copies blobs from this node to other nodes when the leader requests it.
type BlobReplicator interface {
	// Give copies a blob to another node. It returns ErrNoBlob if this node does not have the blob.
	Give(ctx context.Context, kind fsm.BlobKind, digest string, to fsm.NodeID) error
}

// Sealer encrypts secrets with the cluster key. An error means that the value is invalid.
type Sealer interface {
	Seal(repo, name, value string) ([]byte, error)
}

// Opener decrypts a value that a Sealer has encrypted for the same repository and name.
type Opener interface {
	Open(repo, name string, sealed []byte) (string, error)
}

// Deliveries stores the webhooks that this node received.
type Deliveries interface {
	List(f inbox.Filter) ([]inbox.Delivery, error)
	// Find returns inbox.ErrNotFound if the delivery does not exist. The body is nil if it was not stored.
	Find(id string) (inbox.Delivery, []byte, error)
	// Replay submits a delivery again and returns it with the new outcome. If again is not empty, it starts a new
	// build and uses again as the idempotency key. The error is inbox.ErrNotFound, inbox.ErrUnverified or a disk
	// error.
	Replay(ctx context.Context, id, again string) (inbox.Delivery, error)
}

// Deps holds the dependencies of the API. Rooms, Hooks, Heads, Inputs, Metrics, Measure, Debug, Crash,
// BacklogApplied, Voters and AnnounceCommit are optional; the rest are required.
type Deps struct {
	State       State
	Proposer    Proposer
	Cluster     Cluster
	Transport   Transport
	Logs        Logs
	Explainer   Explainer
	Bundles     Bundles
	Blobs       Blobs
	Sealed      SealedLogs
	BackupFiles BackupFunc // may be nil
	Audit       AuditFunc  // may be nil
	// ReplicateBundle makes sure that two nodes have a bundle, if two are available, and returns them. If it is nil,
	// the Server copies the bundle itself.
	ReplicateBundle func(context.Context, fsm.Blob) ([]fsm.NodeID, error)
	// Giver, if not nil, serves ReplicatePath. It is used only if PeerRoutes is nil.
	Giver BlobReplicator
	// History holds the archived builds. If it is nil, only the builds in the state are served.
	History *history.Store
	// Deprecated: It is not used; nodes serve HeldPath themselves.
	HasBlob func(kind fsm.BlobKind, digest string) bool
	// Copies, if not nil, receives log replicas from other nodes, at CopiesPath.
	Copies http.Handler
	Sealer Sealer
	Auth   *access.Auth
	// TestWebhook sends one test event to an outgoing webhook, without retries.
	TestWebhook func(ctx context.Context, target *fsm.NotificationTarget) fsm.DeliveryResult
	// Forges calls the APIs of forges. Without it, forges cannot be connected.
	Forges ForgeAPI
	// Hooks receives incoming webhooks at /hooks/{forge} and /commit, on every node. It verifies their signatures
	// itself.
	Hooks http.Handler
	// Deliveries holds the webhooks that Hooks received.
	Deliveries Deliveries
	// Commits, if not nil, serves CommitsPath. It is an agent.LeaderHandler.
	Commits http.Handler
	// Heads lists the branches and tags of a remote. It is nil if this node has no git.
	Heads func(ctx context.Context, cloneURL string) ([]RemoteHead, error)
	// Refs is like Heads, but uses a repository's credentials and works on every node. Optional.
	Refs RefLister
	// Opener decrypts the values of Sealer. Without it, a repository that has secrets cannot be renamed.
	Opener Opener
	// Inputs returns the inputs that the pipeline file of a commit declares, if this node has the commit. It is nil
	// if this node has no git.
	Inputs func(ctx context.Context, c fsm.Commit) ([]pipeline.Input, error)
	// Doctor, if not nil, compares the nodes for the status and runs the health checks.
	Doctor Doctor
	// PipelineFile reads the pipeline file of a commit from this node's mirror. It returns fs.ErrNotExist if the
	// commit has none. It is nil if this node has no git.
	PipelineFile func(ctx context.Context, c fsm.Commit) (path string, data []byte, err error)
	// ReadCommit fetches a commit and reads its pipeline file. It is nil if this node has no git.
	ReadCommit func(ctx context.Context, request CommitRequest) CommitInfo
	// Checklist, if not nil, computes the checklist for a push of a repository's default branch.
	Checklist func(ctx context.Context, s *fsm.State, head fsm.Commit) (Checklist, error)
	// StartMirror, if not nil, has a node clone a repository in the background. sha is the head of one of its branches.
	StartMirror func(ctx context.Context, repo, sha string)
	// RemoteBase, if not nil, stores a bundle of at most limit bytes. It has the first of the commits that is on a branch
	// or tag of the repository's remote. The result is nil if there is no such commit.
	RemoteBase func(ctx context.Context, repo string, commits []string, limit int64) (*fsm.Blob, error)
	// ACME, if not nil, serves ACMEPath.
	ACME http.Handler
	// CA, if not nil, returns the certificate of the cluster's current CA in DER format.
	CA func() []byte
	// GatewayPin returns the part of a worker token that identifies the cluster. Without it, worker tokens cannot be
	// created.
	GatewayPin func() string
	// Metrics serves /metrics.
	Metrics http.Handler
	// Rooms opens shells in the jobs on this node. It is nil if the node runs no jobs.
	Rooms ShellOpener
	// Measure, if not nil, wraps every public request, including denied ones. The Pattern of the request is set when
	// the wrapped handler returns.
	Measure func(http.Handler) http.Handler
	// Debug, if not nil, serves /debug/: the status of each loop, and Go profiles.
	Debug http.Handler
	// Crash kills the process and keeps the node offline for at least down. It returns only on failure. It is nil if
	// this node does not allow drills.
	Crash func(down time.Duration) error
	// BacklogApplied reports whether this node, in its current term as leader, has applied
	// all entries of earlier terms. If it is nil, a leader is assumed to have.
	BacklogApplied func() bool
	// Voters returns a new slice of the live nodes that hold the log. It must work without
	// a leader. If it is nil, a node without the log forwards reads only to the leader.
	Voters func() []fsm.NodeID
	// Usage, if not nil, returns the usage that nodes and workers have reported to the leader. The result is not modified.
	Usage func() map[fsm.NodeID]NodeUsage
	// AnnounceCommit makes this node, as leader, send its commit index to the followers now.
	// It must not wait for them. If it is nil, they learn the index with the next entry.
	AnnounceCommit func()
	// Remover, if not nil, confirms that a node to be removed is dead, and waits for its removal from Raft.
	Remover NodeRemover
	// LogsOfEpoch, if not nil, returns Logs without those of other epochs, whose job IDs a restore may have reused.
	// Epoch 0 selects all.
	LogsOfEpoch func(epoch uint64) Logs
	// Images, if not nil, serves the routes under ImagesPath.
	Images http.Handler
	// Backups, if not nil, lets the web UI download backups.
	Backups BackupEncrypter
	// Leaver, if not nil, replaces Cluster.Leave.
	Leaver Leaver
	// Handoff, if not nil, serves the routes under HandoffPath.
	Handoff http.Handler
	// Git, if not nil, serves the routes under GitPath.
	Git http.Handler
	// WorkerGateway, if not nil, accepts the connections of workers. It authenticates them itself.
	WorkerGateway http.Handler
	// PeerRoutes, if not nil, holds the routes that other packages serve to nodes. Only NodeHandler uses it, and tries
	// it first. If it is nil, the Server itself serves the routes for files, caches, results, seals and audit events.
	PeerRoutes *http.ServeMux
}

func (d Deps) validate() error {
	switch {
	case d.State == nil, d.Proposer == nil, d.Cluster == nil, d.Transport == nil, d.Logs == nil,
		d.Explainer == nil, d.Bundles == nil, d.Blobs == nil, d.Sealed == nil,
		d.Deliveries == nil, d.Sealer == nil, d.TestWebhook == nil, d.Auth == nil:
		return errors.New("api: a required dependency is nil")
	}
	return nil
}
