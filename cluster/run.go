package cluster

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"golang.org/x/sync/errgroup"
)

const (
	viewInterval       = time.Second
	gossipLeaveTimeout = time.Second
	leavePollInterval  = 200 * time.Millisecond
	startTimeout       = 10 * time.Second
)

// Run takes part in the cluster until ctx is done. It then transfers leadership, announces the shutdown, and returns
// nil once everything it started has stopped. It returns early with a startup error or a fatal error such as
// ErrUnreadableEntry or ErrSuperseded. After ErrMoved or ErrRejoining, the caller should open the node again.
func (c *Cluster) Run(ctx context.Context) error {
	defer c.Close()
	if c.Identity().NodeID == "" {
		return fmt.Errorf("run cluster: %w: the node has not joined yet", ErrNotRunning)
	}
	base, cancel := context.WithCancel(context.WithoutCancel(ctx)) // outlives ctx, for a graceful shutdown
	defer cancel()
	g, inner := errgroup.WithContext(base)
	c.joinListener, c.peerListener = c.mux.listen(alpnJoin, nil), c.mux.listen(alpnPeer, nil)
	c.keyListener = c.mux.listen(alpnKeys, nil)
	g.Go(func() error { return c.mux.run(base) })
	err := c.start(inner, g)
	if err == nil {
		close(c.ready)
		err = c.awaitStop(ctx, inner)
		c.announceStop()
	}
	releaseErr := c.release() // with the port still open, so that Raft and gossip stop cleanly
	cancel()
	err = errors.Join(err, g.Wait(), releaseErr)
	if errors.Is(err, ErrRejoining) {
		if err := setAsideLog(c.cfg.DataDir, c.Identity(), c.nextGeneration, c.log); err != nil {
			return err
		}
	}
	return err
}

// start starts Raft, gossip and their background loops.
func (c *Cluster) start(ctx context.Context, g *errgroup.Group) error {
	c.startedAt = time.Now()
	id := c.Identity()
	creds, err := newCredentials(&id)
	if err != nil {
		return err
	}
	c.mux.setCredentials(creds)
	addr, err := c.advertise(ctx)
	if err != nil {
		return err
	}
	c.addr = addr.String()
	if c.store, err = openLogStore(filepath.Join(c.cfg.DataDir, raftDir), c.log); err != nil {
		return err
	}
	if err := c.openRaft(ctx, addr); err != nil {
		return err
	}
	t := newTransport(ctx, c.mux, c.packets, addr.AddrPort())
	c.transport = t
	g.Go(t.readPackets)
	g.Go(t.acceptStreams)
	if c.gossip, err = newGossip(c.cfg, id, c.members, c.announcement, c.checkMember, c.handleIncompatible, t, c.log); err != nil {
		return err
	}
	for _, loop := range []func(context.Context) error{
		c.watchLeadership, c.observe, c.fastFailover, c.followGeneration, c.serveJoins, c.serveStats, c.watchAddress,
		c.gossip.announceLoop, c.gossip.joinLoop, c.gossip.saveLoop, c.serveKeyRequests, c.watchKeys, c.watchRemoval,
		c.surveyGenerations, c.announceViews, c.members.wakeLoop, c.shareGatewaySeeds,
		c.gossip.searchLoop, c.serveBootstrapStatus,
	} {
		g.Go(func() error { return loop(ctx) })
	}
	g.Go(func() error {
		if err := c.WhileLeader(ctx, c.reconcileVoters); ctx.Err() == nil {
			return err
		}
		return nil
	})
	return nil
}

func (c *Cluster) advertise(ctx context.Context) (*net.TCPAddr, error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	peer := ""
	if peers := c.routeTargets(ctx); len(peers) > 0 {
		peer = peers[0]
	}
	addr, err := advertised(ctx, c.cfg, c.mux.ln.Addr(), peer)
	if err != nil {
		return nil, err
	}
	return net.TCPAddrFromAddrPort(addr), nil
}

