// Package blob is a node's content-addressed file store. It holds cache and artifact archives and the bundles from
// `narwhal push`. Package fsm records which nodes hold a blob and what refers to it.
//
// Invariants: a blob's name is the SHA-256 of its contents, and data that does not match its name is never stored. A
// blob is stored completely or not at all, even after a power loss. A blob is never evicted if it was used within
// Config.Floor, is pinned, or is waiting for upload.
//
// Disks can corrupt data silently, so Path verifies a blob before returning it, like Verify. A corrupt or unreadable
// blob is deleted and fetched again from another node. verified.go limits how often Path reads a large blob.
//
// Start reading at Store. fetch.go downloads blobs from other nodes, evict.go frees space, and pending_upload.go
// protects blobs that have no other copy yet.
package blob
