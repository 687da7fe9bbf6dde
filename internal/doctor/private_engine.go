package doctor

import (
	"context"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/executor"
)

// checkPrivateEngine reports whether the host can give jobs a Docker engine of their own. dir holds the workspaces.
func (h Host) checkPrivateEngine(ctx context.Context, dir string) []api.Finding {
	if h.Executor != "docker" {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if _, err := executor.Detect(ctx, h.DockerHost); err != nil {
		return nil // checkEngine reports it
	}

	config := executor.DockerConfig{Host: h.DockerHost, Binary: h.Binary, Dir: dir, Cluster: h.Cluster, Node: h.Node}
	err := config.CheckPrivateEngine(ctx)
	return []api.Finding{privateEngineFinding(h.AllowsEngine, err, ctx.Err() != nil)}
}

// privateEngineFinding describes the result of the check. It is a problem only on a node that allows the capability.
func privateEngineFinding(allowed bool, err error, timedOut bool) api.Finding {
	const check = "private-engine"
	switch {
	case err == nil && allowed:
		return ok(check, "jobs can have a Docker engine of their own")
	case err == nil:
		return ok(check, "this host can give jobs a Docker engine of their own, with --allow engine")
	case timedOut && allowed:
		return warning(check, "run the check again when the host is less busy", "the check did not end in time")
	case timedOut:
		return ok(check, "the capability engine is not allowed, and its check did not end in time")
	}

	reason, fix, hasFix := strings.Cut(err.Error(), "; ")
	if !allowed {
		return ok(check, "the capability engine is not allowed, and would not work: %s", reason)
	}
	if !hasFix {
		fix = "use another host, or remove engine from this node's --allow"
	}
	return failure(check, fix, "jobs cannot start a Docker engine of their own: %s", reason)
}
