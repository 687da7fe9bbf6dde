package sched

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// releaseHistory is a build whose job bump pulls, commits and pushes, and whose deployment then checks out the branch.
type releaseHistory struct {
	*artifactRun
	build  fsm.BuildID // the last retry
	branch []string    // oldest first

	release           string // the last commit that bump has pushed outside a rollback, or else the build's
	hasRollbackCommit bool   // bump has pushed in a rollback
	knowsOmission     bool   // the deployment has been refused, or has passed before
}

const bumpSeq, lintSeq, publishSeq = 1, 2, 3

func (h *releaseHistory) commit(author string) string {
	h.branch = append(h.branch, fmt.Sprint(author, "-", len(h.branch)))
	return h.branch[len(h.branch)-1]
}

func (h *releaseHistory) job(seq uint32) *fsm.Job {
	j, _ := h.s.Job(fsm.JobID{Build: h.build, Seq: seq})
	return j
}

func (h *releaseHistory) runBump(t *rapid.T) {
	o := fsm.Outcome{Status: rapid.SampledFrom([]fsm.Status{fsm.Passed, fsm.Passed, fsm.Failed}).Draw(t, "bump")}
	switch {
	case !rapid.Bool().Draw(t, "commits"):
	case h.s.RollbackOf(h.job(bumpSeq)) != nil:
		o.Commits = []string{h.commit("rollback")}
		h.hasRollbackCommit = true
	default:
		h.release = h.commit("bump")
		o.Commits = []string{h.release}
	}
	h.run(h.build, bumpSeq, o)
}

// checkOut returns what the node and the step make of a rule: the commit, or "" for a refusal.
func (h *releaseHistory) checkOut(rule jobspec.RefRule) string {
	if rule.Fixed {
		for _, sha := range slices.Backward(h.branch) {
			if sha == rule.Earlier || slices.Contains(rule.Commits, sha) {
				return sha
			}
		}
		return h.branch[0]
	}

	head := h.branch[len(h.branch)-1]
	if rule.Guarded && head != h.branch[0] && !slices.Contains(rule.Commits, head) {
		return ""
	}
	return head
}

func (h *releaseHistory) runPublish(t *rapid.T) {
	o := fsm.Outcome{Status: fsm.Failed}
	if rapid.IntRange(0, 4).Draw(t, "first step") == 0 {
		h.run(h.build, publishSeq, o)
		return
	}

	b, _ := h.s.Build(h.build)
	rule := h.s.OwnRefRule(b, h.job(publishSeq))
	sha := h.checkOut(rule)
	switch {
	case sha == "" && h.s.RollbackOf(h.job(publishSeq)) != nil && (h.knowsOmission || !h.hasRollbackCommit):
		t.Fatalf("the rollback has no way out on %q, with the rule %+v", h.branch, rule)
	case sha == "" && rule.AfterRollbackCommit:
		o.CheckedOut = jobspec.Refused
		h.knowsOmission = true
	case sha == "":
	case sha != h.release:
		t.Fatalf("the job deploys %s of %q, want %s; the rule is %+v", sha, h.branch, h.release, rule)
	case h.hasRollbackCommit && !h.knowsOmission && rule.Fixed:
		t.Fatalf("the job omits its rollback's commit of %q without a refusal; the rule is %+v", h.branch, rule)
	default:
		o.Status = rapid.SampledFrom([]fsm.Status{fsm.Passed, fsm.Failed}).Draw(t, "publish")
		h.knowsOmission = h.knowsOmission || o.Status == fsm.Passed
	}

	o.CheckedOut = cmp.Or(o.CheckedOut, sha)
	h.run(h.build, publishSeq, o)
}

// A deployment gets the last version that its build has pushed, or it is refused. It never gets another user's push, or
// one that a rollback has made on top of that.
func TestRetriesAndRollbacksDeployTheBuildsRelease(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		h := &releaseHistory{artifactRun: newArtifactRun(t), branch: []string{"b"}, release: "b"}
		h.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: "production", By: "admin"}})
		h.build = h.push("", "b", "release.yml", func(jobs []pipeline.Job) { jobs[2].Environment = "production" })
		if rapid.Bool().Draw(rt, "the build ends") {
			h.run(h.build, lintSeq, fsm.Outcome{Status: fsm.Passed})
		}

		for range rapid.IntRange(1, 6).Draw(rt, "runs") {
			if h.job(bumpSeq).Status == fsm.Queued {
				h.runBump(rt)
			}
			if rapid.Bool().Draw(rt, "another push") {
				h.commit("colleague")
			}

			seqs := []uint32{bumpSeq}
			if h.job(bumpSeq).Status == fsm.Passed {
				h.runPublish(rt)
				seqs = append(seqs, publishSeq)
			}

			h.retry(h.build, rapid.SampledFrom(seqs).Draw(rt, "retried"), rapid.Bool().Draw(rt, "rollback"))
			if _, isNew := h.s.Build(h.build + 1); isNew {
				h.build++
			}
		}
	})
}
