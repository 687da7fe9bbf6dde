// Package bucket stores blobs outside the nodes, so that they survive the loss of any node. It supports S3, Google
// Cloud Storage, Azure Blob Storage and shared directories. An object's key consists of the blob's kind and SHA-256
// digest. Package blob verifies the digest when it downloads an object.
//
// The replicated state records which blobs are in the bucket, by listing the bucket among their holders. The nodes'
// local stores belong to package blob.
//
// Invariants: a bucket belongs to the one cluster named in its mark, so that no cluster deletes another's objects.
// Credentials are never taken from the URL and never shown; all messages omit the URL's query. While a bucket is
// down, a single prober checks for its recovery, and all other calls fail immediately.
//
// Start reading at Open. sweep.go deletes objects that are no longer needed.
package bucket