// announcement returns the state that this node gossips about itself.
func (c *Cluster) announcement() Member {
	m := Member{
		ID: c.nodeID, Offer: c.cfg.Offer, Generation: c.Identity().Generation, Role: c.cfg.Role,
		Leaving: c.leaving.Load(), stopping: c.stopping.Load(), Load: *c.load.Load(), Started: c.startedAt,
		InLog: c.members.raftView().InConfig, hint: c.members.ownHint(), host: c.hostName(),
	}
	if m.Offer.Name == "" {
		m.Offer.Name = c.nodeID
	}
	return m
}

// observe keeps the member table's Raft view up to date. Raft reports most changes immediately. The ticker catches
// the others, such as a new term.
func (c *Cluster) observe(ctx context.Context) error {
	events := make(chan raft.Observation, observationBuffer)
	o := raft.NewObserver(events, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			return true
		}
		return false
	})
	r := c.raft.Load()
	r.RegisterObserver(o)
	defer r.DeregisterObserver(o)
	tick := time.NewTicker(viewInterval)
	defer tick.Stop()
	for {
		c.refreshView()
		select {
		case <-events:
		case <-tick.C:
		case <-ctx.Done():
			return nil
		}
	}
}

// refreshView copies Raft's state to the member table and announces any change.
func (c *Cluster) refreshView() {
	r := c.raft.Load()
	v := raftView{IsLeader: r.State() == raft.Leader, Term: r.CurrentTerm()}
	for _, s := range r.GetConfiguration().Configuration().Servers {
		v.InConfig = v.InConfig || string(s.ID) == c.nodeID
	}
	if v.InConfig {
		_, leader := r.LeaderWithID()
		v.Leader = string(leader)
	}
	if !c.members.setView(v) {
		return
	}
	select {
	case c.viewChanged <- struct{}{}:
	default: // a notification is already pending
	}
	if v.InConfig && !c.Identity().Logged {
		if err := c.updateIdentity(func(id *Identity) { id.Logged = true }); err != nil {
			c.log.Error("cannot record that this node stores the Raft log", "error", err)
		}
	}
}

// checkMember inspects a gossip report for another process with this node's ID. Two processes that share one vote
// would break Raft's safety. Stale reports about an earlier incarnation of this node are ignored.
func (c *Cluster) checkMember(m Member) {
	id := c.Identity()
	if m.ID != id.NodeID && m.State == Alive {
		c.sawPeer.Store(true)
	}
	if m.ID == id.NodeID && m.State == Alive &&
		(m.Incarnation > id.Incarnation || m.Incarnation == id.Incarnation && m.Addr != c.addr) {
		select {
		case c.fatal <- fmt.Errorf("%w: node %s is at %s, and this process is at %s; "+
			"delete one of the two data directories and join that node again", ErrDuplicateNode, m.ID, m.Addr, c.addr):
		default:
		}
	}
}

func (c *Cluster) awaitStop(ctx, inner context.Context) error {
	select {
	case err := <-c.fsm.fatal:
		return err
	case err := <-c.fatal:
		return err
	case <-ctx.Done():
	case <-inner.Done():
	}
	return nil
}

// announceStop transfers leadership and gossips the shutdown, so that the other nodes need not wait for a timeout.
// Each step has a time limit.
func (c *Cluster) announceStop() {
	if err := c.transferLeadership(); err != nil {
		c.log.Info("stopping without transferring leadership", "error", err)
	}
	c.stopping.Store(true)
	if err := c.gossip.announce(); err != nil {
		c.log.Debug("cannot announce the shutdown", "error", err)
	}
	if err := c.gossip.list.Leave(gossipLeaveTimeout); err != nil {
		c.log.Debug("cannot leave gossip", "error", err)
	}
}

// release stops gossip and Raft, in the reverse order of start.
func (c *Cluster) release() error {
	var errs []error
	if c.gossip != nil {
		errs = append(errs, c.gossip.list.Shutdown())
	} else if c.transport != nil {
		errs = append(errs, c.transport.Shutdown())
	}
	if r := c.raft.Load(); r != nil {
		errs = append(errs, c.raftRefs.shutdown(r))
	}
	if c.raftTransport != nil {
		_ = c.raftTransport.Close()
		c.raftTransport.CloseStreams()
	}
	if c.store != nil {
		errs = append(errs, c.store.bolt.Close())
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("stop cluster: %w", err)
	}
	return nil
}
