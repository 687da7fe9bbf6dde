package api

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// BuildFilter selects builds, in the API and in the web UI. Empty fields match every build.
type BuildFilter struct {
	Repo   string     `query:"repo"`
	Branch string     `query:"branch"`
	Status fsm.Status `query:"status" enum:"queued,running,passed,failed,errored,canceled"`
	Event  fsm.Event  `query:"event" enum:"push,tag,pull_request,manual,schedule" doc:"Event that triggered the build"`
	Author string     `query:"author" doc:"Case-insensitive substring of the author name"`
	Text   string     `query:"q" doc:"Case-insensitive substring of the commit message or author, or a prefix of the SHA"`
}

// The valid values of BuildFilter.Status and BuildFilter.Event.
var (
	BuildStatuses = []fsm.Status{fsm.Queued, fsm.Running, fsm.Passed, fsm.Failed, fsm.Errored, fsm.Canceled}
	BuildEvents   = []fsm.Event{fsm.EventPush, fsm.EventTag, fsm.EventPullRequest, fsm.EventManual, fsm.EventSchedule}
)

// Matches reports whether b passes the filter.
func (f BuildFilter) Matches(b *fsm.Build) bool {
	c := &b.Commit
	switch {
	case f.Repo != "" && c.Repo != f.Repo, f.Branch != "" && c.Branch() != f.Branch, f.Status != "" &&
		b.Status != f.Status, f.Event != "" && c.Event != f.Event:
		return false
	}
	return containsFold(c.Author, f.Author) &&
		(containsFold(c.Message, f.Text) || containsFold(c.Author, f.Text) ||
			strings.HasPrefix(c.SHA, strings.ToLower(f.Text)))
}

func containsFold(text, part string) bool {
	return strings.Contains(strings.ToLower(text), strings.ToLower(part))
}
