package agent

// This file keeps a webhook's body, from which conditions and actions read the event.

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
