package web

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxQueue   = 30 // queued jobs listed on the page
	maxRunning = 12 // running jobs listed per node
)

// statusLabel displays the state of something other than a build or job. Text is shown with the icon and colour of
// the build status in Shape.
type statusLabel struct {
	Shape fsm.Status
	Text  string
}

// clusterPage is the data for cluster.html.
type clusterPage struct {
	Status  api.Status
	Health  []statusLabel // summary of gossip, Raft and warnings
	Nodes   []nodeCard
	Pools   []api.Pool
	Workers *workersSection // nil if there are none
	Queue   []queuedJob
	More    int // number of queued jobs omitted
}

// nodeCard is one node on the cluster page.
type nodeCard struct {
	api.Node
	State   statusLabel
	Bars    []resourceBar
	Running []api.Job
	More    int // number of running jobs omitted
}

// resourceBar shows how much of a resource is reserved for jobs and how much the host uses.
type resourceBar struct {
	Name                         string
	Reserved, Used               string // formatted amounts; Used is empty if unknown
	ReservedPercent, UsedPercent int    // UsedPercent is negative if unknown
}

// queuedJob is a job that is waiting for a node.
type queuedJob struct {
	jobCard
	Repo string
}

func (p *Pages) cluster(w http.ResponseWriter, r *http.Request) {
	var v clusterPage
	nodes, err := listAll[api.Node](p, r, "nodes", nil)
	if err == nil {
		_, err = p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/status"}, &v.Status)
	}
	if err == nil && len(api.StateOf(r.Context()).Pools()) > 0 {
		v.Pools, err = listAll[api.Pool](p, r, "pools", nil)
	}
	if err == nil && v.Status.Workers != nil {
		v.Workers, err = p.workersSection(r, v.Status.Workers)
	}
	if err != nil {
		p.fail(w, r, err)
		return
	}
	state := api.StateOf(r.Context())
	for _, n := range nodes {
		v.Nodes = append(v.Nodes, newNodeCard(state, n))
	}
	v.Health = healthSummary(&v.Status, nodes)
	for j := range state.Queued() {
		if len(v.Queue) == maxQueue {
			v.More = state.QueuedCount() - maxQueue
			break
		}
		v.Queue = append(v.Queue, queuedJob{jobCard{Job: api.ViewJob(state, j)}, j.Repo})
	}
	waiting := make([]*jobCard, len(v.Queue))
	for i := range v.Queue {
		waiting[i] = &v.Queue[i].jobCard
	}
	p.explain(r, waiting)
	p.page(w, r, "cluster", "Cluster", v)
}

func newNodeCard(s *fsm.State, n api.Node) nodeCard {
	c := nodeCard{Node: n, State: nodeStatus(&n)}
	if n.Capacity != nil && n.Reserved != nil && !n.PlanOnly {
		c.Bars = resourceBars(*n.Reserved, *n.Capacity, n.Used)
	}
	for j := range s.Placed(n.ID) {
		if len(c.Running) == maxRunning {
			c.More = n.Jobs - maxRunning
			break
		}
		c.Running = append(c.Running, api.ViewJob(s, j))
	}
	return c
}

// nodeStatus returns the most important status of a node.
func nodeStatus(n *api.Node) statusLabel {
	switch {
	case !n.Alive && n.Worker != nil: // workers may stop at any time
		return statusLabel{fsm.Canceled, "disconnected"}
	case !n.Alive:
		return statusLabel{fsm.Failed, "lost"}
	case n.Paused != nil:
		return statusLabel{fsm.Errored, "paused"}
	case n.DiskFull:
		return statusLabel{fsm.Errored, "disk full: not accepting jobs"}
	case n.Drained && n.Jobs > 0:
		return statusLabel{fsm.Held, "draining"}
	case n.Drained:
		return statusLabel{fsm.Held, "drained"}
	case n.Executor == "":
		return statusLabel{fsm.Skipped, "no executor"}
	case n.PlanOnly:
		return statusLabel{fsm.Passed, "plan jobs only"}
	}
	return statusLabel{fsm.Passed, "ready"}
}

func resourceBars(reserved, capacity pipeline.Resources, used *api.NodeUsage) []resourceBar {
	bars := []resourceBar{
		{Name: "CPU", Reserved: formatCores(reserved.CPU) + " of " + formatCores(capacity.CPU),
			ReservedPercent: percent(reserved.CPU, capacity.CPU)},
		{Name: "Memory", Reserved: display.Bytes(reserved.Memory) + " of " + display.Bytes(capacity.Memory),
			ReservedPercent: percent(reserved.Memory, capacity.Memory)},
		{Name: "Disk", Reserved: display.Bytes(reserved.Disk) + " of " + display.Bytes(capacity.Disk),
			ReservedPercent: percent(reserved.Disk, capacity.Disk)},
	}
	if used != nil {
		bars[0].Used, bars[0].UsedPercent = formatCores(used.CPU)+" used", percent(used.CPU, capacity.CPU)
		bars[1].Used, bars[1].UsedPercent = display.Bytes(used.Memory)+" used", percent(used.Memory, capacity.Memory)
		// Disk capacity is the free space when the node started, so the used share is unknown.
		bars[2].Used, bars[2].UsedPercent = display.Bytes(used.DiskFree)+" free", -1
	}
	if capacity.Disk == 0 {
		bars = bars[:2]
	}
	return bars
}

func percent(part, whole int64) int {
	if whole <= 0 {
		return 0
	}
	return int(min(100, 100*part/whole))
}

// healthSummary describes the cluster's health: gossip membership, the leader and any warnings.
func healthSummary(s *api.Status, nodes []api.Node) []statusLabel {
	var lost []string
	for i := range nodes {
		if !nodes[i].Alive {
			lost = append(lost, nodes[i].Name)
		}
	}
	out := []statusLabel{{fsm.Passed, fmt.Sprintf("All %d nodes are online.", len(nodes))}}
	if len(nodes) == 1 {
		out[0].Text = "Single-node cluster."
	}
	if len(lost) > 0 {
		slices.Sort(lost)
		out[0] = statusLabel{fsm.Failed,
			fmt.Sprintf("%d of %d nodes are online. Lost: %s.", len(nodes)-len(lost), len(nodes), strings.Join(lost, ", "))}
	}
	switch {
	case s.Leader == nil:
		out = append(out, statusLabel{fsm.Failed,
			"No leader. Running jobs continue, but no new jobs start until a leader is elected."})
	case s.AliveVoters < s.Voters:
		out = append(out, statusLabel{fsm.Errored,
			fmt.Sprintf("%s is the leader; %d of %d voters are online.", s.Leader.Name, s.AliveVoters, s.Voters)})
	default:
		out = append(out, statusLabel{fsm.Passed, fmt.Sprintf("%s is the leader; Raft voters: %d.", s.Leader.Name, s.Voters)})
	}
	out = append(out, statusLabel{statusEnded, s.Tolerance})
	advice := strings.ReplaceAll(s.Advice, "\n", "; ")
	for _, warning := range []string{advice, s.UnconfirmedRestore, s.Mixed, s.Disagreement, s.OneCopyLogs} {
		if warning != "" {
			out = append(out, statusLabel{fsm.Errored, warning})
		}
	}
	return append(out, comparisonSummary(s.Comparison)...)
}
