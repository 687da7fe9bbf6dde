package checkout

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"maps"
	"net/http"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// The operations of PeerHandler. Each takes a peerQuery.
const (
	offerOperation = "offer" // returns a peerOffer
	packOperation  = "pack"  // returns a new pack with the wanted objects that the peer has
	filesOperation = "files" // returns a tar archive of the mirror's pack and index files
)

// maxOfferedBranches limits peerOffer.Branches.
const maxOfferedBranches = 200

// peerQuery is a request for the objects of a mirror.
type peerQuery struct {
	Source string   `json:"source"` // as in label
	Hash   string   `json:"hash"`
	Wants  []string `json:"wants,omitempty"`
	// Haves lists objects that the caller has with their history. If Depth is set, it has only their trees.
	Haves []string `json:"haves,omitempty"`
	// Depth limits the history of Wants. Zero means the full history.
	Depth int `json:"depth,omitempty"`
	// Boundary repeats that of the offer, for a pack.
	Boundary []string `json:"boundary,omitempty"`
}

// peerOffer describes the objects that a node can send.
type peerOffer struct {
	Cloned  bool `json:"cloned,omitempty"`
	Cloning bool `json:"cloning,omitempty"`
	// Commits lists the wanted commits that the node has with the requested history.
	Commits []string `json:"commits,omitempty"`
	// Boundary lists the commits whose parents are beyond the query's Depth.
	Boundary []string `json:"boundary,omitempty"`
	// Branches lists the heads of some branches, so that the caller can find common history. They may be out of date.
	Branches []string `json:"branches,omitempty"`

	node fsm.NodeID // set by the caller
}

// PeerHandler returns the handler that sends objects to other nodes. The last element of a request's path is its
// operation. authorize returns an error if the sender of a request may not have a repository.
func (s *Mirrors) PeerHandler(authorize func(r *http.Request, repo string) error) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q peerQuery
		err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxPeerMessage)).Decode(&q)
		if err = errors.Join(err, checkSHAs(q.Wants, q.Haves, q.Boundary)); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		m, operation := s.existingMirror(q.Source, q.Hash), path.Base(r.URL.Path)
		serve := map[string]func(context.Context, peerQuery, io.Writer) error{
			offerOperation: m.sendOffer, packOperation: m.sendPack, filesOperation: m.sendPackFiles,
		}[operation]
		if m == nil || serve == nil {
			http.NotFound(w, r)
			return
		}
		if err := authorize(r, m.Repo); err != nil {
			http.Error(w, err.Error(), http.StatusForbidden)
			return
		}
		if operation != offerOperation { // offers alone must not prevent eviction
			s.mu.Lock()
			m.recordUse()
			s.mu.Unlock()
		}
		if err := serve(r.Context(), q, w); err != nil {
			s.log.Debug("cannot send git objects to peer", "repo", m.Repo, "error", err)
			// The status may have been sent. This text makes the response invalid in any of the formats.
			http.Error(w, err.Error(), http.StatusInternalServerError)
		}
	})
}

// existingMirror returns the mirror of a clone URL, or nil.
func (s *Mirrors) existingMirror(url, hash string) *mirror {
	r, err := parseRemote(url, allProtocols)
	if err != nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mirrors[mirrorName(r.host, r.path, hash+"\x00"+url)]
}

func checkSHAs(lists ...[]string) error {
	for _, sha := range slices.Concat(lists...) {
		if err := checkSHA(sha); err != nil {
			return err
		}
	}
	return nil
}

// storeFor returns the store from which a query is served.
func (m *mirror) storeFor(q peerQuery) *mirror {
	if q.Depth > 0 && !m.cloned() {
		return m.shallow
	}
	return m
}

func (m *mirror) sendOffer(ctx context.Context, q peerQuery, w io.Writer) (err error) {
	offer := peerOffer{Cloning: m.cloning.Load()}
	offer.Cloned = m.cloned() // second, so that one of them is true if the clone ends meanwhile
	switch {
	case q.Depth > 0:
		offer.Commits, offer.Boundary, err = m.storeFor(q).offerShallow(ctx, q)
	case offer.Cloned:
		if offer.Commits, err = m.presentObjects(ctx, q.Wants); err == nil {
			offer.Branches, err = m.branchHeads(ctx)
		}
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(offer)
}

func (m *mirror) offerShallow(ctx context.Context, q peerQuery) (commits, boundary []string, err error) {
	all := commitGraph{}
	for _, sha := range q.Wants {
		g := commitGraph{}
		complete, err := g.load(ctx, m, sha, q.Depth)
		if err != nil {
			return nil, nil, err
		}
		if complete {
			commits = append(commits, sha)
			maps.Copy(all, g)
		}
	}
	return commits, all.boundary(), nil
}

func (m *mirror) branchHeads(ctx context.Context) (heads []string, err error) {
	refs, err := m.clonedRefs(ctx)
	for _, r := range refs {
		if strings.HasPrefix(r.name, "refs/remotes/") && len(heads) < maxOfferedBranches {
			heads = append(heads, r.oid)
		}
	}
	return heads, err
}

func (m *mirror) sendPack(ctx context.Context, q peerQuery, w io.Writer) error {
	store := m.storeFor(q)
	wants, err := store.presentObjects(ctx, q.Wants)
	if err != nil {
		return err
	}
	haves, err := store.presentObjects(ctx, q.Haves)
	if err != nil {
		return err
	}
	var revisions strings.Builder
	for _, sha := range q.Boundary {
		revisions.WriteString("--shallow " + sha + "\n")
	}
	for _, oid := range wants {
		revisions.WriteString(oid + "\n")
	}
	for _, oid := range haves {
		if q.Depth > 0 {
			oid += "^{tree}"
		}
		revisions.WriteString("^" + oid + "\n")
	}
	inv := invocation{
		gitDir: store.dir, stdin: strings.NewReader(revisions.String()), stdout: w, env: []string{"GIT_SHALLOW_FILE="},
	}
	return m.git.run(ctx, inv, "pack-objects", "--revs", "--thin", "--delta-base-offset", "--quiet", "--stdout")
}
