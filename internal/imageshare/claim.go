package imageshare

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// claimState tells other nodes whether to wait for this node before they pull an image.
//
// A node sets claimAsking and then queries all other nodes. It pulls only if none of them is asking or pulling. Of two
// nodes that start together, at least one therefore sees the other. If both are asking, the one with the higher ID
// withdraws. The states are only in memory, so a failed node leaves nothing to expire.
type claimState string

const (
	claimNone    claimState = ""
	claimAsking  claimState = "asking"
	claimPulling claimState = "pulling"
)

// stallTimeout is how long a pull may make no progress before other nodes stop waiting for it.
const stallTimeout = 30 * time.Second

// claims holds this node's claims, by normalized image name.
type claims struct {
	mu     sync.Mutex
	byName map[string]*Claim
}

// A Claim makes other nodes wait for this node's pull of an image. The methods of a nil Claim do nothing.
type Claim struct {
	all  *claims
	name string

	// Guarded by all.mu.
	state    claimState
	progress time.Time
}

func (c *claims) open(name string) *Claim {
	c.mu.Lock()
	defer c.mu.Unlock()
	claim := &Claim{all: c, name: name}
	c.byName[name] = claim
	return claim
}

func (c *claims) stateOf(name string) claimState {
	c.mu.Lock()
	defer c.mu.Unlock()
	claim := c.byName[name]
	if claim == nil || time.Since(claim.progress) > stallTimeout {
		return claimNone
	}
	return claim.state
}

func (c *Claim) set(state claimState) {
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	c.state, c.progress = state, time.Now()
}

// Progress records that the engine has reported progress in its pull.
func (c *Claim) Progress() {
	if c == nil {
		return
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	c.progress = time.Now()
}

// Release ends the claim. Call it after the pull, whatever its result.
func (c *Claim) Release() {
	if c == nil {
		return
	}
	c.all.mu.Lock()
	defer c.all.mu.Unlock()
	if c.all.byName[c.name] == c {
		delete(c.all.byName, c.name)
	}
}

// nextRival returns the node that self must wait for, or "" if self may pull. If withdraw is true, self drops its claim
// while it waits. Otherwise it keeps the claim until the rival has stopped asking.
func nextRival(self fsm.NodeID, statuses map[fsm.NodeID]status) (rival fsm.NodeID, withdraw bool) {
	for _, node := range slices.Sorted(maps.Keys(statuses)) {
		switch state := statuses[node].State; {
		case state == claimPulling, state == claimAsking && node < self:
			return node, true
		case state == claimAsking:
			rival = node
		}
	}
	return rival, false
}
