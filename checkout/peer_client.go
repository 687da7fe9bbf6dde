package checkout

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// A node gets objects from other nodes before it asks the remote, but refs only from the remote. It lists them first,
// which also proves that the job's credentials can read the repository. After any failure it fetches from the remote.
// peer_server.go has the other side.

// PeerTransport sends requests to the PeerHandler of other nodes.
type PeerTransport interface {
	// CallGit posts a JSON request to an operation, and returns the response's body if its status is 200. Reading the
	// body must fail if the transfer stalls.
	CallGit(ctx context.Context, node fsm.NodeID, operation string, request json.RawMessage) (io.ReadCloser, error)
}

const (
	offerTimeout = 3 * time.Second
	// cloneCheckInterval is how often a node asks whether a peer has finished its clone.
	cloneCheckInterval = 100 * time.Millisecond
	maxPeerMessage     = 8 << 20 // of JSON, in bytes
)

func (m *mirror) callPeer(ctx context.Context, node fsm.NodeID, operation string, q peerQuery) (io.ReadCloser, error) {
	q.Source, q.Hash = m.Source, m.Hash
	request, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	return m.peers.CallGit(ctx, node, operation, request)
}

// askPeers returns the offers of the scope's peers, in their order. It omits the peers that fail.
func (m *mirror) askPeers(ctx context.Context, q peerQuery) []peerOffer {
	if m.peers == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, offerTimeout)
	defer cancel()
	nodes := scopeOf(ctx).Peers
	offers := make([]peerOffer, len(nodes))
	var calls sync.WaitGroup
	for i, node := range nodes {
		calls.Go(func() {
			body, err := m.callPeer(ctx, node, offerOperation, q)
			if err == nil {
				err = errors.Join(json.NewDecoder(io.LimitReader(body, maxPeerMessage)).Decode(&offers[i]), body.Close())
			}
			if err == nil {
				err = checkSHAs(offers[i].Commits, offers[i].Branches, offers[i].Boundary)
			}
			if err != nil {
				m.log.Debug("peer offers no git objects", "repo", m.Repo, "node", node, "error", err)
				return
			}
			offers[i].node = node
		})
	}
	calls.Wait()
	return slices.DeleteFunc(offers, func(o peerOffer) bool { return o.node == "" })
}

// awaitOffers is like askPeers. If the mirror m is empty and no peer has a clone yet, it waits for the peers that are
// cloning. Those never wait for another node.
func (m *mirror) awaitOffers(ctx context.Context, q peerQuery) []peerOffer {
	for {
		offers := m.askPeers(ctx, q)
		if m.cloned() || slices.ContainsFunc(offers, func(o peerOffer) bool { return o.Cloned }) ||
			!slices.ContainsFunc(offers, func(o peerOffer) bool { return o.Cloning }) {
			return offers
		}
		select {
		case <-time.After(cloneCheckInterval):
		case <-ctx.Done():
			return nil
		}
	}
}

// copyFromPeers gets the mirror's missing objects from a peer that has a requested commit or its predecessor. An empty
// mirror copies any clone. It reports whether the mirror's branches and tags now equal the remote's. The caller holds the
// write lock.
func (m *mirror) copyFromPeers(ctx context.Context, batch []*fetchRequest) (current bool) {
	if m.peers == nil || len(scopeOf(ctx).Peers) == 0 {
		return false
	}
	var commits []string
	for _, req := range batch {
		commits = append(commits, req.commit.SHA)
		if checkSHA(req.commit.Before) == nil {
			commits = append(commits, req.commit.Before)
		}
	}
	commits, err := m.missingObjects(ctx, commits)
	if len(commits) == 0 || err != nil {
		return false
	}
	offers := slices.DeleteFunc(m.awaitOffers(ctx, peerQuery{Wants: commits}), func(o peerOffer) bool {
		return !o.Cloned || len(o.Commits) == 0 && m.cloned()
	})
	slices.SortStableFunc(offers, func(a, b peerOffer) int { return len(b.Commits) - len(a.Commits) })
	start := m.fresh.start()
	if len(offers) == 0 || m.shallow.relist(ctx) != nil {
		return false
	}
	listed := m.shallow.listing.get()
	for _, offer := range offers {
		if err = m.copyObjects(ctx, offer, listed); err == nil {
			current, err = m.adoptRefs(ctx, listed, slices.Concat(offer.Commits, offer.Branches))
		}
		if err == nil || ctx.Err() != nil {
			break
		}
		m.logPeerFailure(offer, err)
	}
	if current {
		m.fresh.record(start, nil)
	}
	return current
}

func (m *mirror) logPeerFailure(offer peerOffer, err error) {
	m.log.Warn("cannot copy git objects from peer; trying another source",
		"repo", m.Repo, "node", offer.node, "error", errors.Join(err, m.clearLeftovers()))
}

// copyObjects gets the offered commits, and those of the remote's refs that the peer has.
func (m *mirror) copyObjects(ctx context.Context, offer peerOffer, listed []ref) error {
	if !m.cloned() {
		body, err := m.callPeer(ctx, offer.node, filesOperation, peerQuery{})
		if err != nil {
			return err
		}
		defer body.Close()
		m.log.Info("copying mirror from peer", "repo", m.Repo, "node", offer.node)
		return m.receivePackFiles(body)
	}
	wants, err := m.missingObjects(ctx, slices.Concat(offer.Commits, objectIDs(listed)))
	if err != nil {
		return err
	}
	own, err := readRefs(m.dir)
	if err != nil {
		return err
	}
	common, err := m.presentObjects(ctx, offer.Branches)
	if err != nil {
		return err
	}
	return m.copyPack(ctx, offer.node, peerQuery{Wants: wants, Haves: slices.AppendSeq(common, maps.Values(own))})
}

// copyPack has a peer create a pack, and stores it with the checks of a fetch.
func (m *mirror) copyPack(ctx context.Context, node fsm.NodeID, q peerQuery) error {
	body, err := m.callPeer(ctx, node, packOperation, q)
	if err != nil {
		return err
	}
	defer body.Close()
	return m.indexPack(ctx, body, q.Boundary)
}

// copyShallow gets commits and depth commits of their history from a peer into the shallow store m. It reports whether
// it got any. The caller holds the write lock.
func (m *mirror) copyShallow(ctx context.Context, depth int, shas []string) bool {
	offers := slices.DeleteFunc(m.askPeers(ctx, peerQuery{Wants: shas, Depth: depth}), func(o peerOffer) bool {
		return len(o.Commits) == 0
	})
	if len(offers) == 0 || m.relist(ctx) != nil {
		return false
	}
	haves, err := m.presentObjects(ctx, m.recent())
	if err != nil {
		return false
	}
	for _, offer := range offers {
		err := m.copyPack(ctx, offer.node, peerQuery{Wants: offer.Commits, Haves: haves, Depth: depth, Boundary: offer.Boundary})
		if err == nil || ctx.Err() != nil {
			m.repackIfNeeded(ctx)
			return err == nil
		}
		m.logPeerFailure(offer, err)
	}
	return false
}
