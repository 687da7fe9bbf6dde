package fsm

// This file decides whether a queued job of a workflow may be placed. The job passes its gates in order: the
// concurrency groups and max-parallel limits of its run, of its calls and of itself. The jobs with the same holder pass
// a gate together, with one claim. workflow_gates_apply.go creates and grants the claims.

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// gate is a concurrency group or a max-parallel limit.
type gate struct {
	name   string // a group's name in lower case, or the name of a matrix
	holder string // see jobspec.Group.Holder
	limit  int    // the value of max-parallel; 0 for a group
	cancel bool   // cancel-in-progress
}

// groupClaim is a holder's place at a gate. It exists while a job of the holder is queued, placed or held.
type groupClaim struct {
	Name    string `json:"name"`
	Holder  string `json:"holder"`
	Granted bool   `json:"granted,omitempty"` // otherwise the holder waits
	// Matrix is true for a slot of max-parallel. Such a claim is always granted, and has none of the other fields.
	Matrix           bool       `json:"matrix,omitempty"`
	CancelInProgress bool       `json:"cancel_in_progress,omitempty"`
	Level            TrustLevel `json:"level,omitempty"` // of the build, when the claim was made
}

func (c groupClaim) isFor(g gate) bool {
	return c.Holder == g.holder && c.Name == g.name && c.Matrix == (g.limit > 0)
}

// gates returns the job's gates, outermost first. A job does not wait for a group that its run or call already holds.
func (j *Job) gates() (gates []gate) {
	w := j.workflow()
	if w == nil {
		return nil
	}
	add := func(holder, matrix string, limit int) {
		if limit > 0 && matrix != "" {
			gates = append(gates, gate{name: matrix, holder: holder, limit: limit})
		}
		for _, group := range w.Groups {
			g := gate{name: strings.ToLower(group.Name), holder: holder, cancel: group.CancelInProgress}
			held := func(outer gate) bool { return outer.limit == 0 && outer.name == g.name }
			if group.Holder == holder && !slices.ContainsFunc(gates, held) {
				gates = append(gates, g)
			}
		}
	}
	add(w.File, "", 0)
	for _, c := range w.Calls {
		add(c.Name, c.Of, c.MaxParallel)
	}
	add(j.Name, j.Spec.Of, w.MaxParallel)
	return gates
}

// competes reports whether the job keeps the claims of its holders.
func (j *Job) competes() bool { return !j.Status.Terminal() && j.Status != Blocked }

// claimIndex returns the position of a gate's claim in b.Claims, or -1.
func (b *Build) claimIndex(g gate) int {
	return slices.IndexFunc(b.Claims, func(c groupClaim) bool { return c.isFor(g) })
}

// nextGate returns the first gate that a job of b has not passed. waits is false if there is none. A follow-up plan
// job only keeps the claims of its holders: it may add no job that runs, so it neither waits nor cancels.
func (b *Build) nextGate(j *Job) (g gate, waits bool) {
	if j.Kind == KindPlan {
		return gate{}, false
	}
	for _, g := range j.gates() {
		if i := b.claimIndex(g); i < 0 || !b.Claims[i].Granted {
			return g, true
		}
	}
	return gate{}, false
}

// waitsForCombination reports whether max-parallel keeps a queued job of b behind other combinations of its matrix.
func (b *Build) waitsForCombination(j *Job) bool {
	if j.Status != Queued {
		return false
	}

	g, waits := b.nextGate(j)
	return waits && g.limit > 0
}

// matrixHolders returns the holders of the slots of a max-parallel limit.
func (b *Build) matrixHolders(g gate) (holders []string) {
	for _, c := range b.Claims {
		if c.Matrix && c.Name == g.name {
			holders = append(holders, c.Holder)
		}
	}
	return holders
}

// hasFreeSlot reports whether j, a job of b, can take a slot of a max-parallel limit. An earlier combination that awaits
// approval counts as a holder, because a matrix of environments must deploy in its order.
func (v groupView) hasFreeSlot(b *Build, j *Job, g gate) bool {
	holders := b.matrixHolders(g)
	for seq := uint32(1); seq < j.ID.Seq && len(holders) < g.limit && v.version >= stateversion.SafeDefaults; seq++ {
		earlier, _ := v.jobs.Get(JobID{Build: b.ID, Seq: seq}.key())
		if earlier.Status != Held {
			continue
		}

		if other, ok := earlier.otherCombination(g); ok && !slices.Contains(holders, other.holder) {
			holders = append(holders, other.holder)
		}
	}
	return len(holders) < g.limit
}

