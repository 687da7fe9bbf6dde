package web

import (
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// actionPhrases holds the phrase shown between the actor and the target of an audit event.
var actionPhrases = map[fsm.AuditAction]string{
	fsm.AuditNodeDrained: "drained node", fsm.AuditNodeResumed: "resumed node", fsm.AuditNodeRemoved: "removed node",
	fsm.AuditSecretSet: "set secret", fsm.AuditSecretRemoved: "removed secret",
	fsm.AuditSecretRestricted: "restricted secret", fsm.AuditSecretUnrestricted: "removed the restriction of secret",
	fsm.AuditEnvironmentSet: "set environment", fsm.AuditEnvironmentRemoved: "removed environment",
	fsm.AuditSettingSet: "changed setting", fsm.AuditSettingUnset: "unset setting",
	fsm.AuditRegistrySet: "set the credentials of", fsm.AuditRegistryRemoved: "removed the credentials of",
	fsm.AuditEpochRaised: "raised the epoch to", fsm.AuditScheduleFired: "triggered the schedule of branch",
	fsm.AuditSchedulesDropped: "removed the schedules of branch",
	fsm.AuditJobApproved:      "approved job", fsm.AuditJobRejected: "rejected job", fsm.AuditBuildCanceled: "canceled build",
	fsm.AuditRollbackStarted: "rolled back with job",
	fsm.AuditForkApproved:    "approved the fork's commit", fsm.AuditForkRejected: "rejected the fork's commit",
	fsm.AuditBuildStarted: "started a build on", fsm.AuditBuildRetried: "retried build",
	fsm.AuditJobCanceled: "canceled job", fsm.AuditJobRetried: "retried job",
	fsm.AuditScheduleSkipped: "found the queue full and skipped the schedule of branch",
	fsm.AuditSignedIn:        "signed in with the ID", fsm.AuditSessionRevoked: "ended sessions of",
	fsm.AuditProviderSet: "set sign-in provider", fsm.AuditProviderRemoved: "removed sign-in provider",
	fsm.AuditRuleAdded: "allowed sign-in:", fsm.AuditRuleRemoved: "removed the sign-in rule",
	fsm.AuditTokenCreated: "created token", fsm.AuditTokenRevoked: "revoked token",
	fsm.AuditWorkerTokenCreated: "created worker token", fsm.AuditWorkerTokenRevoked: "revoked worker token",
	fsm.AuditForgeSet: "set the credentials of forge", fsm.AuditForgeRemoved: "removed the credentials of forge",
	fsm.AuditJobStatusesOn: "turned on job statuses for forge", fsm.AuditJobStatusesOff: "turned off job statuses for forge",
	fsm.AuditWebhookSet: "set webhook", fsm.AuditWebhookRemoved: "removed webhook",
	fsm.AuditRepoAdded: "added the repository at", fsm.AuditRepoRemoved: "removed the repository at",
	fsm.AuditRepoWebhookSet: "registered the webhook", fsm.AuditRepoWebhookRemoved: "removed the webhook",
	fsm.AuditRepoURLSet: "set the clone URL to", fsm.AuditRepoRenamed: "renamed repository",
	fsm.AuditRepoCleared: "cleared the",
	fsm.AuditShellOpened: "opened a shell in job", fsm.AuditShellClosed: "closed a shell in job",
	fsm.AuditKeyRotationStarted: "started a key rotation", fsm.AuditKeyRotationFinished: "rotated the keys to",
	fsm.AuditKeyRotationAbandoned: "abandoned the key rotation",
	fsm.AuditIssuerKeysChanged:    "set the key for ID tokens to",

	"refs_recorded":   "recorded, without building them,",
	"repo_replaced":   "accepted the forge's repository with the ID",
	"repo_taken_over": "disabled the repository, because its path leads to the ID",

	fsm.AuditSnapshotDownloaded: "downloaded a snapshot of the",
	fsm.AuditLeaveStarted:       "asked a node to leave:", fsm.AuditNodeLeft: "made a node leave:",
	fsm.AuditRestoreConfirmed: "confirmed the restore or recovery",

	fsm.AuditLostBuildsForgotten: "deleted lost builds:",
	fsm.AuditClusterRestored:     "restored a backup on node", fsm.AuditClusterRecovered: "recovered the cluster on node",
}

// describeAction returns the phrase for an audit action, or the action's code if it has none.
func describeAction(action fsm.AuditAction) string {
	if phrase, ok := actionPhrases[action]; ok {
		return phrase
	}
	return string(action)
}

func (p *Pages) events(w http.ResponseWriter, r *http.Request) {
	q := url.Values{"limit": {"100"}}
	if before := r.URL.Query().Get("before"); before != "" {
		q.Set("cursor", before)
	}
	var log api.AuditLog
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: prefix + "/audit?" + q.Encode()}, &log); err != nil {
		p.fail(w, r, err)
		return
	}
	state := api.StateOf(r.Context())
	for i, event := range log.Deeds {
		if n, ok := state.Node(fsm.NodeID(event.On)); ok && n.Name != "" { // show the node's name instead of its ID
			log.Deeds[i].On = n.Name
		}
	}
	p.page(w, r, "events", "Audit log", log)
}
