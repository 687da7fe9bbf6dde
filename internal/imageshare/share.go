// Package imageshare copies container images between the Docker engines of a cluster, so that only one node downloads
// an image's layers from its registry.
//
// Invariant: this package never gives an image a name. It loads content without tags, and the caller then runs the
// engine's own pull, which finds the layers present and downloads only the manifest. The registry therefore still
// decides what a name means and who may use it, and the engine's mirrors, proxies and certificates still apply. If
// anything here fails, that pull downloads the layers.
//
// Start reading at [Sharer.Fetch]. claim.go chooses the node that downloads an image, export.go is the sender's side
// of a copy, and load.go is the receiver's side.
package imageshare

import (
	"context"
	"encoding/json"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"time"

	"github.com/distribution/reference"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
)

// Peers connects a Sharer to the other nodes.
type Peers interface {
	// Workers returns the names of the other available nodes that run jobs, by ID.
	Workers() map[fsm.NodeID]string
	// Get requests a route of a node's [Sharer.Handler]. It returns an error unless the status is 200.
	Get(ctx context.Context, node fsm.NodeID, route string) (io.ReadCloser, error)
}

// Config holds the settings and dependencies of a Sharer.
type Config struct {
	Self  fsm.NodeID
	Peers Peers
	// Engine must have no response timeout, because it responds to a load only after the upload.
	Engine *client.Client
	// Kind returns the kind of this node's engine.
	Kind func(context.Context) (Kind, error)
	// Dir is the directory for temporary files. They are deleted as soon as they are opened.
	Dir string
	Log *slog.Logger
}

// Kind holds the properties in which two engines must agree to exchange images.
type Kind struct {
	Arch string `json:"arch"`
	// Containerd is true for the containerd image store. That store identifies an image by its manifest's digest and
	// needs the registry's compressed layers. The classic store uses the digest of the image's configuration, and keeps
	// only unpacked layers.
	Containerd bool `json:"containerd"`
}

// A Sharer offers the images of this node's engine to other nodes, and fetches images from them.
type Sharer struct {
	cfg     Config
	claims  claims
	exports exports
}

// New returns a Sharer. It does not contact the engine.
func New(cfg Config) *Sharer {
	return &Sharer{
		cfg: cfg, claims: claims{byName: make(map[string]*Claim)},
		exports: exports{byID: make(map[string]*export), slots: make(chan struct{}, maxExports)},
	}
}

// The routes of Handler.
const (
	statusRoute = "status" // ?name=NAME
	blobsRoute  = "blobs"  // ?id=ID&skip=LAYERS
)

// Handler serves the routes that other nodes call, at paths that start with prefix. It sends private images too, so
// only cluster members may reach it.
func (s *Sharer) Handler(prefix string) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+prefix+statusRoute, s.serveStatus)
	mux.HandleFunc("GET "+prefix+blobsRoute, s.serveBlobs)
	return mux
}

// status is a node's response to a query about an image name.
type status struct {
	Kind  Kind       `json:"kind"`
	State claimState `json:"state,omitempty"`
	Image *offer     `json:"image,omitempty"` // nil if the node has no image from a registry under that name
}

// offer describes an image that a node can send.
type offer struct {
	ID      string    `json:"id"`
	Digests []string  `json:"digests"` // of its manifests in the name's repository
	Layers  []string  `json:"layers"`  // digests of the uncompressed layers, lowest first
	Size    int64     `json:"size"`
	Created time.Time `json:"created"`
}

func (s *Sharer) serveStatus(w http.ResponseWriter, r *http.Request) {
	name, err := reference.ParseDockerRef(r.URL.Query().Get("name"))
	if err != nil {
		http.Error(w, "name: "+err.Error(), http.StatusBadRequest)
		return
	}
	// Read the state before the image. Otherwise a pull could end in between, and the response would show neither.
	response := status{State: s.claims.stateOf(name.String())}
	if response.Kind, err = s.cfg.Kind(r.Context()); err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	response.Image = s.localOffer(r.Context(), name)
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // fails only if the client has disconnected
}

// localOffer describes the engine's image with the given name. It returns nil if there is none, if the image has no
// digest in the name's repository, or if the engine fails.
func (s *Sharer) localOffer(ctx context.Context, name reference.Named) *offer {
	found, err := s.cfg.Engine.ImageInspect(ctx, name.String())
	if err != nil {
		return nil
	}
	o := &offer{ID: found.ID, Layers: found.RootFS.Layers, Size: found.Size}
	o.Created, _ = time.Parse(time.RFC3339Nano, found.Created) // an image need not have a date
	for _, entry := range found.RepoDigests {
		repository, digest, _ := strings.Cut(entry, "@")
		if parsed, err := reference.ParseNormalizedNamed(repository); err == nil && parsed.Name() == name.Name() {
			o.Digests = append(o.Digests, digest)
		}
	}
	if o.Digests == nil {
		return nil
	}
	return o
}

// transferTimeout limits the copy of an image. It allows for a queue at the sender, and for 5 MiB a second.
func transferTimeout(size int64) time.Duration {
	return 2*time.Minute + time.Duration(size/(5<<20))*time.Second
}
