package fsm

// A refused deployment does not count for its build, because a newer build has done its work. This file finds the cases
// in which that build may have done other work, and makes them errors.

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/refname"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// promotionOutcome returns the outcome of a job that its dependencies keep from running. That is o, unless j deploys to
// the next environment after a refused job. If another ref is ahead in the earlier environment, as a development branch
// is in staging, no newer build deploys in j's place.
func (tx *txn) promotionOutcome(j *Job, o Outcome) Outcome {
	ref := tx.buildOf(j).Commit.Ref
	if tx.version < stateversion.SafeDefaults || o.Cause != CauseNeeds || j.Environment() == "" || j.SkipsAllSteps() {
		return o
	}
	if _, isOlder := tx.findConflict(j); isOlder || isPreviewRef(ref) || j.RunCanceled != nil || anyFailed(tx.jobs.Get, j) {
		return o
	}

	isOwn := func(d *Deployment) bool { return refname.Series(d.Ref) == refname.Series(ref) }
	refused := findDependency(tx.jobs.Get, j, func(need *Job) bool {
		if !need.wasRefused() || need.Environment() == j.Environment() {
			return false
		}

		c, ok := tx.findConflict(need)
		return ok && !slices.ContainsFunc(tx.newerDeployments(c.env, need), isOwn)
	})
	if refused == nil {
		return o
	}

	message := fmt.Sprintf("it needs %s, and another ref has a newer commit in %s; to deploy this commit to both, "+
		"run `narwhal retry %s --rollback`", refused.Name, refused.Environment(), refused.ID)
	return Outcome{Status: Errored, Cause: CauseDenied, Message: notDeployed + message}
}

// wasRefused reports whether newer work has replaced a deployment before it ran.
func (j *Job) wasRefused() bool {
	return j.Cause == CauseRejected && strings.HasPrefix(j.Message, notDeployed)
}

// mayBeOtherPackage reports whether two refs are tags that differ before their versions, such as api@1.2 and web@1.3.
func mayBeOtherPackage(ref, other string) bool {
	name := func(tag string) string {
		if i := strings.LastIndexAny(tag, "@/"); i >= 0 {
			return tag[:i]
		}
		return tag[:strings.IndexAny(tag+"0", "0123456789")]
	}

	own, theirs := cutRef(ref, "refs/tags/"), cutRef(other, "refs/tags/")
	return own != "" && theirs != "" && name(own) != name(theirs)
}

// isLowerVersion reports whether a tag is a pre-release of another, or has lower numbers.
func isLowerVersion(tag, other string) bool {
	if strings.HasPrefix(tag, other+"-") || strings.HasPrefix(other, tag+"-") {
		return len(tag) > len(other)
	}

	numbers := func(tag string) (list []uint64) {
		for digits := range strings.FieldsFuncSeq(tag, func(r rune) bool { return r < '0' || r > '9' }) {
			n, _ := strconv.ParseUint(digits, 10, 64) // the maximum if it is too long
			list = append(list, n)
		}
		return list
	}
	return slices.Compare(numbers(tag), numbers(other)) < 0
}
