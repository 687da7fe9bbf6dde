package api

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// leadingJobName matches the name at the start of a build's message. A name can have a colon only in its matrix values,
// which are in parentheses.
var leadingJobName = lazyregexp.New(`^([^(:]+(?:\(.*?\)[^(:]*)?): `)

// failedJobName returns the name of the job that gave a build the result failed or errored. It is empty if the build
// could not be planned. For an ended build, the name comes from its message, so that lists need not decode archived
// jobs. A build that awaits approval has no message yet, so its jobs are read from s, unless s is nil.
func failedJobName(s *fsm.State, b *fsm.Build) string {
	if b.Jobs <= 1 {
		return ""
	}
	if !b.Status.Terminal() && isFailure(b.Verdict) && s != nil {
		for j := range s.Jobs(b.ID) {
			if j.Status == b.Verdict && !j.Allowed() {
				return j.Name
			}
		}
	}
	if !isFailure(b.Status) {
		return ""
	}
	if m := leadingJobName.FindStringSubmatch(b.Message); m != nil {
		return m[1]
	}
	return ""
}

func isFailure(s fsm.Status) bool { return s == fsm.Failed || s == fsm.Errored }
