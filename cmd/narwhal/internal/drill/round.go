package drill

import (
	"context"
	"fmt"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// killLeader kills the leader and measures the failover.
func (d *drill) killLeader(ctx context.Context, view *clusterView, builds []fsm.BuildID) (Round, error) {
	victim := view.member(view.leader)
	if err := victim.client.Crash(ctx, string(victim.ID), d.LeaderDown); err != nil {
		return Round{}, err
	}
	// Steps of the process executor do not survive their node, but steps in containers do.
	return d.failover(ctx, view, fault{victim: victim.ID, losesJobs: victim.Executor != "docker", at: time.Now()}, builds)
}

// partitionLeader isolates the leader, which keeps running, and measures the failover.
func (d *drill) partitionLeader(ctx context.Context, view *clusterView, builds []fsm.BuildID) (r Round, err error) {
	victim := view.member(view.leader)
	f := fault{victim: victim.ID, losesJobs: true, at: time.Now()} // it stays isolated until it is declared lost
	if err := d.Network.Isolate(ctx, victim.ID); err != nil {
		return Round{}, err
	}
	heal := time.AfterFunc(d.RunnerDown, func() {
		if err := d.Network.Heal(context.WithoutCancel(ctx)); err != nil {
			d.Logf("%s", err)
		}
	})
	defer heal.Stop()
	r, err = d.failover(ctx, view, f, builds)
	if healErr := d.Network.Heal(context.WithoutCancel(ctx)); err == nil {
		err = healErr
	}
	return r, err
}

// failover measures the time until a new leader is elected and assigns a job, and checks the builds.
func (d *drill) failover(ctx context.Context, view *clusterView, f fault, builds []fsm.BuildID) (Round, error) {
	r := Round{Node: view.member(f.victim).Name, At: f.at.UTC()}
	next, elected, err := view.waitNewLeader(ctx, f.victim)
	if err != nil {
		return r, err
	}
	r.Detected = elected.Sub(f.at)
	ended, err := d.collect(ctx, builds)
	if err != nil {
		return r, err
	}
	f.term = acceptedTerm(ended)
	for _, b := range ended {
		r.check(b, f)
	}
	first, ok := firstDispatch(ended, f.term)
	if !ok {
		return r, fmt.Errorf("the new leader %s assigned no job after the loss of %s, because the queue was already empty",
			next.Name, r.Node)
	}
	r.Dispatch = first.Add(-next.clockOffset).Sub(f.at)
	return r, nil
}

// killRunner kills the busiest node other than the leader, and measures the time until its jobs restart elsewhere.
func (d *drill) killRunner(ctx context.Context, view *clusterView, builds []fsm.BuildID) (Round, error) {
	victim, err := view.busiestFollower(ctx, d.Client)
	if err != nil {
		return Round{}, err
	}
	if err := victim.client.Crash(ctx, string(victim.ID), d.RunnerDown); err != nil {
		return Round{}, err
	}
	at := time.Now()
	r := Round{Node: victim.Name, At: at.UTC()}
	ended, err := d.collect(ctx, builds)
	if err != nil {
		return r, err
	}
	offset := view.member(view.leader).clockOffset
	f := fault{victim: victim.ID, losesJobs: true, at: at.Add(offset)}
	for _, b := range ended {
		r.check(b, f)
		for _, job := range reruns(b, victim.ID) {
			r.Detected = max(r.Detected, job.lost.Add(-offset).Sub(at))
			r.Reruns = append(r.Reruns, job.started.Add(-offset).Sub(at))
		}
	}
	if r.Reruns == nil {
		return r, fmt.Errorf("no job was lost with %s; it must stay down for longer than the nodes' --lost-after", victim.Name)
	}
	return r, nil
}

// buildHistory is a finished build with its timeline.
type buildHistory struct {
	api.Build
	events []api.TimelineEvent
}

// collect waits until all builds have finished and reads their timelines.
func (d *drill) collect(ctx context.Context, builds []fsm.BuildID) ([]buildHistory, error) {
	var all []buildHistory
	for _, id := range builds {
		b, err := waitBuild(ctx, d.Client, id)
		if err != nil {
			return nil, err
		}
		timeline, err := d.Client.Timeline(ctx, id)
		if err != nil {
			return nil, err
		}
		all = append(all, buildHistory{b, timeline.Moments})
	}
	return all, nil
}
