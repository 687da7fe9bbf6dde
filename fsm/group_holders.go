package fsm

// This file says who holds a concurrency group. Jobs of narwhal.yml take slots (group.go), and workflows make claims
// (workflow_gates.go). In one repository, a holder of either kind also excludes the other kind once it has started.
// Neither cancels the other.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// groupView reads the concurrency groups, from a State or from a txn.
type groupView struct {
	policy
	groups, jobs *radix.Node[*Job]
	builds       buildLookup
}

func (s *State) groupView() groupView {
	return groupView{s.policy(), s.groups.Root(), s.jobs.Root(), s.builds.Get}
}

func (tx *txn) groupView() groupView {
	return groupView{tx.policy(), tx.groups.Root(), tx.jobs.Root(), tx.builds.Get}
}

// groupHolders returns the holders that keep a queued job out of its groups. waits is also true without a holder, if
// max-parallel delays the job.
func (v groupView) groupHolders(j *Job) (holders []contender, waits bool) {
	c, grouped := j.Group()
	switch {
	case grouped:
		holders = v.workflowHolders(j)
		if taken := slots(v.groups, c.Group, v.builds); !taken.Admits(j) {
			for _, id := range taken.Holders {
				holder, _ := v.jobs.Get(id.key())
				holders = append(holders, v.asContender(holder, c.Group))
			}
			return holders, true
		}
	case j.workflow() != nil && j.Kind != KindPlan: // see nextGate
		b, _ := v.builds(j.ID.Build.key())
		if g, waits := b.nextGate(j); waits {
			return v.blockersOf(b, g), true
		}
		holders = v.pipelineHolders(j)
	}
	return holders, len(holders) > 0
}

// waitsForGroup reports whether a concurrency group or max-parallel keeps a queued job from starting.
func (tx *txn) waitsForGroup(j *Job) bool {
	if _, grouped := j.Group(); !grouped && j.workflow() == nil {
		return false
	}

	_, waits := tx.groupView().groupHolders(j)
	return waits
}

// blockersOf returns the claims for which b waits at a gate.
func (v groupView) blockersOf(b *Build, g gate) []contender {
	i := b.claimIndex(g)
	if i < 0 {
		return nil
	}
	return contender{b.Claims[i], b}.blockers(contenders(v.groups, v.builds, b.Commit.Repo, g.name))
}

// asContender describes a job in a group as a claim, so that the same rule of trust applies to both kinds of file.
func (v groupView) asContender(j *Job, group string) contender {
	b, _ := v.builds(j.ID.Build.key())
	return contender{groupClaim{Name: group, Holder: "job " + j.ID.String(), Level: v.trust(b)}, b}
}

// workflowGroupNames returns the names that a job's groups have in the workflows of its repository. A group of
// narwhal.yml can have that repository as a prefix, because its names are not limited to it.
func (j *Job) workflowGroupNames() (names []string) {
	if c, ok := j.Group(); ok {
		name := strings.ToLower(c.Group)
		return slices.Compact([]string{name, strings.TrimPrefix(name, strings.ToLower(j.Repo)+"/")})
	}

	for _, g := range j.gates() {
		if g.limit == 0 && j.Kind != KindPlan {
			names = append(names, g.name)
		}
	}
	return names
}

// workflowHolders returns the claims for which a job of narwhal.yml waits.
func (v groupView) workflowHolders(j *Job) (holders []contender) {
	if v.version < stateversion.SafeDefaults {
		return nil
	}

	for _, name := range j.workflowGroupNames() {
		for _, c := range contenders(v.groups, v.builds, j.Repo, name) {
			if c.Granted && c.affects(v.asContender(j, name)) && v.isInUse(c) {
				holders = append(holders, c)
			}
		}
	}
	return holders
}