// otherCombination returns the job's gate at the max-parallel limit g, if it belongs to another combination than g.
func (j *Job) otherCombination(g gate) (gate, bool) {
	for _, own := range j.gates() {
		if own.limit > 0 && own.name == g.name && own.holder != g.holder {
			return own, true
		}
	}
	return gate{}, false
}

// workflowGroupKey returns the prefix of a workflow's group in the group index. No key of groupKey starts with 0xff.
func workflowGroupKey(name string) []byte { return append([]byte{0xff}, groupPrefix(name)...) }

// indexGates updates the entries of a workflow's job in the group index.
func (tx *txn) indexGates(j *Job) {
	for _, g := range j.gates() {
		switch key := append(workflowGroupKey(g.name), j.ID.key()...); {
		case g.limit > 0:
		case j.competes():
			tx.groups.Insert(key, j)
		default:
			tx.groups.Delete(key)
		}
	}
}

// contender is the claim of a build in a concurrency group.
type contender struct {
	groupClaim
	build *Build
}

func (c contender) gate() gate { return gate{name: c.Name, holder: c.Holder} }

func (c contender) is(other contender) bool {
	return c.build.ID == other.build.ID && c.isFor(other.gate())
}

// contenders returns the claims in a repository's group, the oldest build's first.
func contenders(groups *radix.Node[*Job], builds buildLookup, repo, name string) (list []contender) {
	var last BuildID
	each(groups, workflowGroupKey(name), func(j *Job) {
		if j.Repo != repo || j.ID.Build == last {
			return
		}
		last = j.ID.Build
		b, _ := builds(last.key())
		for _, c := range b.Claims {
			if !c.Matrix && c.Name == name {
				list = append(list, contender{c, b})
			}
		}
	})
	return list
}

// affects reports whether c may delay or cancel other. Any workflow can name a group, so a lower trust level has no
// effect on a higher one, and a fork has none on another pull request.
func (c contender) affects(other contender) bool {
	if c.Level == TrustFork && c.build.Commit.pullRequestID() != other.build.Commit.pullRequestID() {
		return false
	}
	return !other.Level.outranks(c.Level) && !c.is(other)
}

// blockers returns the granted claims among all for which c must wait.
func (c contender) blockers(all []contender) []contender {
	return slices.DeleteFunc(slices.Clone(all), func(other contender) bool { return !other.Granted || !other.affects(c) })
}

// verifyGates checks the claims of all builds. It returns the number of entries that workflows have in the group index.
func (s *State) verifyGates() (indexed int, err error) {
	for b := range s.Builds(0) {
		used := make([]bool, len(b.Claims))
		for j := range s.Jobs(b.ID) {
			if !j.competes() {
				continue
			}
			for _, g := range j.gates() {
				if i := b.claimIndex(g); i >= 0 {
					used[i] = true
				}
				if got, _ := s.groups.Get(append(workflowGroupKey(g.name), j.ID.key()...)); g.limit == 0 && got == j {
					indexed++
				}
			}
			err = errors.Join(err, s.verifyGate(b, j))
		}
		for i, c := range b.Claims {
			sameLevel := func(other contender) bool { return other.Level == c.Level }
			if !used[i] {
				err = errors.Join(err, fmt.Errorf("build %d claims %q, but no job of %s competes", b.ID, c.Name, c.Holder))
			} else if c.Granted && !c.Matrix && slices.ContainsFunc(s.groupView().blockersOf(b, gate{name: c.Name, holder: c.Holder}), sameLevel) {
				err = errors.Join(err, fmt.Errorf("group %q has another holder besides build %d", c.Name, b.ID))
			}
		}
	}
	return indexed, err
}

// verifyGate checks that a job waits only for a reason, and is not placed before it has passed its gates.
func (s *State) verifyGate(b *Build, j *Job) error {
	switch g, waits := b.nextGate(j); {
	case !waits || j.Status == Held:
	case j.Status != Queued:
		return fmt.Errorf("job %s is %s, but has not passed %q", j.ID, j.Status, g.name)
	case g.limit > 0 && len(b.matrixHolders(g)) > g.limit:
		return fmt.Errorf("matrix %q of build %d exceeds max-parallel", g.name, b.ID)
	case g.limit > 0 && s.groupView().hasFreeSlot(b, j, g), g.limit == 0 && len(s.groupView().blockersOf(b, g)) == 0:
		return fmt.Errorf("job %s waits for %q without a reason", j.ID, g.name)
	}
	return nil
}
