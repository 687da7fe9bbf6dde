package imageshare

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/api/types/registry"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	queryTimeout   = 5 * time.Second  // for a node's status
	resolveTimeout = 30 * time.Second // for the registry's manifest
	waitTimeout    = 10 * time.Minute // for the pulls of other nodes, in total
	maxStatusSize  = 1 << 20
	// maxFailedCopies is the number of failed copies after which a node uses the registry.
	maxFailedCopies = 2
)

// Request describes an image that the caller is about to pull.
type Request struct {
	Name string
	Auth string // the job's credentials in the engine's encoding, or empty
	// Report writes a line to the logs of the jobs that wait for the image.
	Report func(string)
	// BeforeLoad is called before an image is added to the engine. The image may be private, and no job may use it until
	// the pull has succeeded. If the load fails, undo is called.
	BeforeLoad func(id string) (undo func(), err error)
}

// fetch is the state of one call of Fetch.
type fetch struct {
	*Sharer
	Request
	name     reference.Named
	kind     Kind
	claim    *Claim
	nodes    map[fsm.NodeID]string // the names of the nodes that respond and have the same kind of engine
	local    *offer                // this node's image with the name, or nil
	deadline time.Time             // for waiting

	resolved     *registry.DistributionInspect // nil until an offer needs checking
	seen         map[string]bool               // the offers that were considered, by node and image ID
	failedCopies int
}

// Fetch loads an image's content from another node, if one has it or is pulling it. The caller must then pull the image
// with the engine, and release the claim. A nil Sharer does nothing.
func (s *Sharer) Fetch(ctx context.Context, req Request) *Claim {
	if s == nil {
		return nil
	}
	name, err := reference.ParseDockerRef(req.Name)
	if err != nil {
		return nil // the pull reports the error
	}
	kind, err := s.cfg.Kind(ctx)
	if err != nil {
		return nil
	}
	f := &fetch{
		Sharer: s, Request: req, name: name, kind: kind, claim: s.claims.open(name.String()), nodes: s.cfg.Peers.Workers(),
		local: s.localOffer(ctx, name), deadline: time.Now().Add(waitTimeout), seen: make(map[string]bool),
	}
	f.claim.set(f.run(ctx))
	return f.claim
}

// run returns the state that this node has during its pull.
func (f *fetch) run(ctx context.Context) claimState {
	// If the registry fails, all pulls fail. The limit keeps the nodes from trying one after the other.
	pullsToAwait := 2
	if f.local != nil { // the pull probably only checks the tag or the credentials
		pullsToAwait = 1
	}
	for ctx.Err() == nil && f.failedCopies < maxFailedCopies {
		f.claim.set(claimAsking)
		statuses := f.queryAll(ctx)
		if offers := f.newOffers(statuses); len(offers) > 0 {
			f.claim.set(claimNone)
			if err := f.resolve(ctx); err != nil {
				f.cfg.Log.Debug("cannot resolve image; leaving it to the engine's pull", "image", f.Name, "error", err)
				return claimNone
			}
			if f.copyFromAny(ctx, offers) {
				return claimNone
			}
			continue
		}
		rival, withdraw := nextRival(f.cfg.Self, statuses)
		if rival == "" || pullsToAwait == 0 || time.Now().After(f.deadline) {
			break
		}
		if f.await(ctx, rival, withdraw) {
			pullsToAwait--
		}
	}
	return claimPulling
}

// queryAll returns the status of each node. It removes the nodes that cannot help from f.nodes, such as those of an
// older release.
func (f *fetch) queryAll(ctx context.Context) map[fsm.NodeID]status {
	var (
		mu       sync.Mutex
		queries  sync.WaitGroup
		statuses = make(map[fsm.NodeID]status)
	)
	for node := range f.nodes {
		queries.Go(func() {
			if s, ok := f.query(ctx, node); ok {
				mu.Lock()
				defer mu.Unlock()
				statuses[node] = s
			}
		})
	}
	queries.Wait()
	maps.DeleteFunc(f.nodes, func(node fsm.NodeID, _ string) bool { _, ok := statuses[node]; return !ok })
	return statuses
}

// query returns a node's status. ok is false if the request fails or the node has another kind of engine.
func (f *fetch) query(ctx context.Context, node fsm.NodeID) (s status, ok bool) {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	body, err := f.cfg.Peers.Get(ctx, node, statusRoute+"?"+url.Values{"name": {f.name.String()}}.Encode())
	if err == nil {
		err = json.NewDecoder(io.LimitReader(body, maxStatusSize)).Decode(&s)
		_ = body.Close()
	}
	if err != nil {
		f.cfg.Log.Debug("cannot query a node for an image", "node", node, "image", f.Name, "error", err)
	}
	return s, err == nil && s.Kind == f.kind
}

// await polls a rival until this node should query all nodes again. It reports whether it has waited for a pull.
func (f *fetch) await(ctx context.Context, rival fsm.NodeID, withdraw bool) (pulled bool) {
	if withdraw {
		f.claim.set(claimNone)
	}
	delay := backoff.Exponential{First: 10 * time.Millisecond, Max: 250 * time.Millisecond}
	for ctx.Err() == nil && time.Now().Before(f.deadline) {
		s, ok := f.query(ctx, rival)
		switch {
		case !ok:
			delete(f.nodes, rival)
			return pulled
		case s.State == claimNone, s.State == claimPulling && !withdraw:
			return pulled
		case s.State == claimPulling && !pulled:
			pulled = true
			f.Report(fmt.Sprintf("waiting for node %s, which is pulling %s", f.nodes[rival], f.Name))
		}
		delay.Wait(ctx)
	}
	return pulled
}

// newOffers returns the offers that were not considered before and may be newer than this node's image.
func (f *fetch) newOffers(statuses map[fsm.NodeID]status) map[fsm.NodeID]*offer {
	offers := make(map[fsm.NodeID]*offer)
	for node, s := range statuses {
		o := s.Image
		// The containerd image store lists no layers after a pull that skipped one. The sender cannot export such an image.
		if o == nil || len(o.Layers) == 0 {
			continue
		}
		if f.local != nil && (o.ID == f.local.ID || o.Created.Before(f.local.Created)) {
			continue
		}
		if key := string(node) + " " + o.ID; !f.seen[key] {
			f.seen[key], offers[node] = true, o
		}
	}
	return offers
}

// resolve has the engine ask the registry for the name's current digest. That also checks the job's credentials, so a
// job cannot make a node copy a private image that the job may not pull.
func (f *fetch) resolve(ctx context.Context) error {
	if f.resolved != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	resolved, err := f.cfg.Engine.DistributionInspect(ctx, f.name.String(), client.DistributionInspectOptions{
		EncodedRegistryAuth: f.Auth,
	})
	if err == nil {
		f.resolved = &resolved.DistributionInspect
	}
	return err
}

// copyFromAny copies the image from a node that has the resolved digest, and reports whether the engine now has it.
// The random order of the map spreads the load.
func (f *fetch) copyFromAny(ctx context.Context, offers map[fsm.NodeID]*offer) bool {
	for node, o := range offers {
		if !slices.Contains(o.Digests, f.resolved.Descriptor.Digest.String()) || f.failedCopies == maxFailedCopies {
			continue
		}
		err := f.copyFrom(ctx, node, o)
		if err == nil {
			return true
		}
		f.failedCopies++
		f.cfg.Log.Warn("cannot copy image from another node", "image", f.Name, "node", node, "error", err)
		f.Report(fmt.Sprintf("cannot copy %s from node %s: %v", f.Name, f.nodes[node], err))
	}
	return false
}
