package notice

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/job/statustext"
)

// maxStatusName is the forges' limit for the name of a status, in characters.
const maxStatusName = 255

// jobStatus turns the commit status of a build into that of one of its jobs. A skipped job is a success, because
// GitHub has no other state that satisfies a required check, and older versions of GitLab reject "skipped".
func jobStatus(s forge.Status, j *fsm.JobStatus) forge.Status {
	s.Name = statusName(fullJobName(s.Name, j))
	s.State = j.Status
	if j.Status == fsm.Skipped || j.Allowed {
		s.State = fsm.Passed
	}
	s.Description = singleLine(strings.Map(acceptedRune, describeJob(j)), maxDescription)
	s.URL += "#job-" + j.Job.String()
	return s
}

// fullJobName returns the name of a job's status before statusName applies. ofBuild is that of its build's status.
func fullJobName(ofBuild string, j *fsm.JobStatus) string {
	if j.Workflow != "" {
		return j.Name
	}
	return ofBuild + "/" + j.Name
}

// statusName returns name if every forge accepts it. Otherwise it returns a shorter name with a hash that keeps it
// distinct.
func statusName(name string) string {
	if singleLine(strings.Map(acceptedRune, name), maxStatusName) == name {
		return name
	}
	sum := sha256.Sum256([]byte(name))
	suffix := fmt.Sprintf(" %x", sum[:4])
	return singleLine(strings.Map(acceptedRune, name), maxStatusName-len(suffix)) + suffix
}

func describeJob(j *fsm.JobStatus) string {
	var text string
	reason := statustext.Reason(j.Message)
	switch {
	case !j.Status.Terminal():
		text = "waiting or running"
	case j.Status == fsm.Passed && j.Pipeline:
		text = "the pipeline passed"
	case j.Status == fsm.Passed && j.Matrix > 0 && j.Workflow != "":
		text = fmt.Sprintf("%d jobs passed", j.Matrix)
	case j.Status == fsm.Passed && j.Matrix > 0:
		text = fmt.Sprintf("the matrix of %d passed", j.Matrix)
	case j.Status == fsm.Passed:
		text = "passed in " + j.Duration.Round(time.Second).String()
	case j.Failed > 0:
		text = fmt.Sprintf("%d of %d did not pass; %s", j.Failed, j.Matrix, reason)
	case j.Allowed:
		text = fmt.Sprintf("%s, which is allowed: %s", j.Status, reason)
	case j.Status == fsm.Canceled && strings.HasPrefix(reason, "canceled "):
		text = reason
	default:
		text = fmt.Sprintf("%s: %s", j.Status, reason)
	}
	if j.Workflow != "" { // on GitHub, the name lacks the workflow
		return fmt.Sprintf("build %d, %s: %s", j.Job.Build, j.Workflow, strings.TrimSuffix(text, ": "))
	}
	return fmt.Sprintf("build %d: %s", j.Job.Build, strings.TrimSuffix(text, ": "))
}
