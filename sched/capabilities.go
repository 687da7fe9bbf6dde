package sched

import (
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// missingCapability describes what a job needs and the node's Allow lacks, and how to add it.
func missingCapability(s *fsm.State, n *fsm.Node, j *fsm.Job) string {
	missing := n.Allow.Missing(j.Spec)
	fix := fmt.Sprintf("restart it with `narwhal %s %s`", kindOf(n), fsm.AllowFlags(missing))
	if n.Executor == "process" && missing.NeedsContainers() != "" {
		fix = fmt.Sprintf("it runs jobs without containers, so use a Docker %s with %s", kindOf(n), fsm.AllowFlags(missing))
	} else if n.Worker != nil {
		if token, ok := s.WorkerToken(n.Worker.Token); ok && len(token.Allow.Missing(j.Spec)) > 0 {
			return fmt.Sprintf("its token %s does not allow %s: use a token and a worker with %s",
				token.Name, strings.Join(token.Allow.Missing(j.Spec), ", "), fsm.AllowFlags(missing))
		}
	}
	return fmt.Sprintf("does not allow %s: %s", strings.Join(missing, ", "), fix)
}

// storeAllowlist stores the node's Allow as soon as the state version has it. During a rolling upgrade, the node was
// registered without it. storeAllowlist returns early, without an error, if ctx is done.
func (s *session) storeAllowlist(ctx context.Context) error {
	_, err := s.registerWhen(ctx, (*fsm.State).SupportsCapabilities)
	return err
}
