package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Keys describes the rotation of the cluster's keys. It contains no key and no token.
type Keys struct {
	Plan     KeyRotationPlan `json:"plan" doc:"What a rotation would do if it started now"`
	Rotation *KeyRotation    `json:"rotation,omitempty" doc:"The current or last rotation; absent if there was none"`
}

// KeyRotationPlan lists the nodes that a key rotation would affect.
type KeyRotationPlan struct {
	Nodes      []KeyNode `json:"nodes" doc:"Nodes that receive the new keys"`
	MustRejoin []KeyNode `json:"must_rejoin" doc:"Offline and outdated nodes, which must rejoin with the new join token"`
	Values     int       `json:"values" doc:"Number of secrets, credentials and secret settings to re-encrypt"`
	Refusal    string    `json:"refusal,omitempty" doc:"Why a rotation cannot start now; absent if it can"`
}

// KeyRotation is the progress of a key rotation.
type KeyRotation struct {
	ID          string            `json:"id"`
	Phase       fsm.RotationPhase `json:"phase" enum:"distributing,activating,reencrypting,retiring,finished,abandoned"`
	Fingerprint string            `json:"fingerprint,omitempty" doc:"Digest of the new CA certificate"`
	Nodes       []KeyNode         `json:"nodes" doc:"Nodes that receive the new keys"`
	MustRejoin  []KeyNode         `json:"must_rejoin" doc:"Nodes that missed the new keys and have not rejoined"`
	Reason      string            `json:"reason,omitempty" doc:"Why the rotation was abandoned or, in an unfinished phase, why it is paused"`
	By          string            `json:"by"`
	StartedAt   time.Time         `json:"started_at"`
	EndedAt     *time.Time        `json:"ended_at,omitempty"`
}

// KeyNode is a node in a key rotation.
type KeyNode struct {
	ID     fsm.NodeID `json:"id"`
	Name   string     `json:"name"`
	Addr   string     `json:"addr,omitempty" doc:"host:port, node to node"`
	Online bool       `json:"online"`
}

// keyHandler starts key rotations and reports their progress. The leader's loop in internal/node/rotation does the work.
type keyHandler struct {
	*responder
	cluster  Cluster
	proposer *proposer
	state    State
}

func (h *keyHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "show-keys", Method: http.MethodGet, Path: prefix + "/keys", Tags: []string{"cluster"},
		Summary:     "Get the plan for a key rotation, and the progress of the last one",
		Middlewares: reg.routed(proxyToLeader),
	}, func(ctx context.Context, _ *struct{ ReadInput }) (*keysOutput, error) {
		return h.show(stateOf(ctx)), nil
	})
	huma.Register(reg.api, huma.Operation{
		OperationID: "rotate-keys", Method: http.MethodPost, Path: prefix + "/keys/rotate", Tags: []string{"cluster"},
		Summary: "Start a key rotation", DefaultStatus: http.StatusAccepted,
		Description: "Replaces the join token, the built-in admin token, the CA, the gossip key and the secrets key. " +
			"The new tokens are written to each node's data directory, and the API never returns them. Created API " +
			"tokens stay valid. If a rotation is in progress, the response describes it. The status is 409 if the " +
			"plan has a refusal.",
		Middlewares: reg.routed(leaderWrite),
	}, h.rotate)
}

type keysOutput struct {
	Index uint64 `header:"X-Narwhal-Index"`
	Body  Keys
}

func (h *keyHandler) show(state *fsm.State) *keysOutput {
	nodes := nodeViews(state, h.cluster.Members())
	out := &keysOutput{Index: state.Index(), Body: Keys{Plan: keyRotationPlan(state, nodes)}}
	if r, ok := state.KeyRotation(); ok {
		out.Body.Rotation = keyRotationView(r, nodes)
	}
	out.Body.Plan.Refusal = keyRotationRefusal(state, nodes, h.cluster.Health())
	return out
}

