package api

import "github.com/codepr/narwhal/fsm"

// The routes between nodes for replicated files, and their requests. A node serves them through
// Deps.PeerRoutes.
const (
	ReplicatePath  = nodePrefix + "/give"     // copy a blob to another node; takes a ReplicateRequest
	HeldPath       = nodePrefix + "/held"     // which blobs a node has; takes a HeldRequest
	ManifestPath   = nodePrefix + "/manifest" // the digests of all history segments
	HandoffPath    = nodePrefix + "/handoff/" // the prefix of the routes that a leaving node calls
	MaxHeldDigests = 4096                     // the number of digests that fit in one HeldRequest
)

// BlobPath returns the peer route of a cache or an artifact archive.
func BlobPath(digest string) string { return nodePrefix + "/blobs/" + digest }

// SealedPath returns the peer route of a sealed log.
func SealedPath(digest string) string { return nodePrefix + "/sealed/" + digest }

// BundlePath returns the peer route of a bundle.
func BundlePath(digest string) string { return nodePrefix + "/bundles/" + digest }

// SegmentPath returns the peer route of a history segment.
func SegmentPath(digest string) string { return nodePrefix + "/segments/" + digest }

// HoldersPath returns the peer route that lists the holders of a blob.
func HoldersPath(kind, digest string) string { return nodePrefix + "/holders/" + kind + "/" + digest }

// ReplicateRequest names a blob and the node to copy it to.
type ReplicateRequest struct {
	Kind   fsm.BlobKind `json:"kind"`
	Digest string       `json:"digest"`
	To     fsm.NodeID   `json:"to"`
}

// HeldRequest names blobs of one kind.
type HeldRequest struct {
	Kind    fsm.BlobKind `json:"kind"`
	Digests []string     `json:"digests"`
}
