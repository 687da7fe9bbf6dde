package api

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
)

const (
	maxRetries     = 10
	retriesTimeout = time.Second // for fetching segments that the node lacks
)

// RetriesOf returns the first ten builds that retry b, oldest first. It omits those in a segment that cannot be read:
// that must not fail a request for b.
func RetriesOf(ctx context.Context, b *fsm.Build) (retries []Build) {
	ctx, cancel := context.WithTimeout(ctx, retriesTimeout)
	defer cancel()
	for _, retry := range historyStore(ctx).View(ctx, stateOf(ctx)).Retries(b, maxRetries) {
		retries = append(retries, buildView(stateOf(ctx), retry))
	}
	return retries
}
