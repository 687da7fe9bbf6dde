package api

import (
	"regexp"

	"github.com/codepr/narwhal/fsm"
)

// leadingJobName matches the name at the start of a build's message. A name can have a colon only in its matrix values,
// which are in parentheses.
var leadingJobName = regexp.MustCompile(`^([^(:]+(?:\(.*?\)[^(:]*)?): `)

// failedJobName returns the name of the job that gave a failed or errored build its status. It is empty if the build
// could not be planned. The name comes from the build's message, so that lists need not decode archived jobs.
func failedJobName(b *fsm.Build) string {
	if b.Status != fsm.Failed && b.Status != fsm.Errored || b.Jobs <= 1 {
		return ""
	}
	if m := leadingJobName.FindStringSubmatch(b.Message); m != nil {
		return m[1]
	}
	return ""
}