// isInUse reports whether a job of a claim's holder has started. It is false while all that the holder could run waits for
// a group, so that the two kinds of file never wait for each other.
func (v groupView) isInUse(c contender) bool {
	var started, placed bool
	var queued []*Job
	each(v.jobs, c.build.ID.key(), func(j *Job) {
		if !slices.ContainsFunc(j.gates(), c.isFor) {
			return
		}
		if j.Kind == KindRun && j.TakenFrom == nil && len(j.runAttempts()) > 0 {
			started = true
		}
		if j.Status == Queued {
			queued = append(queued, j)
		}
		placed = placed || j.Status.Placed()
	})

	canStart := func(j *Job) bool {
		_, waits := v.groupHolders(j)
		return !waits
	}
	return started && (placed || len(queued) == 0 || slices.ContainsFunc(queued, canStart))
}

// pipelineHolders returns the jobs of narwhal.yml for whose slots a job of a workflow waits.
func (v groupView) pipelineHolders(j *Job) (holders []contender) {
	if v.version < stateversion.SafeDefaults {
		return nil
	}

	for _, name := range j.workflowGroupNames() {
		for _, group := range slices.Concat(v.spellings(j.Repo, name), v.spellings(j.Repo, j.Repo+"/"+name)) {
			for _, id := range slots(v.groups, group, v.builds).Holders {
				holder, _ := v.jobs.Get(id.key())
				if v.excludes(holder, j) && v.runsPipeline(id.Build) {
					holders = append(holders, v.asContender(holder, name))
				}
			}
		}
	}
	return holders
}

// spellings returns the groups of a repository's open jobs of narwhal.yml that equal name, apart from letter case.
func (v groupView) spellings(repo, name string) (groups []string) {
	prefix := groupPrefix(name)
	sameLength := prefix[:len(prefix)-len(name)]
	each(v.groups, sameLength, func(j *Job) {
		c, _ := j.Group()
		if j.Repo == repo && !slices.Contains(groups, c.Group) && strings.EqualFold(c.Group, name) {
			groups = append(groups, c.Group)
		}
	})
	return groups
}

// runsPipeline reports whether a build has a queued or placed job of narwhal.yml. If the rest await approval, the build
// releases its slots only after its workflows have ended, so those must not wait for them.
func (v groupView) runsPipeline(b BuildID) (found bool) {
	each(v.jobs, b.key(), func(j *Job) {
		found = found || j.workflow() == nil && (j.Status == Queued || j.Status.Placed())
	})
	return found
}

// SharesGroup reports whether holder, while it runs, counts towards a concurrency group of j.
func (s *State) SharesGroup(holder, j *Job) bool { return s.groupView().excludes(holder, j) }

func (v groupView) excludes(holder, j *Job) bool {
	held, holdsSlot := holder.Group()
	wanted, wantsSlot := j.Group()
	switch {
	case holdsSlot && wantsSlot:
		return held.Group == wanted.Group
	case holder.Repo != j.Repo, holdsSlot != wantsSlot && v.version < stateversion.SafeDefaults:
		return false
	}

	names := j.workflowGroupNames()
	return slices.ContainsFunc(holder.workflowGroupNames(), func(name string) bool {
		return slices.Contains(names, name) && v.asContender(holder, name).affects(v.asContender(j, name))
	})
}

// WorkflowWait returns the reason why a concurrency group or max-parallel delays a queued job of a workflow, or why a
// workflow delays a job of narwhal.yml. Otherwise it returns "".
func (s *State) WorkflowWait(j *Job) string {
	if j.workflow() == nil {
		return describeHolders(s.groupView().workflowHolders(j))
	}

	holders, waits := s.groupView().groupHolders(j)
	if !waits || len(holders) > 0 {
		return describeHolders(holders)
	}

	b, _ := s.Build(j.ID.Build)
	g, _ := b.nextGate(j)
	if g.limit == 0 {
		return "waiting for concurrency group " + g.name
	}
	return fmt.Sprintf("waiting for another job of %s, which has max-parallel: %d", g.name, g.limit)
}

// describeHolders returns the reason for a job that waits for holders, or "" if there are none.
func describeHolders(holders []contender) string {
	if len(holders) == 0 {
		return ""
	}

	c := holders[0]
	reason := fmt.Sprintf("waiting for concurrency group %s: in use by %s of build %d", c.Name, c.Holder, c.build.ID)
	if c.build.Outcome() == AwaitingApproval {
		reason += ", which awaits approval"
	}
	return reason
}
