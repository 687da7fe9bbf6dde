package api

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// NodeBucket is the state of a node's bucket, as the node reports it by gossip.
type NodeBucket struct {
	ID      string `json:"id" doc:"Bucket ID, read from the marker in the bucket"`
	Down    bool   `json:"down,omitempty" doc:"True if the node cannot use the bucket at the moment"`
	Waiting int    `json:"waiting,omitempty" doc:"Number of blobs on the node that are waiting for upload; capped at 1,000"`
}

// BucketHealth is the state of the bucket, as seen by the responding node.
type BucketHealth struct {
	URL   string    `json:"url" doc:"Bucket URL, without the query string"`
	ID    string    `json:"id" doc:"Bucket ID, read from the marker in the bucket"`
	Error string    `json:"error,omitempty" doc:"Why the bucket is unavailable"`
	Since time.Time `json:"since,omitzero" doc:"When the bucket became unavailable"`
}

// bucketMismatch describes which live nodes use which bucket. It returns "" if they all use the same one.
func bucketMismatch(members []Member) string {
	byBucket := make(map[string][]string)
	for _, m := range members {
		if !m.Alive {
			continue
		}
		id := ""
		if m.Bucket != nil {
			id = m.Bucket.ID
		}
		byBucket[id] = append(byBucket[id], cmp.Or(m.Name, string(m.ID)))
	}
	if len(byBucket) < 2 {
		return ""
	}
	var parts []string
	for _, id := range slices.Sorted(maps.Keys(byBucket)) {
		names := strings.Join(slices.Sorted(slices.Values(byBucket[id])), ", ")
		if id == "" {
			parts = append(parts, names+" without a bucket")
			continue
		}
		parts = append(parts, fmt.Sprintf("%s with %s", names, id))
	}
	return "nodes use different buckets: " + strings.Join(parts, "; ") + "; start all nodes with the same --blob-bucket"
}
