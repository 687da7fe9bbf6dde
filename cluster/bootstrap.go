package cluster

// This file starts a node that has a bootstrap token and no identity. The node polls all its join hosts. If one is a
// member, the node joins there. Otherwise the first host that can vote creates the cluster, but only when every host
// reports the same list of waiting processes. All hosts were then without a cluster at the same moment.
//
// A majority would not be enough. A node that loses its disk forgets that it has agreed, so it could form a second
// majority with a node that starts late. No timeout leads to a new cluster.

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// bootstrapper decides whether a node creates its cluster or joins it.
type bootstrapper struct {
	c       *Cluster
	secret  []byte
	hosts   []string  // sorted
	founder *Identity // the node's identity if it creates the cluster; its NodeID identifies this process
	waiting atomic.Pointer[[]string]
}

// joinOrCreate gives the node an identity. It retries until ctx is done, except after a permanent error of a join.
func (c *Cluster) joinOrCreate(ctx context.Context, secret []byte) error {
	founder, err := newClusterIdentity()
	if err != nil {
		return err
	}
	founder.JoinSecret = secret

	creds, err := newCredentials(founder)
	if err != nil {
		return err
	}
	port := newMux(c.cfg.Network, c.mux.ln, c.log)
	port.bootstrapOnly = true
	port.setCredentials(creds)
	requests := port.listen(alpnBootstrap, nil)

	b := &bootstrapper{c: c, secret: secret, founder: founder}
	b.hosts = slices.Compact(slices.Sorted(slices.Values(c.cfg.Join)))

	ctx, cancel := context.WithCancel(ctx)
	var servers sync.WaitGroup
	servers.Go(func() { _ = port.run(ctx) }) // fails only if the port was closed
	servers.Go(func() { _ = serve(ctx, requests, b.sendStatus) })
	err = b.run(ctx)
	cancel()
	servers.Wait()
	if err != nil {
		return err
	}

	// Only closing a listener interrupts Accept, so Run needs a new one.
	_ = c.packets.Close()
	ln, packets, err := c.listen(c.Addr().String())
	if err != nil {
		return err
	}
	c.mux.ln = ln
	c.packets = packets
	return nil
}

func (b *bootstrapper) sendStatus(conn net.Conn) {
	status := bootstrapStatus{Process: b.founder.NodeID, CanVote: b.c.cfg.Role != RoleNoVoter}
	if waiting := b.waiting.Load(); waiting != nil {
		status.Waiting = *waiting
	}
	_ = sendBootstrapStatus(conn.(*Conn).Conn, b.secret, status) // the client retries
}

func (b *bootstrapper) run(ctx context.Context) error {
	retry := backoff.Exponential{First: 100 * time.Millisecond, Max: time.Second}
	var lastWarning time.Time
	for {
		done, err := b.try(ctx)
		if done {
			return err
		}

		if time.Since(lastWarning) >= 10*time.Second {
			lastWarning = time.Now()
			b.c.log.Warn("cannot join or create the cluster yet; retrying", "error", err)
			saveJoinError(b.c.cfg.DataDir, err)
		}
		if !retry.Wait(ctx) {
			return fmt.Errorf("wait for the hosts in --join: %w", ctx.Err())
		}
	}
}

// try polls the hosts once and acts on the result. If done is false, the error is the reason to wait.
func (b *bootstrapper) try(ctx context.Context) (done bool, _ error) {
	statuses, err := b.poll(ctx)
	if slices.ContainsFunc(statuses, bootstrapStatus.isMember) {
		b.waiting.Store(nil) // no node may create a cluster while this one joins
		return b.join(ctx, statuses)
	}
	if err != nil {
		b.waiting.Store(nil)
		return false, fmt.Errorf("need one member, or all hosts in --join for a new cluster: %w", err)
	}

	waiting := processesOf(statuses)
	b.waiting.Store(&waiting)
	first, err := chooseFounder(b.hosts, statuses)
	if err != nil {
		return false, err
	}
	if waiting[first] != b.founder.NodeID {
		return false, fmt.Errorf("%s has not created it yet", b.hosts[first])
	}
	return true, b.c.createCluster(b.founder)
}

// poll returns the status of each host. It is empty for a host that the error names.
func (b *bootstrapper) poll(ctx context.Context) ([]bootstrapStatus, error) {
	statuses := make([]bootstrapStatus, len(b.hosts))
	errs := make([]error, len(b.hosts))
	var requests sync.WaitGroup
	for i, host := range b.hosts {
		requests.Go(func() {
			status, err := fetchBootstrapStatus(ctx, b.c.cfg.Network, host, b.secret)
			if err != nil {
				errs[i] = fmt.Errorf("%s: %w", host, err)
				return
			}
			statuses[i] = status
		})
	}

	requests.Wait()
	return statuses, errors.Join(errs...)
}

// join sends one request to each member, until one accepts it.
func (b *bootstrapper) join(ctx context.Context, statuses []bootstrapStatus) (done bool, lastErr error) {
	isListed := slices.Contains(processesOf(statuses), b.founder.NodeID)
	for i, status := range statuses {
		if !status.isMember() {
			continue
		}
		if !isListed && !status.HasPeers { // after the loss of that member's disk, no join host would know the cluster
			lastErr = fmt.Errorf("%s is the only member, and no host in --join leads to this node; "+
				"start another of those hosts, or use the member's file join-token", b.hosts[i])
			continue
		}

		j, err := b.c.firstJoiner(token{digest: caDigest(status.CACert), secret: b.secret}.String())
		if err != nil {
			return true, err
		}
		peers, err := j.request(ctx, b.hosts[i])
		if err == nil {
			return true, b.c.finishJoin(j.id, peers)
		}

		lastErr = fmt.Errorf("join %s: %w", b.hosts[i], err)
		if errors.Is(err, ErrProtocol) || errors.Is(err, errLoopback) {
			return true, lastErr
		}
	}
	return false, lastErr
}

// chooseFounder returns the index of the host that creates the cluster, given that none is a member.
func chooseFounder(hosts []string, statuses []bootstrapStatus) (int, error) {
	if len(hosts) < 2 { // a single host could not tell its first start from the loss of its disk
		return 0, errors.New("a new cluster needs at least two hosts in --join; start a single node without a token")
	}

	processes := processesOf(statuses)
	for i, status := range statuses {
		if first := slices.Index(processes, status.Process); first != i {
			return 0, fmt.Errorf("%s and %s are the same node; list each node once in --join", hosts[first], hosts[i])
		}
		if !slices.Equal(status.Waiting, processes) {
			return 0, fmt.Errorf("%s has not reached the same nodes; check that it has the same --join", hosts[i])
		}
	}

	first := slices.IndexFunc(statuses, func(s bootstrapStatus) bool { return s.CanVote })
	if first < 0 {
		return 0, errors.New("all hosts in --join have --no-voter; remove that flag from at least one")
	}
	return first, nil
}

func processesOf(statuses []bootstrapStatus) (processes []string) {
	for _, s := range statuses {
		processes = append(processes, s.Process)
	}
	return processes
}
