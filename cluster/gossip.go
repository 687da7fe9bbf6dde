package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	peersFile           = "peers.json"
	rejoinIntervalAlone = 2 * time.Second        // while no other node is alive
	rejoinInterval      = 10 * time.Second       // otherwise
	maxRejoin           = 3                      // addresses per attempt
	announceTimeout     = 100 * time.Millisecond // wait for the first broadcast; gossip spreads it anyway
)

// gossip keeps the member table up to date and announces this node to the others.
type gossip struct {
	cfg            Config
	log            *slog.Logger
	clusterID      string
	name           string // see memberName
	members        *memberTable
	self           func() Member
	list           *memberlist.Memberlist
	keyring        *memberlist.Keyring
	onMember       func(Member)  // called for every announcement; must not block
	onIncompatible func(error)   // called for nodes with an incompatible version; must not block
	selfChanged    chan struct{} // requests an announcement; capacity 1
	announcing     chan struct{} // semaphore: memberlist handles one announcement at a time

	found atomic.Pointer[[]string] // the last result of search
}

func newGossip(cfg Config, id Identity, members *memberTable, self func() Member, onMember func(Member),
	onIncompatible func(error), t *transport, log *slog.Logger) (*gossip, error) {
	g := &gossip{cfg: cfg, log: log, clusterID: id.ClusterID, members: members, self: self, onMember: onMember,
		onIncompatible: onIncompatible, selfChanged: make(chan struct{}, 1), announcing: make(chan struct{}, 1)}
	if _, err := encodeMeta(g.clusterID, self()); err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	g.name = memberName(id.NodeID, id.Incarnation)
	c.Name = g.name
	c.Transport = t
	c.BindPort, c.AdvertisePort = int(t.addr.Port()), int(t.addr.Port())
	c.Label = id.ClusterID
	g.keyring = &memberlist.Keyring{}
	if err := setGossipKeys(g.keyring, id.AcceptedKeys()); err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	c.Keyring = g.keyring
	c.ProbeInterval, c.ProbeTimeout = cfg.ProbeInterval, cfg.ProbeTimeout
	c.GossipInterval = 100 * time.Millisecond
	c.PushPullInterval = 10 * time.Second
	// Compression allocates 64 KiB for each packet, and a packet holds no more messages with it. Every release accepts
	// both forms.
	c.EnableCompression = false
	c.TCPTimeout = 5 * time.Second
	c.Delegate, c.Events, c.Merge, c.Alive, c.Conflict = g, g, g, g, g
	c.LogOutput = memberlistLog{log: log}
	list, err := memberlist.Create(c)
	if err != nil {
		return nil, fmt.Errorf("start gossip: %w", err)
	}
	g.list = list
	return g, nil
}

// NodeMeta implements memberlist.Delegate. It returns this node's announcement.
func (g *gossip) NodeMeta(int) []byte {
	body, err := encodeMeta(g.clusterID, g.self())
	if err != nil {
		g.log.Error("cannot encode the gossip announcement", "error", err)
	}
	return body
}

func (g *gossip) GetBroadcasts(_, _ int) [][]byte { return nil }

// NotifyMerge rejects members of another cluster. The gossip label and key would too, but without a useful error.
func (g *gossip) NotifyMerge(peers []*memberlist.Node) error {
	for _, p := range peers {
		if err := g.check(p); err != nil {
			g.log.Error("gossip merge rejected", "node", p.Name, "error", err)
			return err
		}
	}
	return nil
}

// NotifyAlive applies the check of NotifyMerge to members that are learned outside a join.
func (g *gossip) NotifyAlive(p *memberlist.Node) error { return g.check(p) }

func (g *gossip) check(p *memberlist.Node) error {
	m, err := decodeMeta(p.Meta)
	if err != nil {
		return err
	}
	if m.Cluster != g.clusterID {
		return wrongClusterError(g.clusterID, m.Cluster)
	}
	if err := g.cfg.Offer.checkCompatible(m.member().Offer); err != nil {
		g.onIncompatible(err)
		return err
	}
	return nil
}

func (g *gossip) NotifyJoin(n *memberlist.Node)   { g.record(n, Alive) }
func (g *gossip) NotifyUpdate(n *memberlist.Node) { g.record(n, Alive) }

func (g *gossip) NotifyLeave(n *memberlist.Node) { g.record(n, Dead) }

// NotifyConflict is called when two nodes have the same gossip name. Names are unique per start, so one node must be
// running from a copied data directory.
func (g *gossip) NotifyConflict(old, other *memberlist.Node) {
	g.log.Error("two processes have the same node ID; check for a copied data directory", "node", old.Name,
		"at", old.Address(), "and", other.Address())
	if id, incarnation := splitName(old.Name); id == g.members.self {
		g.onMember(Member{ID: id, Addr: other.Address(), Incarnation: incarnation, State: Alive})
	}
}

func (g *gossip) record(n *memberlist.Node, state State) {
	announced, err := decodeMeta(n.Meta)
	if err != nil {
		g.log.Warn("cannot decode a gossip announcement", "node", n.Name, "error", err)
		return
	}
	m := announced.member()
	m.ID, m.Incarnation = splitName(n.Name)
	m.Addr, m.State = n.Address(), state
	if state == Dead && m.stopping {
		m.State = Stopped
	}
	if m.ID == g.members.self {
		m.Offer.Labels = g.cfg.Offer.Labels
	}
	g.onMember(m)
	if newState := g.members.update(m, time.Now()); newState != "" && m.ID != g.members.self {
		g.log.Info("member is "+string(newState), "node", m.ID, "name", m.Offer.Name, "addr", m.Addr)
	}
}

