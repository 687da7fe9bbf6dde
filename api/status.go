package api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// clusterHandler serves the cluster status, health checks and state snapshots.
type clusterHandler struct {
	*responder
	cluster    Cluster
	state      State
	usage      usageSource
	allowDrill bool
	doctor     Doctor // may be nil

	version     string
	now         func() time.Time
	flags       settingFlags
	backupFiles BackupFunc
	audit       AuditFunc // may be nil
}

func (h *clusterHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-leader", Method: http.MethodGet, Path: prefix + "/leader", Tags: []string{"cluster"},
		Summary: "Get the current leader", Middlewares: reg.routed(onThisNode),
	}, h.showLeader)
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-status", Method: http.MethodGet, Path: prefix + "/status", Tags: []string{"cluster"},
		Summary: "Get the cluster status", Middlewares: reg.routed(preferReplica),
	}, h.showStatus)
	huma.Register(reg.api, huma.Operation{
		OperationID: "health", Method: http.MethodGet, Path: prefix + "/health", Tags: []string{"cluster"},
		Summary:     "Check whether this node is ready to serve requests",
		Description: "No token is required. Returns 503 while the node knows of no leader.",
		Security:    noToken,
		Middlewares: reg.routed(onThisNode),
	}, h.health)
	huma.Register(reg.api, huma.Operation{
		OperationID: "readyz", Method: http.MethodGet, Path: "/readyz", Tags: []string{"cluster"},
		Summary:     "Check readiness, like /api/v1/health; for load balancers",
		Security:    noToken,
		Middlewares: reg.routed(onThisNode),
	}, h.health)
	huma.Register(reg.api, huma.Operation{
		OperationID: "healthz", Method: http.MethodGet, Path: "/healthz", Tags: []string{"cluster"},
		Summary:     "Check that the process is alive",
		Description: "No token is required. Succeeds even without a leader, because restarting the node would not help.",
		Security:    noToken,
		Middlewares: reg.routed(onThisNode),
	}, func(context.Context, *struct{}) (*healthOutput, error) { return healthy(), nil })
}

// LeaderView describes the leader.
type LeaderView struct {
	ID      fsm.NodeID `json:"id"`
	Name    string     `json:"name,omitempty"`
	APIAddr string     `json:"api_addr"`
	Self    bool       `json:"self" doc:"True if the responding node is the leader"`
	// Others lets clients of streams fail over. Unlike the node list, it is visible to scoped tokens.
	Others []string `json:"others,omitempty" doc:"API addresses (host:port) of the live nodes other than the responding one that serve plain HTTP; a client can fail over to any of them"`
	// OthersTLS is separate from Others, because earlier clients would send their token to these nodes unencrypted.
	OthersTLS []string `json:"others_tls,omitempty" doc:"Like others, for the nodes that serve HTTPS"`
}

func (h *clusterHandler) showLeader(_ context.Context, _ *struct{}) (*struct{ Body LeaderView }, error) {
	leader, _ := h.cluster.Leader()
	if leader.ID == "" {
		return nil, problem(http.StatusServiceUnavailable, CodeNoLeader,
			"the cluster has no leader: %s", h.cluster.Health().Tolerance)
	}
	return &struct{ Body LeaderView }{h.leaderView(leader)}, nil
}

func (h *clusterHandler) leaderView(leader Leader) LeaderView {
	v := LeaderView{ID: leader.ID, APIAddr: leader.APIAddr, Self: leader.ID == h.cluster.Self()}
	for _, m := range h.cluster.Members() {
		if m.ID == leader.ID {
			v.Name = m.Name
		}
		switch {
		case !m.Alive || m.ID == h.cluster.Self():
		case m.TLS:
			v.OthersTLS = append(v.OthersTLS, m.APIAddr)
		default:
			v.Others = append(v.Others, m.APIAddr)
		}
	}
	return v
}

// Status describes the cluster, as seen by the responding node.
type Status struct {
	Health
	Comparison
	Node     fsm.NodeID  `json:"node" doc:"ID of the responding node"`
	Version  string      `json:"version" doc:"Version of the responding node"`
	Leader   *LeaderView `json:"leader,omitempty"`
	Index    uint64      `json:"index"`
	Time     time.Time   `json:"time" doc:"Current time on the responding node"`
	Drill    bool        `json:"drill" doc:"True if the responding node allows drills"`
	Settings JobSettings `json:"settings" doc:"Effective job settings: those of the cluster, or else the flags of the responding node"`
	Members  []Member    `json:"members"`
	// NoState is true only while the responding node reaches no node with the Raft log.
	NoState bool `json:"no_state,omitempty" doc:"True if no node with the cluster's state is reachable; the voters, settings and counts are then unknown"`
	// StateVersion is 0 if the responding node runs a release that does not report it.
	StateVersion uint `json:"state_version,omitempty" doc:"State version that the cluster uses; a node that does not support it gets no jobs"`
	// Mixed is empty if all live nodes run the same version.
	Mixed string `json:"mixed_versions,omitempty" doc:"Which nodes run which version, if the versions differ"`
	// Disagreement is empty if all live nodes use the same bucket.
	Disagreement string `json:"disagreement,omitempty" doc:"Which nodes use which bucket, if the buckets differ"`
	// OneCopyLogs is empty if the log of every finished job has had a second copy, or needs none.
	OneCopyLogs string `json:"one_copy_logs,omitempty" doc:"Which finished jobs have a log with one copy, if any"`

	Paused []string `json:"paused,omitempty" doc:"The broken nodes and workers, each as NAME: REASON"`

	UnconfirmedRestore string `json:"unconfirmed_restore,omitempty" doc:"What is paused until an admin confirms a restore or recovery; absent if none is pending"`

	Workers *WorkerTotals `json:"workers,omitempty" doc:"Absent if the cluster has no workers, which are not among the members"`

	Backup *BackupStatus `json:"backup,omitempty" doc:"Scheduled backups; absent if the setting backup-every is not set"`

	// Struct tags are part of an anonymous struct's type, so changing the tags below would break the Go API.
	// describeStatusCounts replaces their descriptions in the OpenAPI document.
	Builds struct {
		Kept int `json:"kept"`
		Live int `json:"live" doc:"Have not ended"`
	} `json:"builds"`
	Jobs struct {
		Queued int `json:"queued" doc:"Wait for a node"`
		Placed int `json:"placed" doc:"Lie on a node"`
	} `json:"jobs"`
	Events struct {
		Waiting int    `json:"waiting"`
		Dropped uint64 `json:"dropped"`
	} `json:"events"`
}

