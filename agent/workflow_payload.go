package agent

// This file keeps a webhook's body for workflows. A standalone agent does not know which repositories run workflows, so
// it sends the body of every webhook, and the leader drops those that are not needed.

import (
	"fmt"

	"github.com/codepr/narwhal/fsm"
	workflowpayload "github.com/codepr/narwhal/internal/workflow/payload"
)

// packPayload returns the fsm.Commit.Payload for the JSON text of a webhook.
func (c Config) packPayload(text []byte) []byte {
	if c.omitPayload {
		return nil
	}
	return workflowpayload.Pack(text)
}

// checkWorkflowFields checks the sizes of the fields for workflows. Their readers do not trust the contents.
func checkWorkflowFields(c fsm.Commit) error {
	if len(c.Payload) > workflowpayload.MaxPacked {
		return fmt.Errorf("%w: payload has more than %d bytes", ErrBadCommit, workflowpayload.MaxPacked)
	}
	return checkText("workflow", c.Workflow, maxRef)
}

// dropUnusedPayload keeps a payload that Apply would drop out of the Raft log. state may be nil.
func (m *message) dropUnusedPayload(state func() *fsm.State) {
	if state == nil || m.Commit.Payload == nil {
		return
	}
	s := state()
	if resolved := s.Resolved(m.command().AddBuild); !s.RunsWorkflows(resolved.Commit.Repo) {
		m.Commit.Payload = nil
	}
}
