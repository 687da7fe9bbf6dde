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
	ID      string `json:"id" doc:"As the bucket's own mark says"`
	Down    bool   `json:"down,omitempty" doc:"The node can't use it now"`
	Waiting int    `json:"waiting,omitempty" doc:"How many blobs stay on the node until they are there; more than 1,000 are told as 1,000"`
}

// BucketHealth is the state of the bucket, as seen by the responding node.
type BucketHealth struct {
	URL   string    `json:"url" doc:"Without its query"`
	ID    string    `json:"id" doc:"As the bucket's own mark says"`
	Error string    `json:"error,omitempty" doc:"Why it can't be used now"`
	Since time.Time `json:"since,omitzero" doc:"When that began"`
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
	var paged []string
	for _, id := range slices.Sorted(maps.Keys(byBucket)) {
		names := strings.Join(slices.Sorted(slices.Values(byBucket[id])), ", ")
		if id == "" {
			paged = append(paged, names+" without one")
			continue
		}
		paged = append(paged, fmt.Sprintf("%s with %s", names, id))
	}
	return "the nodes don't have the same bucket: " + strings.Join(paged, "; ") + ": start all with the same --blob-bucket"
}
