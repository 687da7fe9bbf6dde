package cluster

import (
	"cmp"
	"slices"
	"time"
)

// server is a node in the Raft configuration.
type server struct {
	ID    string
	Voter bool
}

// candidate is the leader's information about a member, apart from the Raft configuration.
type candidate struct {
	ID       string
	State    State
	GoneFor  time.Duration // time since it was last alive
	Role     Role
	Leaving  bool
	Zone     string
	Started  time.Time
	Ready    bool // caught up for at least StabilizationTime
	CaughtUp bool
	Lagging  bool // not caught up after catchUpTimeout; its disk may be full
	Excluded bool // recently unreachable or removed
	Outdated bool // too old to apply the Raft log
	InConfig bool // believes it is in the Raft configuration
}

func (c candidate) alive() bool    { return c.State == Alive }
func (c candidate) unwanted() bool { return c.Leaving || c.State == Left || c.Role == RoleNoVoter }

// eligible reports whether a node that is not a voter may become one.
func (c candidate) eligible() bool { return c.alive() && !c.unwanted() && !c.Excluded && !c.Outdated }

// voterInput is the complete input of decide.
type voterInput struct {
	Self           string
	Servers        []server
	Members        []candidate
	MaxVoters      int
	DeadVoterAfter time.Duration
}

// changeKind is a kind of change to the Raft configuration.
type changeKind string

const (
	changeNone     changeKind = "none"
	changeAdd      changeKind = "add"      // as a non-voter: an unreachable voter could cost the quorum
	changePromote  changeKind = "promote"  // non-voter to voter
	changeDemote   changeKind = "demote"   // voter to standby
	changeRemove   changeKind = "remove"   // from the configuration
	changeTransfer changeKind = "transfer" // move leadership away from this node
)

// change is a single change to the Raft configuration, or none. The leader applies it before deciding on the next.
type change struct {
	Kind   changeKind
	ID     string
	Reason string
}

// voterTarget returns the number of voters for a cluster of n nodes. Two voters would be worse than one, because the
// failure of either would stop Raft.
func voterTarget(n, limit int) int {
	switch {
	case n <= 2:
		return 1
	case n <= 6:
		return min(3, limit)
	}
	return min(5, limit)
}

// voterGroups is a voterInput with the members grouped by their role in Raft.
type voterGroups struct {
	voterInput
	byID      map[string]candidate
	voters    []candidate
	nonvoters []candidate
	outside   []candidate
	kept      int // number of voters that will stay
	dead      []candidate
	target    int
}

func groupVoters(input voterInput) *voterGroups {
	g := &voterGroups{voterInput: input, byID: map[string]candidate{}}
	for _, m := range input.Members {
		g.byID[m.ID] = m
	}
	inConfig := map[string]bool{}
	for _, s := range input.Servers {
		inConfig[s.ID] = true
		m, ok := g.byID[s.ID]
		if !ok { // never seen by this node: long dead, or not yet reported by gossip
			m = candidate{ID: s.ID, State: Dead, GoneFor: input.DeadVoterAfter}
		}
		if s.Voter {
			g.voters = append(g.voters, m)
		} else {
			g.nonvoters = append(g.nonvoters, m)
		}
	}
	n := 0
	for _, m := range g.voters {
		if m.unwanted() {
			continue
		}
		n++
		if m.Outdated || !m.alive() && m.GoneFor >= input.DeadVoterAfter { // an outdated voter exits at every start
			g.dead = append(g.dead, m)
		} else {
			g.kept++
		}
	}
	for _, m := range input.Members {
		if inConfig[m.ID] {
			continue
		}
		g.outside = append(g.outside, m)
	}
	for _, m := range slices.Concat(g.nonvoters, g.outside) {
		if m.eligible() {
			n++
		}
	}
	g.target = voterTarget(n, input.MaxVoters)
	return g
}

// decide is the leader's complete policy for the voter set. In order of priority, it removes leaving nodes, replaces
// dead voters once a replacement is ready, grows the set to its target in pairs, shrinks an even set that cannot
// grow, and removes unneeded non-voters. A single voter gets a standby; see wantedNonvoters.
func decide(input voterInput) change {
	g := groupVoters(input)
	for _, step := range []func(*voterGroups) change{removeUnwanted, replaceDead, promote, add, shrink, cleanUp} {
		if c := step(g); c.Kind != changeNone {
			return c
		}
	}
	return change{Kind: changeNone}
}

var noChange = change{Kind: changeNone}

// removeUnwanted removes nodes that are leaving or must not vote. The leader comes last: it transfers leadership
// once there is another voter.
func removeUnwanted(g *voterGroups) change {
	for _, m := range g.nonvoters {
		if m.unwanted() && !(m.Role == RoleNoVoter && m.alive() && !m.CaughtUp && !m.Leaving) {
			return change{changeRemove, m.ID, "node is leaving or has role no-voter"}
		}
	}
	for _, m := range g.voters {
		if m.unwanted() && m.ID != g.Self && g.hasQuorumWithout(m.ID) {
			return change{changeRemove, m.ID, "node is leaving or has role no-voter"}
		}
	}
	if self := g.byID[g.Self]; self.unwanted() && g.aliveVoters("") > 1 && g.kept > 0 {
		return change{changeTransfer, g.Self, "this node is leaving or has role no-voter"}
	}
	return noChange
}

