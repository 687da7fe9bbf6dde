package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"time"

	"github.com/hashicorp/memberlist"
)

const (
	peersFile           = "peers.json"
	rejoinIntervalAlone = 2 * time.Second        // between tries while no other node is alive
	rejoinInterval      = 10 * time.Second       // between looks for members that are missing
	maxRejoin           = 3                      // addresses a try
	announceTimeout     = 100 * time.Millisecond // for a first member to have been told; the others hear of it anyway
)

// gossip keeps the board up to date, and tells the others of this node.
type gossip struct {
	cfg            Config
	log            *slog.Logger
	clusterID      string
	members        *memberTable
	self           func() Member
	list           *memberlist.Memberlist
	onMember       func(Member)  // is told of every announcement; must not block
	onIncompatible func(error)   // is told of nodes that this one can't talk to; must not block
	selfChanged    chan struct{} // of self, one slot
	announcing     chan struct{} // to announce it: memberlist takes one announcement at a time
}

func newGossip(cfg Config, id Identity, b *memberTable, self func() Member, onMember func(Member), onIncompatible func(error), t *transport, log *slog.Logger) (*gossip, error) {
	g := &gossip{cfg: cfg, log: log, clusterID: id.ClusterID, members: b, self: self, onMember: onMember, onIncompatible: onIncompatible, selfChanged: make(chan struct{}, 1), announcing: make(chan struct{}, 1)}
	if _, err := encodeMeta(g.clusterID, self()); err != nil {
		return nil, err
	}
	c := memberlist.DefaultLANConfig()
	c.Name = memberName(id.NodeID, id.Incarnation)
	c.Transport = t
	c.BindPort, c.AdvertisePort = int(t.addr.Port()), int(t.addr.Port())
	c.Label = id.ClusterID
	c.SecretKey = id.GossipKey
	c.ProbeInterval, c.ProbeTimeout = cfg.ProbeInterval, cfg.ProbeTimeout
	c.GossipInterval = 100 * time.Millisecond
	c.PushPullInterval = 10 * time.Second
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

// NodeMeta is memberlist's question for this node's announcement.
func (g *gossip) NodeMeta(int) []byte {
	body, err := encodeMeta(g.clusterID, g.self())
	if err != nil {
		g.log.Error("announce this node", "err", err)
	}
	return body
}

func (g *gossip) NotifyMsg([]byte)                {}
func (g *gossip) GetBroadcasts(_, _ int) [][]byte { return nil }
func (g *gossip) LocalState(bool) []byte          { return nil }
func (g *gossip) MergeRemoteState([]byte, bool)   {}

// NotifyMerge refuses another cluster's members. The label and key do so too,
// but without saying why.
func (g *gossip) NotifyMerge(peers []*memberlist.Node) error {
	for _, p := range peers {
		if err := g.check(p); err != nil {
			g.log.Error("refused to merge", "node", p.Name, "err", err)
			return err
		}
	}
	return nil
}

// NotifyAlive is the same check for what comes by other ways than joining.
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

// NotifyConflict hears of two nodes of one name, which a start of its own has.
func (g *gossip) NotifyConflict(old, other *memberlist.Node) {
	g.log.Error("two processes run as one node: is a data directory a copy?", "node", old.Name, "at", old.Address(), "and", other.Address())
	if id, incarnation := splitName(old.Name); id == g.members.self {
		g.onMember(Member{ID: id, Addr: other.Address(), Incarnation: incarnation, State: Alive})
	}
}

func (g *gossip) record(n *memberlist.Node, state State) {
	announced, err := decodeMeta(n.Meta)
	if err != nil {
		g.log.Warn("read announcement", "node", n.Name, "err", err)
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

// tell has the others hear that self is another than before.
func (g *gossip) announceLater() {
	select {
	case g.selfChanged <- struct{}{}:
	default:
	}
}

// announce tells the others what this node is now.
func (g *gossip) announce() error {
	g.announcing <- struct{}{}
	defer func() { <-g.announcing }()
	return g.list.UpdateNode(announceTimeout)
}

func (g *gossip) announceLoop(ctx context.Context) error {
	for {
		select {
		case <-g.selfChanged:
			if err := g.announce(); err != nil {
				g.log.Debug("announce this node", "err", err)
			}
		case <-ctx.Done():
			return nil
		}
	}
}

// joinLoop looks for members that are not here: after a start, and after a
// partition, which memberlist does not heal once it has forgotten the dead.
func (g *gossip) joinLoop(ctx context.Context) error {
	lastWarning := time.Now()
	for {
		addrs := g.rejoinAddresses(ctx)
		if len(addrs) > 0 {
			if n, err := g.list.Join(addrs); n == 0 {
				g.log.Debug("look for members", "err", err)
			}
		}
		interval := rejoinInterval
		if len(addrs) > 0 && g.members.alone() {
			interval = rejoinIntervalAlone
			if time.Since(lastWarning) >= 10*time.Second {
				lastWarning = time.Now()
				g.log.Warn("no other member answers, still trying", "peers", addrs)
			}
		}
		if !wait(ctx, interval) {
			return nil
		}
	}
}

// missing is a few addresses, at random, where no member is known to be alive.
func (g *gossip) rejoinAddresses(ctx context.Context) []string {
	want := map[string]bool{}
	for _, addr := range g.members.missingAddresses() {
		want[addr] = true
	}
	for _, host := range g.cfg.Join {
		addrs, err := g.cfg.Network.Resolve(ctx, host)
		if err != nil {
			g.log.Debug("look for members", "err", err)
		}
		for _, addr := range addrs {
			want[addr] = true
		}
	}
	for _, addr := range g.members.addresses() {
		delete(want, addr)
	}
	var out []string
	for addr := range maps.Keys(want) { // in random order
		if len(out) < maxRejoin {
			out = append(out, addr)
		}
	}
	return out
}

// saveLoop keeps the members' addresses on disk for the next start.
func (g *gossip) saveLoop(ctx context.Context) error {
	saved := g.members.knownAddresses()
	for {
		_, changed := g.members.watch()
		g.members.prune(time.Now())
		if known := g.members.knownAddresses(); !maps.Equal(known, saved) {
			if err := savePeers(g.cfg.DataDir, known); err != nil {
				g.log.Warn("keep the members' addresses", "err", err)
			}
			saved = known
		}
		select {
		case <-changed:
			if !wait(ctx, time.Second) {
				return nil
			}
		case <-ctx.Done():
			return nil
		}
	}
}

func savePeers(dir string, known map[string]string) error {
	text, err := json.MarshalIndent(known, "", "  ")
	if err != nil {
		return fmt.Errorf("marshal peers: %w", err)
	}
	if err := writeFile(filepath.Join(dir, peersFile), text); err != nil {
		return fmt.Errorf("write peers: %w", err)
	}
	return nil
}

// loadPeers reads what savePeers wrote. A damaged file is no reason not to
// start: it holds hints.
func loadPeers(dir string, log *slog.Logger) map[string]string {
	known := map[string]string{}
	text, err := os.ReadFile(filepath.Join(dir, peersFile))
	if err == nil {
		err = json.Unmarshal(text, &known)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		log.Warn("read the members' addresses", "err", err)
	}
	if known == nil {
		known = map[string]string{}
	}
	return known
}
