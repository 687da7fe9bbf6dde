package fsm

// This file has the parts of a build's event that only workflows and expressions use.

import (
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// settingWorkflows is the setting that turns on a repository's workflows.
const settingWorkflows = "workflows"

// RunsWorkflows reports whether the builds of a repository read its GitHub Actions workflows.
func (s *State) RunsWorkflows(repo string) bool {
	return s.version >= stateversion.Outcomes && isTrue(s.Setting(repo, settingWorkflows))
}

func isTrue(s *Setting, isSet bool) bool { return isSet && s.Value == "true" }

// InMergeQueue reports whether Ref is a branch of GitHub's merge queue.
func (c Commit) InMergeQueue() bool { return strings.HasPrefix(c.Ref, mergeQueuePrefix) }

// OnProtectedRef reports whether c names one of its repository's protected refs. Unlike Trust, it does not require that
// the remote has confirmed the commit, so no rule may depend on it.
func (s *State) OnProtectedRef(c Commit) bool {
	return c.Bundle == "" && matchRef(s.ProtectedRefs(c.Repo), c.Ref)
}

// dropWorkflowFields clears the fields of a new build's commit that do not apply to it.
func (tx *txn) dropWorkflowFields(c *Commit) {
	if c.Event != EventSchedule {
		c.Cron = ""
	}
	if c.Event != EventSchedule && c.Event != EventManual { // otherwise a push could pass with only one of its workflows
		c.Workflow = ""
	}
	if tx.version < stateversion.SafeDefaults && !isTrue(tx.setting(c.Repo, settingWorkflows)) {
		c.Payload = nil
	}
}

// setPayload applies the Outcome.Payload of a build's plan job.
func (tx *txn) setPayload(b *Build, payload *[]byte) {
	if payload == nil || tx.version < stateversion.SafeDefaults {
		return
	}

	next := *b
	next.Commit.Payload = nil
	if len(*payload) > 0 {
		next.Commit.Payload = *payload
	}
	tx.putBuild(&next)
}
