package drill

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
)

// clusterView describes the cluster at a time when all of its nodes were healthy.
type clusterView struct {
	members []member
	leader  fsm.NodeID
}

// member is one node of the cluster.
type member struct {
	api.Node
	client      *client.Client // uses only this node, and does not retry
	clockOffset time.Duration  // how far its clock is ahead of ours
	allowsDrill bool
}

// waitHealthy waits until every node is alive and the cluster has a leader and the expected number of voters.
func (d *drill) waitHealthy(ctx context.Context) (*clusterView, error) {
	ctx, cancel := context.WithTimeout(ctx, healthyTimeout)
	defer cancel()
	var view *clusterView
	err := localcluster.Await(ctx, "the cluster to be healthy", func(ctx context.Context) (bool, error) {
		nodes, err := d.Client.Nodes(ctx)
		if err != nil {
			return false, err
		}
		if view, err = d.inspect(ctx, nodes); err != nil {
			return false, err
		}
		return true, nil
	})
	return view, err
}

// inspect reads the status of each node. It returns an error if the cluster is not healthy.
func (d *drill) inspect(ctx context.Context, nodes []api.Node) (*clusterView, error) {
	v := &clusterView{}
	voters := 0
	for _, n := range nodes {
		if !n.Alive {
			return nil, fmt.Errorf("node %s is down; a drill needs all nodes to be alive", n.Name)
		}
		m := member{Node: n}
		var err error
		addr := n.APIAddr
		if n.TLS {
			addr = "https://" + addr
		}
		config := client.Config{Addrs: []string{addr}, Token: d.Token, Patience: time.Nanosecond, Transport: d.Transport}
		if m.client, err = client.New(config); err != nil {
			return nil, fmt.Errorf("node %s: %w", n.Name, err)
		}
		sent := time.Now()
		s, err := m.client.StaleStatus(ctx) // a wait at the node would distort the clock offset
		if err != nil {
			return nil, fmt.Errorf("node %s: %w", n.Name, err)
		}
		m.clockOffset = s.Time.Sub(sent.Add(time.Since(sent) / 2)) // assume half of the round trip
		m.allowsDrill = s.Drill
		if n.Leader {
			v.leader = n.ID
		}
		if n.Role == "voter" {
			voters++
		}
		v.members = append(v.members, m)
	}
	switch {
	case v.leader == "":
		return nil, errors.New("the cluster has no leader")
	case voters < localcluster.Voters(len(v.members)):
		return nil, fmt.Errorf("the cluster has %d voters, want %d", voters, localcluster.Voters(len(v.members)))
	}
	return v, nil
}

// checkDrillable returns an error if the cluster cannot run the drill. If crash is set, the drill kills nodes.
func (v *clusterView) checkDrillable(crash bool) error {
	if v.voters() < 3 {
		return fmt.Errorf("only %d of %d nodes are voters; a drill needs at least three, to tolerate the loss of the leader",
			v.voters(), len(v.members))
	}
	var disabled []string
	for _, m := range v.members {
		if !m.allowsDrill {
			disabled = append(disabled, m.Name)
		}
	}
	if crash && len(disabled) > 0 {
		return fmt.Errorf("drills are not enabled on %s: start every node with --allow-drill", strings.Join(disabled, ", "))
	}
	return nil
}

func (v *clusterView) voters() (n int) {
	for _, m := range v.members {
		if m.Role == "voter" {
			n++
		}
	}
	return n
}

// executors returns the distinct executors that the nodes use.
func (v *clusterView) executors() []string {
	var all []string
	for _, m := range v.members {
		if m.Executor != "" && !slices.Contains(all, m.Executor) {
			all = append(all, m.Executor)
		}
	}
	return all
}

func (v *clusterView) member(id fsm.NodeID) member {
	for _, m := range v.members {
		if m.ID == id {
			return m
		}
	}
	return member{Node: api.Node{ID: id}}
}

// busiestFollower returns the node with the most running jobs, other than the leader.
func (v *clusterView) busiestFollower(ctx context.Context, c *client.Client) (member, error) {
	page, err := c.Jobs(ctx, client.Filter{Status: fsm.Running, Limit: 200})
	if err != nil {
		return member{}, err
	}
	jobs := make(map[fsm.NodeID]int)
	for _, j := range page.Jobs {
		jobs[j.Node]++
	}
	var busiest member
	for _, m := range v.members {
		if m.ID != v.leader && jobs[m.ID] > jobs[busiest.ID] {
			busiest = m
		}
	}
	if busiest.ID == "" {
		return member{}, errors.New("only the leader is running jobs")
	}
	return busiest, nil
}

// waitNewLeader waits until one of the other nodes reports a leader other than old. It returns that leader and the
// time of the report.
func (v *clusterView) waitNewLeader(ctx context.Context, old fsm.NodeID) (next member, at time.Time, err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	err = localcluster.Await(ctx, "a new leader", func(ctx context.Context) (bool, error) {
		for _, m := range v.members {
			if m.ID == old {
				continue
			}
			if l, err := m.client.Leader(ctx); err == nil && l.ID != old {
				next, at = v.member(l.ID), time.Now()
				return true, nil
			}
		}
		return false, nil
	})
	return next, at, err
}

// diverged counts the voters whose state differs from the leader's.
func (v *clusterView) diverged(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	var others []*client.Client
	for _, m := range v.members {
		if m.Role == "voter" && m.ID != v.leader {
			others = append(others, m.client)
		}
	}
	return localcluster.Diverged(ctx, v.member(v.leader).client, others)
}
