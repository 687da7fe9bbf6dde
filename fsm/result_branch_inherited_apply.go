package fsm

// A new branch starts with the changes for which the default branch has not passed. It keeps them only until that branch has.

import (
	"cmp"

	"github.com/codepr/narwhal/pipeline"
)

// defaultBranchOf is branchOf for the default branch of c's repository.
func (tx *txn) defaultBranchOf(c Commit) *branchRecord {
	c.Ref = tx.defaultRef(c.Repo)
	return tx.branchOf(&c)
}

func (j *branchJob) isKnownToNewBranches() bool { return j.OnPush || j.Workflow != "" }

// inherited makes r, a copy, the record from which a new branch starts. What was postponed starts no other jobs there.
func (r *branchRecord) inherited() *branchRecord {
	for _, j := range r.Jobs {
		switch {
		case !j.Changes.Postponed:
		case j.Workflow != "":
			r.modify(j.Name).Changes = pipeline.Changes{}
		default:
			r.modify(j.Name).Changes.Postponed = false
		}
	}
	return r
}

// recordInherited updates InheritedSince for a job of a plan. isFirst is true for the first plan of the branch.
func (u branchUpdate) recordInherited(entry *branchJob, spec *pipeline.Job, isFirst bool) {
	if !spec.Changes.Carried {
		entry.InheritedSince = 0
		return
	}

	if isFirst && spec.Inherited {
		if base := u.tx.defaultBranchOf(u.build.Commit).job(entry.Name); base != nil && base.isKnownToNewBranches() {
			entry.InheritedSince = cmp.Or(base.Since, u.at.Build)
		}
	}
}

// withoutPassedOn removes from r, a copy, the inherited changes for which base has passed. They remain if base has needed a
// repair, which the branch may lack.
func (r *branchRecord) withoutPassedOn(base *branchRecord) *branchRecord {
	for _, j := range r.Jobs {
		if j.InheritedSince <= base.Repaired.Build {
			continue
		}

		other := base.job(j.Name)
		if other != nil && other.isKnownToNewBranches() && other.Rerun == nil && (other.Since == 0 || other.Since > j.Since) {
			r.modify(j.Name).setChanges(pipeline.Changes{}, 0, 0)
		}
	}
	return r
}
