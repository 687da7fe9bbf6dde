package fsm

import "github.com/codepr/narwhal/internal/lib/stateversion"

// DoctorRepo is the repository of the test builds of `narwhal doctor --build`.
const DoctorRepo = "narwhal/doctor"

// isDoctorBuild reports whether b is such a test build, for which no webhook is notified and no event is published. A
// commit from a remote never is, even if its repository has that name.
func (tx *txn) isDoctorBuild(b *Build) bool {
	return tx.version >= stateversion.Outcomes && b.Commit.Repo == DoctorRepo && b.Commit.Bundle != ""
}
