package web

import (
	"fmt"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

const newTokensAdvice = "The new tokens are in the files api-token and join-token in each node's data directory."

func keysPanel(u *userAPI) (*panel, error) {
	var keys api.Keys
	if _, err := u.pages.api.Do(u.request, api.Call{Method: http.MethodGet, Path: prefix + "/keys"}, &keys); err != nil {
		return nil, err
	}
	return &panel{
		ID: "keys", Title: "Keys", Rows: []row{keyPlanRow(u, keys.Plan), lastRotationRow(keys.Rotation)},
		Intro: "A rotation replaces the join token, the built-in admin token, the certificate authority, the gossip key " +
			"and the secrets key. Rotate after a node was removed or stolen. Jobs keep running, and created API tokens " +
			"stay valid.",
	}, nil
}

func keyPlanRow(u *userAPI, plan api.KeyRotationPlan) row {
	r := row{
		Name: "Next rotation", Help: "These nodes get the new keys: " + keyNodeNames(plan.Nodes) + ".",
		Facts: []fact{{Text: fmt.Sprintf("values to re-encrypt: %d", plan.Values)}},
	}
	rejoin := "All nodes are online."
	if len(plan.MustRejoin) > 0 {
		rejoin = "These nodes are offline and must rejoin with the new join token: " + keyNodeNames(plan.MustRejoin) + "."
	}
	r.Help += " " + rejoin
	if plan.Refusal != "" {
		r.Facts = append(r.Facts, fact{Text: "cannot start now: " + plan.Refusal})
	}
	signIn := "All browser sessions end, including yours. With --tls auto, clients must trust the new CA. " +
		newTokensAdvice
	button := &form{
		ID: "rotate-keys", Button: "Rotate", Target: "the cluster's keys", Confirm: r.Help + " " + signIn,
		submit: func(values) (outcome, error) {
			// The response holds the notice, because the session may have ended before a redirect arrives.
			started := &notice{Text: "The rotation has started. " + signIn + " Sign in again to see the result."}
			return outcome{Notice: started}, u.write(http.MethodPost, "/keys/rotate", nil, nil)
		},
	}
	if plan.Refusal == "" {
		r.Buttons = []*form{button}
	}
	return r
}

func lastRotationRow(last *api.KeyRotation) row {
	if last == nil {
		return row{Name: "Last rotation", Help: "The keys have never been rotated."}
	}
	r := row{
		Name: "Last rotation", Value: last.Fingerprint, Status: &statusLabel{fsm.Running, string(last.Phase)},
		Facts: []fact{{"started by " + last.By, last.StartedAt}},
	}
	switch last.Phase {
	case fsm.RotationFinished:
		r.Status.Shape, r.Help = fsm.Passed, newTokensAdvice
	case fsm.RotationAbandoned:
		r.Status.Shape, r.Help = fsm.Failed, "It was abandoned because "+last.Reason+". Rotate the keys again."
	default:
		r.Name = "Current rotation"
		if last.Reason != "" {
			r.Status.Shape, r.Help = fsm.Held, "It is paused because "+last.Reason+". It continues when the cause is removed."
		}
	}
	if len(last.MustRejoin) > 0 {
		r.Help += " These nodes must rejoin with the new join token: " + keyNodeNames(last.MustRejoin) + "."
	}
	return r
}

func keyNodeNames(nodes []api.KeyNode) string {
	names := make([]string, len(nodes))
	for i, n := range nodes {
		names[i] = n.Name
	}
	return strings.Join(names, ", ")
}
