package web

import (
	"net/http"
	"net/url"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// actionPhrases holds the phrase shown between the actor and the target of an audit event.
var actionPhrases = map[fsm.Did]string{
	fsm.DidDrain: "drained node", fsm.DidResume: "resumed node", fsm.DidRemoveNode: "removed node",
	fsm.DidSetSecret: "set secret", fsm.DidRemoveSecret: "removed secret",
	fsm.DidSetRegistry: "set the credentials of", fsm.DidRemoveRegistry: "removed the credentials of",
	fsm.DidRaiseEpoch: "raised the epoch to", fsm.DidFireSchedule: "triggered the schedule of branch", fsm.DidDropSchedules: "removed the schedules of branch",
	fsm.DidApprove: "approved job", fsm.DidReject: "rejected job", fsm.DidCancel: "canceled build",
	fsm.DidAddToken: "created token", fsm.DidRemoveToken: "revoked token",
	fsm.DidSetForge: "set the credentials of forge", fsm.DidRemoveForge: "removed the credentials of forge",
	fsm.DidSetWebhook: "set webhook", fsm.DidRemoveWebhook: "removed webhook",
	fsm.DidEnter: "opened a shell in job", fsm.DidLeave: "closed a shell in job",
}

// describeAction returns the phrase for an audit action, or the action's code if it has none.
func describeAction(d fsm.Did) string {
	if phrase, ok := actionPhrases[d]; ok {
		return phrase
	}
	return string(d)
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
	for i, d := range log.Deeds {
		if n, ok := state.Node(fsm.NodeID(d.On)); ok && n.Name != "" { // show the node's name instead of its ID
			log.Deeds[i].On = n.Name
		}
	}
	p.page(w, r, "events", "Events", log)
}
