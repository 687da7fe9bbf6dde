package fsm

// Reason explains why a job is not being placed. If Node is empty, the reason concerns the job itself.
type Reason struct {
	Node    NodeID     `json:"node,omitempty"`
	Name    string     `json:"name,omitempty"` // name of the node
	Code    ReasonCode `json:"code"`
	Message string     `json:"message"` // for display
	// Never is true if waiting cannot help, because no node could run the job even when idle.
	Never bool `json:"never,omitempty"`
}

// ReasonCode is the machine-readable type of a Reason.
type ReasonCode string

// The reason codes.
const (
	ReasonBlocked     ReasonCode = "blocked"  // its dependencies have not passed
	ReasonHeld        ReasonCode = "held"     // awaiting approval
	ReasonGroup       ReasonCode = "group"    // its concurrency group is full
	ReasonBackoff     ReasonCode = "backoff"  // waiting for the retry delay, a server, or a node that has not failed the job
	ReasonPlaced      ReasonCode = "placed"   // already placed
	ReasonEnded       ReasonCode = "ended"    // already ended
	ReasonNoNodes     ReasonCode = "no_nodes" // the cluster has no nodes
	ReasonLabels      ReasonCode = "labels"
	ReasonCPU         ReasonCode = "cpu"
	ReasonMemory      ReasonCode = "memory"
	ReasonDisk        ReasonCode = "disk"
	ReasonDrained     ReasonCode = "drained"
	ReasonPaused      ReasonCode = "paused"       // the host is broken
	ReasonSilent      ReasonCode = "silent"       // no heartbeat
	ReasonOutdated    ReasonCode = "outdated"     // the node must be upgraded
	ReasonBusy        ReasonCode = "busy"         // the node is at its limit of plan jobs, or of jobs on its engine
	ReasonReserved    ReasonCode = "reserved"     // the node is reserved for a larger job that has waited longer
	ReasonReservedFor ReasonCode = "reserved_for" // the node's --reserve-for excludes the job
	ReasonCapability  ReasonCode = "capability"   // the node's --allow lacks a capability that the job needs
	ReasonDenied      ReasonCode = "denied"       // a rule forbids the job to run
	ReasonFits        ReasonCode = "fits"         // the job fits; it is next, or other jobs are ahead of it

	ReasonPool       ReasonCode = "pool"       // a pool is to provide a machine, or cannot
	ReasonDownstream ReasonCode = "downstream" // a trigger job is starting its build, or waiting for it
)
