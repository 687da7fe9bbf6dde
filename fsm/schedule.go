package fsm

import (
	"fmt"
	"iter"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// Schedule is one entry under "schedule" in the pipeline file of a branch's newest commit.
type Schedule struct {
	Repo   string            `json:"repo"`
	Branch string            `json:"branch"`
	Spec   pipeline.Schedule `json:"spec"`
	Build  BuildID           `json:"build"`  // the newest build that defined it
	Commit Commit            `json:"commit"` // the commit of Build; the branch may have moved since
	// Last is the latest due time that was handled. Times up to Last never start another build.
	Last time.Time `json:"last"`
}

// ID identifies the schedule in the API. It changes if the schedule's entry in the pipeline file changes.
func (s *Schedule) ID() string { return digest(string(scheduleKey(s.Repo, s.Branch, &s.Spec)))[:12] }

// BuildCommit returns the commit with which the schedule's builds are created. They then follow the head of the branch.
func (s *Schedule) BuildCommit() Commit {
	c := s.Commit
	c.Event, c.Before, c.ReceivedAt = EventSchedule, "", time.Time{}
	c.Previous, c.Delivery, c.Unverified = "", "", false // the ref was verified for s.Build
	c.Pipeline, c.WhenEvent, c.Base = s.Spec.Pipeline, "", ""
	c.Workflow, c.Cron = s.Spec.Workflow, ""
	if c.Workflow != "" {
		c.Cron = s.Spec.Cron
	}
	return c
}

// Schedules yields all schedules, ordered by repository and branch.
func (s *State) Schedules() iter.Seq[*Schedule] { return values(s.schedules) }

// ScheduleCount returns the number of schedules.
func (s *State) ScheduleCount() int { return s.schedules.Len() }

// Superseded reports whether a branch was pushed to again after the latest push of sha, which makes reports about
// sha outdated. It returns false if no push of sha is known. Builds of late pushes and of commits that are not on
// the branch are ignored.
func (s *State) Superseded(repo, branch, sha string) bool {
	pushedAgain := false
	for b := range s.Builds(0) {
		if b.Commit.Repo != repo || b.Commit.Branch() != branch || b.Commit.Event != EventPush {
			continue
		}
		if b.Commit.SHA == sha {
			return pushedAgain
		}
		pushedAgain = pushedAgain || b.RefState == RefCurrent || b.RefState == RefUnchecked
	}
	return false
}

// scheduleKey returns a key that includes every field of a schedule's spec. The spec comes last, because its
// encoding can contain NUL bytes.
func scheduleKey(repo, branch string, spec *pipeline.Schedule) []byte {
	plain := *spec
	plain.OnDefault = false // a schedule keeps its key when the default branch becomes known
	return nameKey(repo, branch, string(must(encMode.Marshal(&plain))))
}

// Key returns the idempotency key of the build for this schedule and due time.
func (c *FireSchedule) Key() string {
	return fmt.Sprintf("schedule-%s", digest(string(scheduleKey(c.Repo, c.Branch, &c.Spec)), c.Due.UTC().Format(time.RFC3339)))
}
