package doctor

import (
	"context"

	"github.com/codepr/narwhal/api"
)

// checkViews reports whether jobs get large caches as mounts. They also work without, so the finding is no failure.
func (h Host) checkViews(ctx context.Context) []api.Finding {
	const check = "cache-mounts"
	if h.CheckViews == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	switch err := h.CheckViews(ctx); {
	case err == nil:
		return []api.Finding{ok(check, "large caches and tools are unpacked once, and mounted in jobs")}
	case ctx.Err() != nil:
		return []api.Finding{ok(check, "the check did not end in time")}
	default:
		return []api.Finding{ok(check, "each job unpacks its caches and tools, which is slower than mounting them: %v", err)}
	}
}