// announceLater schedules an announcement of this node's changed state. It does not block.
func (g *gossip) announceLater() {
	select {
	case g.selfChanged <- struct{}{}:
	default:
	}
}

// announce gossips this node's current state.
func (g *gossip) announce() error {
	g.announcing <- struct{}{}
	defer func() { <-g.announcing }()
	return g.list.UpdateNode(announceTimeout)
}

// announceToLeader sends this node's current state to the leader over a stream. It is for the last announcement
// before a stop: if gossip missed the leader, no later exchange would correct that.
func (g *gossip) announceToLeader() error {
	snap, _ := g.members.watch()
	if !snap.HasLeader {
		return errors.New("no leader is known")
	}
	_ = g.announce() // an error means only that the broadcast is still in progress
	_, err := g.list.Join([]string{snap.Leader.Addr})
	return err
}

func (g *gossip) announceLoop(ctx context.Context) error {
	for {
		select {
		case <-g.selfChanged:
			if err := g.announce(); err != nil {
				g.log.Debug("gossip announcement failed", "error", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// joinLoop contacts missing members. This is needed after a start, and after a partition: memberlist does not heal
// one once it has forgotten the dead members.
func (g *gossip) joinLoop(ctx context.Context) error {
	lastWarning := time.Now()
	for {
		addrs := g.rejoinAddresses(ctx)
		var joins sync.WaitGroup
		for _, addr := range addrs { // memberlist would wait for each dead address in turn
			joins.Go(func() {
				if _, err := g.list.Join([]string{addr}); err != nil {
					g.log.Debug("cannot contact a missing member", "error", err)
				}
			})
		}
		joins.Wait()

		interval := rejoinInterval
		if len(addrs) > 0 && g.members.alone() {
			interval = rejoinIntervalAlone
			if time.Since(lastWarning) >= 10*time.Second {
				lastWarning = time.Now()
				g.log.Warn("no other member is reachable; retrying", "peers", addrs)
			}
		}
		if !backoff.Sleep(ctx, interval) {
			return nil
		}
	}
}

// rejoinAddresses returns random addresses at which no live member is known: up to maxRejoin that were just resolved or
// discovered, and up to maxRejoin saved ones. The saved ones may all be out of date, so they have their own limit.
func (g *gossip) rejoinAddresses(ctx context.Context) (out []string) {
	current := resolveJoinHosts(ctx, g.cfg, g.log)
	if found := g.found.Load(); found != nil {
		current = append(current, *found...)
	}

	alive := g.members.addresses()
	for _, addrs := range [][]string{current, g.members.missingAddresses()} {
		limit := len(out) + maxRejoin
		for _, i := range rand.Perm(len(addrs)) {
			if len(out) < limit && !slices.Contains(alive, addrs[i]) && !slices.Contains(out, addrs[i]) {
				out = append(out, addrs[i])
			}
		}
	}
	return out
}

// resolveJoinHosts returns the addresses of those hosts in Config.Join that can be resolved now.
func resolveJoinHosts(ctx context.Context, cfg Config, log *slog.Logger) (all []string) {
	for _, host := range cfg.Join {
		addrs, err := cfg.Network.Resolve(ctx, host)
		if err != nil {
			log.Debug("cannot resolve a join host", "error", err)
		}
		all = append(all, addrs...)
	}
	return all
}

// saveLoop persists the members' addresses for the next start.
func (g *gossip) saveLoop(ctx context.Context) error {
	saved := g.members.knownAddresses()
	save := func() {
		if known := g.members.knownAddresses(); !maps.Equal(known, saved) {
			if err := savePeers(g.cfg.DataDir, known); err != nil {
				g.log.Warn("cannot save member addresses", "error", err)
			}
			saved = known
		}
	}
	defer save() // otherwise a node that has just left would be a peer again after the next start
	for {
		_, changed := g.members.watch()
		g.members.prune(time.Now())
		save()
		select {
		case <-changed:
			if !backoff.Sleep(ctx, saveDelay(len(saved))) {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// saveDelay returns how long changes are collected before the addresses are saved. Each join makes every node sync the
// file, and one address is enough for a start, so a node that has many waits longer.
func saveDelay(saved int) time.Duration {
	const perAddress = 200 * time.Millisecond
	return max(time.Second, time.Duration(saved)*perAddress)
}

func savePeers(dir string, known map[string]string) error {
	return saveAddresses(dir, peersFile, known)
}

func saveAddresses(dir, file string, known map[string]string) error {
	text, err := json.MarshalIndent(known, "", "  ")
	if err != nil {
		return fmt.Errorf("marshal peers: %w", err)
	}
	if err := atomicfile.Write(filepath.Join(dir, file), text); err != nil {
		return fmt.Errorf("write peers: %w", err)
	}
	return nil
}

func loadPeers(dir string, log *slog.Logger) map[string]string {
	return loadAddresses(dir, peersFile, log)
}

// loadAddresses reads a file that saveAddresses wrote. The addresses are only hints, so a damaged file does not prevent
// a start.
func loadAddresses(dir, file string, log *slog.Logger) map[string]string {
	known := map[string]string{}
	text, err := os.ReadFile(filepath.Join(dir, file))
	if err == nil {
		err = json.Unmarshal(text, &known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("cannot read member addresses", "error", err)
	}
	if known == nil {
		known = map[string]string{}
	}
	return known
}
