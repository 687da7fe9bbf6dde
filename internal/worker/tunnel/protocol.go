package tunnel

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// ConnectPath is the route on the API port that opens a tunnel.
const ConnectPath = "/worker/v1/connect"

// A request in a tunnel names the node that serves it as its host: a node's ID, or one of these.
const (
	Leader  fsm.NodeID = "leader"
	AnyNode fsm.NodeID = "any" // the node at which the tunnel ends
)

// The routes in a tunnel that are not a peer.Call. Workers of a release use them, so they must not change.
const (
	StreamPath   = "/worker/v1/stream"     // on the leader; upgraded to a Stream
	CallbackPath = "/worker/v1/callbacks/" // followed by Callback.Nonce; upgraded to HTTP in the other direction
	GitPath      = "/worker/v1/git"        // with ?url=; upgraded to git's protocol
	FilesPath    = "/worker/v1/files/"     // followed by KIND/DIGEST; GET and PUT
)

// ReceiptHeader, in the response to an upload, has the entry of fsm.Blob.Holders with which the worker refers to the file.
const ReceiptHeader = "X-Narwhal-Receipt"

// Codes of a peer.StatusError.
const (
	CodeCertificate = "certificate" // the worker must join again
	CodeRevoked     = "revoked"     // the worker will never be admitted again
)

// TicketPrefix starts a holder that is the permission to download a file. The worker sends it as TicketParameter.
const (
	TicketPrefix    = "ticket:"
	TicketParameter = "ticket"
)

// The calls of a worker. It also makes those of packages cacheindex and worker.
var (
	// JoinCall gets a certificate from the leader. It is the only request that needs none.
	JoinCall = peer.Call[JoinRequest, Welcome]{Path: "/worker/v1/join", Limit: 64 << 10}
	// LeaveCall tells the leader that an idle worker exits.
	LeaveCall = peer.Call[peer.None, peer.None]{Path: "/worker/v1/leave", Timeout: 5 * time.Second}
	// LogCall appends to a node's copy of a log.
	LogCall = peer.Call[LogChunk, LogPosition]{Path: "/worker/v1/logs", Timeout: time.Minute, Limit: 2 * MaxLogChunk}
	// LoginCall gets USER:TOKEN for the LFS files at a clone URL from the leader, or "".
	LoginCall = peer.Call[string, string]{Path: "/worker/v1/lfs-login", Limit: 64 << 10}
)

// JoinRequest has the secret of a worker token.
type JoinRequest struct {
	Secret []byte `json:"secret"`
}

// Welcome has a worker's certificate, and its knowledge of the cluster.
type Welcome struct {
	Cert    []byte   `json:"cert"` // DER
	Pin     string   `json:"pin"`  // of the current gateway key
	Cluster string   `json:"cluster"`
	Name    string   `json:"name"`
	URL     string   `json:"url"`             // of the web UI
	Nodes   []string `json:"nodes,omitempty"` // the URLs of some nodes, in case those of --join fail

	Allow pipeline.Allowlist `json:"allow,omitempty"` // of the worker's token
}

// MaxLogChunk limits LogChunk.Data, in bytes.
const MaxLogChunk = 256 << 10

// LogChunk is a part of an attempt's log. The node ignores data that would leave a gap.
type LogChunk struct {
	Ref    fsm.AttemptRef `json:"ref"`
	Offset int64          `json:"offset"`
	Data   []byte         `json:"data,omitempty"`
	// Last is true if the log ends with Data. The node then responds when the log is on two disks.
	Last bool `json:"last,omitempty"`
}

// LogPosition describes a node's copy of a log.
type LogPosition struct {
	Node    fsm.NodeID `json:"node"`
	Size    int64      `json:"size"`
	OneCopy bool       `json:"one_copy,omitempty"` // the node could not reach a second one
}

// StopMode says what happens to the jobs of a worker that stops.
type StopMode string

// The values of --on-stop.
const (
	Requeue StopMode = "requeue" // they are stopped, and run elsewhere
	Drain   StopMode = "drain"   // they finish first
	Keep    StopMode = "keep"    // they keep running, and the next start adopts them
)

// Up is a message of a worker's stream.
type Up struct {
	Link *link.Up `json:"link,omitempty"`
	// Key accompanies the hello. The leader encrypts the secrets of the worker's jobs with it, and not with the cluster's.
	Key  []byte   `json:"key,omitempty"`
	Stop StopMode `json:"stop,omitempty"` // set once the worker is stopping
	// HadJob accompanies the hello of a worker that has received Down.Spent. The state may have forgotten it since.
	HadJob bool `json:"had_job,omitempty"`
	// Process accompanies the hello, and is random for each start. Resumed is true if that process has had a stream before.
	Process string `json:"process,omitempty"`
	Resumed bool   `json:"resumed,omitempty"`
}

// Down is a message to a worker.
type Down struct {
	Link     *link.Down `json:"link,omitempty"`
	Welcome  *Welcome   `json:"welcome,omitempty"` // renews the certificate
	Callback *Callback  `json:"callback,omitempty"`
	// Done is true if the worker may exit: it has no job, and gets none. Spent is true once it has been given its only job.
	Done  bool `json:"done,omitempty"`
	Spent bool `json:"spent,omitempty"`
	// Superseded rejects a hello, because a later process has started from a copy of the worker's data directory.
	Superseded bool `json:"superseded,omitempty"`
	// Spread is the longest random delay before the worker reconnects, if this stream ends. An election ends all at once.
	Spread time.Duration `json:"spread,omitempty"`
}

// Callback asks a worker to connect to a node, which wants to read a log or to open a shell.
type Callback struct {
	Node  fsm.NodeID `json:"node"`
	Nonce string     `json:"nonce"`
}
