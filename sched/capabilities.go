package sched

import (
	"context"
	"fmt"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// capabilityReason returns a reason if the node's --allow lacks something that the job needs.
func capabilityReason(n *fsm.Node, j *fsm.Job) (fsm.Reason, bool) {
	missing := n.Allow.Missing(j.Spec)
	if len(missing) == 0 {
		return fsm.Reason{}, false
	}
	fix := fmt.Sprintf("restart it with `narwhal node %s`", fsm.AllowFlags(missing))
	if n.Executor == "process" && missing.NeedsContainers() != "" {
		fix = "it runs jobs without containers, so use a Docker node with " + fsm.AllowFlags(missing)
	}
	message := fmt.Sprintf("does not allow %s: %s", strings.Join(missing, ", "), fix)
	return fsm.Reason{Code: fsm.ReasonCapability, Never: true, Message: message}, true
}

// storeAllowlist stores the node's Allow as soon as the state version has it. During a rolling upgrade, the node was
// registered without it. storeAllowlist returns early, without an error, if ctx is done.
func (s *session) storeAllowlist(ctx context.Context) error {
	_, err := s.registerWhen(ctx, (*fsm.State).SupportsCapabilities)
	return err
}