// replaceDead removes a dead voter if a replacement is ready, or if the removal does not reduce fault tolerance. For
// example, with one of four voters dead, the quorum needs all three others. The removal comes before the promotion,
// because promoting first would raise the quorum while the dead voter still counts.
func replaceDead(g *voterGroups) change {
	switch {
	case len(g.dead) == 0 || !g.hasQuorumWithout(g.dead[0].ID):
		return noChange
	case len(g.ready()) > 0:
		return change{changeRemove, g.dead[0].ID, "voter is dead and a replacement is ready"}
	case len(g.voters)%2 == 0 || g.kept >= g.target:
		return change{changeRemove, g.dead[0].ID, "voter is dead and the remaining voters suffice"}
	}
	return noChange
}

// promote turns non-voters into voters. From an odd count it promotes only if two are ready, so that the count is
// even only between two steps.
func promote(g *voterGroups) change {
	need, ready := g.target-g.kept, g.ready()
	if need <= 0 || len(ready) == 0 || len(g.dead) > 0 {
		return noChange
	}
	if g.kept%2 == 0 || len(ready) >= min(need, 2) {
		return change{changePromote, ready[0].ID, "node has caught up"}
	}
	return noChange
}

// add adds one non-voter for each missing voter, or as the standby.
func add(g *voterGroups) change {
	if g.wantedNonvoters() <= g.pendingVoters() {
		return noChange
	}
	var eligible []candidate
	for _, m := range g.outside {
		if m.eligible() {
			eligible = append(eligible, m)
		}
	}
	if len(eligible) == 0 {
		return noChange
	}
	g.rank(eligible)
	return change{changeAdd, eligible[0].ID, "too few nodes store the Raft log"}
}

// shrink removes a voter from an even number of healthy voters that cannot grow. Two voters, for example, lose their
// quorum if either fails.
func shrink(g *voterGroups) change {
	if len(g.voters)%2 != 0 || len(g.voters) <= g.target || g.aliveVoters("") != len(g.voters) {
		return noChange
	}
	others := slices.DeleteFunc(slices.Clone(g.voters), func(m candidate) bool { return m.ID == g.Self })
	g.rank(others)

	kind := changeRemove
	if len(others) == 1 {
		kind = changeDemote
	}
	return change{kind, others[len(others)-1].ID, "an even number of voters adds no fault tolerance"}
}

// cleanUp removes unneeded non-voters once they have caught up, so that they learn of their removal. It also re-adds
// a node that missed its own removal, so that the removal can be repeated.
func cleanUp(g *voterGroups) change {
	spare := g.pendingVoters() - g.wantedNonvoters()
	for _, m := range g.nonvoters {
		if !m.alive() && m.GoneFor >= g.DeadVoterAfter || spare > 0 && m.CaughtUp {
			return change{changeRemove, m.ID, "non-voter is not needed"}
		}
	}
	for _, m := range g.outside {
		if m.InConfig && m.alive() && !m.Leaving && !m.Excluded {
			return change{changeAdd, m.ID, "node missed its own removal"}
		}
	}
	return noChange
}

// wantedNonvoters returns the number of non-voters that should replicate the log: one for each missing voter. A single
// voter needs at least one, the standby, so that the state survives the loss of its disk.
func (g *voterGroups) wantedNonvoters() int {
	missing := max(0, g.target-g.kept)
	if len(g.voters) == 1 {
		return max(1, missing)
	}
	return missing
}

// pendingVoters counts the non-voters that are able to become voters. add and cleanUp must use the same count,
// or each would undo the other's changes.
func (g *voterGroups) pendingVoters() int {
	n := 0
	for _, m := range g.nonvoters {
		if m.eligible() && !m.Lagging {
			n++
		}
	}
	return n
}

// ready returns the non-voters that can be promoted, best first.
func (g *voterGroups) ready() []candidate {
	var out []candidate
	for _, m := range g.nonvoters {
		if m.alive() && m.Ready && !m.unwanted() && !m.Outdated {
			out = append(out, m)
		}
	}
	g.rank(out)
	return out
}

func (g *voterGroups) aliveVoters(except string) int {
	n := 0
	for _, m := range g.voters {
		if m.alive() && m.ID != except {
			n++
		}
	}
	return n
}

// hasQuorumWithout reports whether the live voters would form a majority after id is removed.
func (g *voterGroups) hasQuorumWithout(id string) bool {
	rest := len(g.voters) - 1
	return rest > 0 && g.aliveVoters(id) >= rest/2+1
}

// rank sorts candidates best first: witnesses, then nodes in zones without a voter, then by longest uptime.
func (g *voterGroups) rank(list []candidate) {
	zones := map[string]bool{}
	for _, m := range g.voters {
		zones[m.Zone] = true
	}
	score := func(m candidate) int {
		s := 0
		if m.Role != RoleVoterOnly {
			s += 2
		}
		if m.Zone == "" || zones[m.Zone] {
			s++
		}
		return s
	}
	slices.SortFunc(list, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(score(a), score(b)), a.Started.Compare(b.Started), cmp.Compare(a.ID, b.ID))
	})
}