func (h *keyHandler) rotate(ctx context.Context, in *struct{ Idempotency }) (*keysOutput, error) {
	caller := callerOf(ctx)
	start := fsm.StartKeyRotation{ID: hashKey(caller.Grant + "\x00" + cmp.Or(in.Key, rand.Text())), By: caller.Name}
	start.ID = start.ID[len(keyNamespace):]
	current := h.show(stateOf(ctx))
	plan := current.Body.Plan
	if r := current.Body.Rotation; r != nil && (!r.Phase.Ended() || r.ID == start.ID) {
		return current, nil
	}
	if plan.Refusal != "" {
		return nil, problem(http.StatusConflict, CodeConflict, "cannot rotate the keys: %s", plan.Refusal)
	}
	start.Nodes, start.Offline = rotationNodes(plan.Nodes), rotationNodes(plan.MustRejoin)
	if _, err := h.proposer.change(ctx, fsm.Command{StartKeyRotation: &start}); err != nil {
		return nil, err
	}
	return h.show(h.state.State()), nil
}

func rotationNodes(nodes []KeyNode) (out []fsm.RotationNode) {
	for _, n := range nodes {
		out = append(out, fsm.RotationNode{ID: n.ID, Name: n.Name, Addr: n.Addr})
	}
	return out
}

func keyRotationPlan(state *fsm.State, nodes []Node) KeyRotationPlan {
	plan := KeyRotationPlan{Nodes: []KeyNode{}, MustRejoin: []KeyNode{}}
	slices.SortFunc(nodes, func(a, b Node) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.ID, b.ID)) })
	for _, n := range nodes {
		if v := (KeyNode{ID: n.ID, Name: n.Name, Addr: n.Addr, Online: n.Alive}); takesNewKeys(state, n) {
			plan.Nodes = append(plan.Nodes, v)
		} else {
			plan.MustRejoin = append(plan.MustRejoin, v)
		}
	}
	for range state.SealedValues() {
		plan.Values++
	}
	return plan
}

// takesNewKeys reports whether a node takes part in a rotation. An outdated node does not, so it cannot prevent one.
func takesNewKeys(state *fsm.State, n Node) bool {
	return n.Alive && !outdated(n.StateVersion, state.Version())
}

// keyRotationRefusal returns the reason why a rotation cannot start, or "".
func keyRotationRefusal(state *fsm.State, nodes []Node, health Health) string {
	if r, ok := state.KeyRotation(); ok && !r.Phase.Ended() {
		return "a rotation is in progress"
	}
	if health.AliveVoters <= health.Voters/2 {
		return fmt.Sprintf("only %d of %d voters are online; start enough of them for a majority",
			health.AliveVoters, health.Voters)
	}
	online := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return !takesNewKeys(state, n) })
	for _, n := range online {
		if first := online[0]; n.Version != first.Version || n.StateVersion != first.StateVersion {
			return fmt.Sprintf("a rolling upgrade is in progress: node %s runs narwhal %s and node %s runs %s; "+
				"finish the upgrade first", first.Name, first.Version, n.Name, n.Version)
		}
	}
	if state.Version() < stateversion.Repos {
		return "a rolling upgrade is in progress: upgrade or remove the nodes that run an older narwhal"
	}
	return ""
}

func keyRotationView(r *fsm.KeyRotation, nodes []Node) *KeyRotation {
	v := &KeyRotation{
		ID: r.ID, Phase: r.Phase, Fingerprint: r.Fingerprint, Nodes: []KeyNode{}, MustRejoin: []KeyNode{},
		Reason: r.Reason, By: r.By, StartedAt: r.StartedAt,
	}
	if r.Phase.Ended() {
		v.EndedAt = &r.EndedAt
	}
	view := func(n fsm.RotationNode) (_ KeyNode, member bool) {
		i := slices.IndexFunc(nodes, func(m Node) bool { return m.ID == n.ID })
		return KeyNode{ID: n.ID, Name: n.Name, Addr: n.Addr, Online: i >= 0 && nodes[i].Alive}, i >= 0
	}
	for _, n := range r.Nodes {
		node, _ := view(n)
		v.Nodes = append(v.Nodes, node)
	}
	for _, n := range r.Missed {
		if node, member := view(n); member && r.Phase != fsm.RotationAbandoned {
			v.MustRejoin = append(v.MustRejoin, node)
		}
	}
	return v
}
