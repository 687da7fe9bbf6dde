package web

import (
	"cmp"
	"fmt"
	"html/template"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

// statusEnded is the status of a step whose result is not known yet, although a later step has started.
const statusEnded fsm.Status = "ended"

// statusIcons holds the 16x16 SVG icon of each status.
var statusIcons = map[fsm.Status]template.HTML{
	fsm.Passed:   `<circle cx="8" cy="8" r="7" class="f"/><path d="M4.6 8.4l2.3 2.3 4.5-5" class="o"/>`,
	fsm.Failed:   `<path d="M5 1h6l4 4v6l-4 4H5l-4-4V5z" class="f"/><path d="M5.4 5.4l5.2 5.2m0-5.2l-5.2 5.2" class="o"/>`,
	fsm.Errored:  `<path d="M8 1l7.4 13.5H.6z" class="f"/><path d="M8 6v4m0 2v.6" class="o"/>`,
	fsm.Running:  `<circle cx="8" cy="8" r="6.2" class="s dim"/><path d="M8 1.8A6.2 6.2 0 0 1 14.2 8" class="s turn"/>`,
	fsm.Assigned: `<circle cx="8" cy="8" r="6.2" class="s"/><path d="M5 8h6M8.6 5.4L11.2 8l-2.6 2.6" class="s"/>`,
	fsm.Queued:   `<circle cx="8" cy="8" r="6.2" class="s"/><path d="M8 4.4V8l2.4 1.6" class="s"/>`,
	fsm.Blocked:  `<rect x="2" y="2" width="12" height="12" rx="2" class="s dash"/>`,
	fsm.Held:     `<rect x="2" y="2" width="12" height="12" rx="2" class="s"/><path d="M6.2 5.4v5.2m3.6-5.2v5.2" class="s"/>`,
	fsm.Canceled: `<circle cx="8" cy="8" r="6.2" class="s"/><path d="M3.8 12.2l8.4-8.4" class="s"/>`,
	fsm.Skipped:  `<path d="M3 4l5 4-5 4zM8.4 4l5 4-5 4z" class="f"/>`,
	statusEnded:  `<circle cx="8" cy="8" r="3" class="f"/>`,
}

// statusIcon returns the icon of a status, without its text.
func statusIcon(s fsm.Status) template.HTML {
	return `<svg class="mark" viewBox="0 0 16 16" width="16" height="16" aria-hidden="true">` + statusIcons[s] + `</svg>`
}

// timeTag renders a relative time, with the exact time as a tooltip.
func timeTag(t time.Time) template.HTML {
	if t.IsZero() {
		return ""
	}
	t = t.UTC()
	return template.HTML(fmt.Sprintf(`<time datetime="%s" title="%s">%s</time>`, //nolint:gosec // formatted times only
		t.Format(time.RFC3339), t.Format("2006-01-02 15:04:05 UTC"), ago(time.Since(t))))
}

// clockTag renders a time of day, with the full timestamp as a tooltip.
func clockTag(t time.Time) template.HTML {
	t = t.UTC()
	return template.HTML(fmt.Sprintf(`<time class="clock" datetime="%s" title="%s">%s</time>`, //nolint:gosec // formatted times only
		t.Format(time.RFC3339Nano), t.Format("2006-01-02 15:04:05.000 UTC"), t.Format("15:04:05 UTC")))
}

// ago formats an age, such as "5 min ago". Clock skew between nodes can make d slightly negative.
func ago(d time.Duration) string {
	switch {
	case d < -90*time.Minute:
		return fmt.Sprintf("in %d h", int((30*time.Minute-d)/time.Hour))
	case d < -45*time.Second:
		return fmt.Sprintf("in %d min", int((30*time.Second-d)/time.Minute))
	case d < 45*time.Second:
		return "just now"
	case d < 90*time.Minute:
		return fmt.Sprintf("%d min ago", int((d+30*time.Second)/time.Minute))
	case d < 36*time.Hour:
		return fmt.Sprintf("%d h ago", int((d+30*time.Minute)/time.Hour))
	default:
		return fmt.Sprintf("%d days ago", int((d+12*time.Hour)/(24*time.Hour)))
	}
}

// elapsed formats the time between from and to. It returns "" if either is unset.
func elapsed(from, to time.Time) string {
	if from.IsZero() || to.IsZero() {
		return ""
	}
	return formatDuration(max(0, to.Sub(from)))
}

// formatDuration formats d with at most two units.
func formatDuration(d time.Duration) string {
	switch {
	case d < 100*time.Millisecond:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < 10*time.Second:
		return fmt.Sprintf("%.1f s", d.Seconds())
	case d < time.Minute:
		return fmt.Sprintf("%.0f s", d.Seconds())
	case d < time.Hour:
		return fmt.Sprintf("%d min %d s", d/time.Minute, d%time.Minute/time.Second)
	default:
		return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
	}
}

// artifactURL returns the URL of the archive with all of a job's artifacts.
func artifactURL(job fsm.JobID) string {
	return (&url.URL{Path: prefix + "/jobs/" + job.String() + "/artifacts/archive"}).String()
}

// formatCores formats millicores as cores.
func formatCores(milli int64) string { return strconv.FormatFloat(float64(milli)/1000, 'f', -1, 64) }

// repoURL returns the URL path of a repository's page.
func repoURL(name string) string { return (&url.URL{Path: "/repos/" + name}).String() }

// refName returns the name of a branch or tag. It returns any other ref unchanged.
func refName(ref string) string {
	c := fsm.Commit{Ref: ref}
	return cmp.Or(c.Branch(), c.Tag(), ref)
}

// eventName returns the name of an event for people, such as "pull request".
func eventName(e fsm.Event) string { return strings.ReplaceAll(string(e), "_", " ") }

// link is a text with an optional URL.
type link struct{ URL, Text string }

// copyField is a read-only field with a copy button.
type copyField struct{ ID, Label, Value string }

// deliveryStatus returns the status label of an incoming webhook.
func deliveryStatus(s inbox.Status) statusLabel {
	statuses := map[inbox.Status]fsm.Status{
		inbox.Waiting: fsm.Queued, inbox.Accepted: fsm.Passed, inbox.Known: fsm.Passed, inbox.Ignored: fsm.Skipped,
		inbox.Refused: fsm.Failed, inbox.Failed: fsm.Errored,
	}
	return statusLabel{statuses[s], string(s)}
}
