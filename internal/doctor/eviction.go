package doctor

import (
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
)

// evictionWarningPeriod is how long an eviction of unexpired artifacts is reported.
const evictionWarningPeriod = 24 * time.Hour

// checkEvictions returns a warning if nodes have had to evict unexpired artifacts.
func checkEvictions(reports []nodeReport, now time.Time) []api.Finding {
	var names []string
	for _, r := range reports {
		// Each difference is between two times of one clock.
		if !r.ArtifactsEvictedAt.IsZero() && r.Sent.Sub(r.ArtifactsEvictedAt)+now.Sub(r.end) < evictionWarningPeriod {
			names = append(names, r.name())
		}
	}
	if len(names) == 0 {
		return nil
	}

	return []api.Finding{warning("disk",
		"raise --keep-files, free disk space, set a shorter expire_in, or use --blob-bucket",
		"unexpired artifacts were evicted on %s in the last day, and leave no room for caches", strings.Join(names, ", "))}
}