// describeStatusCounts sets the OpenAPI descriptions of the counts in Status.
func describeStatusCounts(schemas huma.Registry) {
	status := schemas.Map()["Status"]
	builds := schemas.SchemaFromRef(status.Properties["builds"].Ref)
	builds.Properties["live"].Description = "Number of unfinished builds"
	jobs := schemas.SchemaFromRef(status.Properties["jobs"].Ref)
	jobs.Properties["queued"].Description = "Number of jobs waiting for a node"
	jobs.Properties["placed"].Description = "Number of jobs placed on a node"
}

type statusInput struct {
	ReadInput
	Partial bool `query:"partial" doc:"If no node with the cluster's state is reachable, respond with no_state instead of 503"`
}

func (h *clusterHandler) showStatus(ctx context.Context, _ *statusInput) (*struct{ Body Status }, error) {
	state := stateOf(ctx)
	v := Status{
		Health: h.cluster.Health(), Node: h.cluster.Self(), Version: h.version, Index: state.Index(), Time: h.now(),
		Drill: h.allowDrill, Settings: h.flags.jobSettings(state),
		Members: h.usage.addToMembers(append([]Member{}, h.cluster.Members()...)),
	}
	if leader, _ := h.cluster.Leader(); leader.ID != "" {
		view := h.leaderView(leader)
		v.Leader = &view
	}

	v.NoState = v.Leader == nil && !h.cluster.HasLog()
	if v.NoState {
		return &struct{ Body Status }{v}, nil
	}

	v.UnconfirmedRestore = state.UnconfirmedRestore()
	v.Paused = pausedHosts(state)
	v.OneCopyLogs = oneCopyWarning(state)
	v.StateVersion, v.Disagreement = state.Version(), bucketMismatch(v.Members)
	v.Mixed = cmp.Or(outdatedNodes(v.Members, state.Version()), versionMismatch(v.Members))
	v.Backup, v.Workers = backupStatus(state, v.Time), workerTotals(workerViews(state, h.usage))
	if h.doctor != nil {
		v.Comparison = h.doctor.Compare(ctx, state)
	}
	v.Builds.Kept, v.Builds.Live = state.BuildCount()+state.Manifest().Builds(), state.LiveBuilds()
	v.Jobs.Queued, v.Jobs.Placed = state.QueuedCount(), state.PlacedCount()
	v.Events.Waiting, v.Events.Dropped = state.OutboxLen()
	return &struct{ Body Status }{v}, nil
}

// JobSettings returns the job-related flags of this node.
func (s *Server) JobSettings() JobSettings { return s.config.Jobs }

type healthOutput struct {
	Body struct {
		Status string `json:"status" enum:"ok"`
	}
}

func (h *clusterHandler) health(context.Context, *struct{}) (*healthOutput, error) {
	if leader, _ := h.cluster.Leader(); leader.ID == "" {
		return nil, problem(http.StatusServiceUnavailable, CodeNoLeader, "this node knows of no leader")
	}
	return healthy(), nil
}

func healthy() *healthOutput {
	out := &healthOutput{}
	out.Body.Status = "ok"
	return out
}

// outdated reports whether a node that supports a state version is too old for the cluster's. 0 means unknown.
func outdated(supported uint32, cluster uint) bool {
	return supported != 0 && uint(supported) < cluster
}

// outdatedNodes describes the live nodes that are too old for the cluster's state version. It returns "" if there are
// none.
func outdatedNodes(members []Member, version uint) string {
	var names []string
	for _, m := range members {
		if m.Alive && outdated(m.StateVersion, version) {
			names = append(names, fmt.Sprintf("%s (narwhal %s)", cmp.Or(m.Name, string(m.ID)), m.Version))
		}
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return fmt.Sprintf("too old for the cluster's state version %d: %s; such a node gets no jobs, cannot vote, and its "+
		"webhooks are rejected: finish the upgrade there", version, strings.Join(names, ", "))
}

// versionMismatch describes which live nodes run which version. It returns "" if they all run the same one.
func versionMismatch(members []Member) string {
	byVersion := make(map[string][]string)
	for _, m := range members {
		if m.Alive {
			byVersion[m.Version] = append(byVersion[m.Version], cmp.Or(m.Name, string(m.ID)))
		}
	}
	if len(byVersion) < 2 {
		return ""
	}
	var parts []string
	for _, version := range slices.Sorted(maps.Keys(byVersion)) {
		parts = append(parts,
			fmt.Sprintf("%s on %s", version, strings.Join(slices.Sorted(slices.Values(byVersion[version])), ", ")))
	}
	return strings.Join(parts, "; ") + ": finish the upgrade; new features stay disabled until all nodes support them"
}

func pausedHosts(s *fsm.State) (hosts []string) {
	for n := range s.Nodes() {
		if n.Paused != nil {
			hosts = append(hosts, n.Name+": "+n.Paused.Reason)
		}
	}
	return hosts
}
