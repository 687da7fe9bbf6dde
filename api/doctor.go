package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// DoctorPath is the peer route that returns a node's flags, broker status and health checks, by POST.
const DoctorPath = nodePrefix + "/doctor"

// Doctor compares the nodes of the cluster and checks their health.
type Doctor interface {
	// Compare must return within about a second, even if nodes do not respond.
	Compare(ctx context.Context, s *fsm.State) Comparison
	// Check runs the health checks on all nodes. status is the current status of the cluster.
	Check(ctx context.Context, s *fsm.State, status Status) []Finding
	// ServeHTTP serves DoctorPath.
	http.Handler
}

// Comparison is the part of Status that is gathered from all live nodes.
type Comparison struct {
	Flags      []FlagDifference `json:"flag_differences,omitempty" doc:"Policy flags that differ between live nodes, except those that a cluster setting overrides"`
	Uncompared []string         `json:"uncompared_nodes,omitempty" doc:"Live nodes whose flags and brokers are unknown, because they run an earlier release or did not respond"`
	Brokers    []BrokerHealth   `json:"brokers,omitempty" doc:"RabbitMQ brokers. A broker appears once for each state that nodes report for it"`

	EvictedArtifacts string `json:"evicted_artifacts,omitempty" doc:"A warning if nodes evicted unexpired artifacts in the last day"`
}

// FlagDifference describes a flag of `narwhal node` that differs between nodes.
type FlagDifference struct {
	Flag    string      `json:"flag" example:"--lost-after"`
	Values  []FlagValue `json:"values"`
	Setting string      `json:"setting,omitempty" doc:"The cluster setting that would override the flag on all nodes"`
	Message string      `json:"message" doc:"The flag and its values, as text"`
	Fix     string      `json:"fix"`
}

// FlagValue is one value of a flag, and the nodes that have it.
type FlagValue struct {
	Value string   `json:"value" doc:"Secrets are never shown; different ones are numbered"`
	Nodes []string `json:"nodes" doc:"Node names"`
}

// BrokerHealth is the state of a RabbitMQ broker, as some nodes see it.
type BrokerHealth struct {
	Address string      `json:"address" doc:"host:port, and the virtual host unless it is the default"`
	State   BrokerState `json:"state" enum:"connecting,connected,unreachable,alarm"`
	Nodes   []string    `json:"nodes" doc:"Names of the nodes that report this state"`
	Reason  string      `json:"reason,omitempty" doc:"The connection error, or the broker's reason for the alarm"`
	Message string      `json:"message" doc:"All of the above, as text"`
}

// BrokerState is the state of a node's connection to a broker.
type BrokerState string

// The broker states.
const (
	BrokerConnecting  BrokerState = "connecting"
	BrokerConnected   BrokerState = "connected"
	BrokerUnreachable BrokerState = "unreachable"
	BrokerAlarm       BrokerState = "alarm" // the broker blocks publishers, because it is low on memory or disk space
)

// Failing reports whether the broker cannot accept commits.
func (s BrokerState) Failing() bool { return s == BrokerUnreachable || s == BrokerAlarm }

// HealthChecks is the result of `narwhal doctor`.
type HealthChecks struct {
	HostOnly bool      `json:"host_only,omitempty" doc:"Set by the CLI if it reached no node and checked only its own host"`
	Failures int       `json:"failures"`
	Warnings int       `json:"warnings"`
	Findings []Finding `json:"findings"`
}

// NewHealthChecks counts the failures and warnings among findings.
func NewHealthChecks(findings []Finding) HealthChecks {
	c := HealthChecks{Findings: append([]Finding{}, findings...)}
	for _, f := range findings {
		switch f.Result {
		case CheckFailure:
			c.Failures++
		case CheckWarning:
			c.Warnings++
		}
	}
	return c
}

// Finding is one result of a health check.
type Finding struct {
	Check   string      `json:"check" doc:"git, engine, disk, clock, address, ports, redundancy, versions, flags, forge, webhook, broker, bucket, workers or node; build in the output of narwhal doctor --build"`
	Node    string      `json:"node,omitempty" doc:"Name of the node; absent if the finding is about the whole cluster"`
	Result  CheckResult `json:"result" enum:"ok,warning,failure"`
	Message string      `json:"message"`
	Fix     string      `json:"fix,omitempty" doc:"What to do; present unless the result is ok"`
}

// CheckResult classifies a Finding.
type CheckResult string

// The results of a health check.
const (
	CheckOK      CheckResult = "ok"
	CheckWarning CheckResult = "warning" // builds work, but with a risk or a limitation
	CheckFailure CheckResult = "failure" // something does not work
)

func (h *clusterHandler) registerDoctor(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "run-health-checks", Method: http.MethodGet, Path: prefix + "/doctor", Tags: []string{"cluster"},
		Summary: "Run health checks on all nodes",
		Description: "Checks git, the container engine, disks, clocks, ports, redundancy, forge tokens and brokers. " +
			"It changes nothing, and takes up to 20 seconds. The status is 200 even if checks fail.",
		Middlewares: reg.routed(onReplica),
	}, h.runHealthChecks)
	if h.doctor != nil {
		reg.peer.Handle("POST "+DoctorPath, h.doctor)
	}
}

func (h *clusterHandler) runHealthChecks(ctx context.Context, in *ReadInput) (*struct{ Body HealthChecks }, error) {
	if h.doctor == nil {
		return nil, problem(http.StatusNotFound, CodeNotFound, "this server has no health checks")
	}
	status, err := h.showStatus(ctx, &statusInput{ReadInput: *in})
	if err != nil {
		return nil, err
	}
	return &struct{ Body HealthChecks }{NewHealthChecks(h.doctor.Check(ctx, stateOf(ctx), status.Body))}, nil
}
