package notice

import (
	"iter"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// lane identifies notifications that must be delivered in order. commit is set if a commit can have several lanes.
type lane struct{ target, subject, commit string }

func laneOf(target *fsm.NotificationTarget, n *fsm.Notification) lane {
	if target.Format != "" { // a channel accepts about one message a second, and people read them in order
		return lane{target: target.Name}
	}
	if target.Kind == fsm.KindWebhook {
		return lane{target: target.Name, subject: n.Build.Key}
	}
	if n.Comment {
		return lane{target: target.Name, subject: n.StatusSlot()}
	}
	// GitLab combines the statuses of a commit into one pipeline. If a skipped job's success arrived before the
	// build's pending status, the pipeline would pass, and auto-merge would merge the commit. The check runs of a
	// GitHub App share the record of their commit.
	c := &n.Build.Commit
	if target.Kind == fsm.KindGitLab || isApp(target) {
		return lane{target: target.Name, subject: c.SHA}
	}
	if n.Job != nil && n.Job.Workflow != "" { // the builds of several events can share this status
		return lane{target.Name, "/" + strings.ToLower(n.Job.Name), c.SHA}
	}
	subject := string(c.StatusEvent()) // without the repository, whose name can change during a request
	if n.Job != nil {
		subject += "/" + n.Job.Name
	}
	return lane{target.Name, subject, c.SHA}
}

// Due returns the notifications to post now, if their target's window has room. busy holds the lanes with a request in
// flight. next is the time until another notification becomes due if the state does not change.
//
// The first attempt of a notification is made immediately, even if the target has just failed. If that attempt
// succeeds, the target's other pending notifications become due. Job statuses are too many for that: they wait like
// retries. After a rate limit, the pending status of a job stays in the queue until the job's result replaces it.
func Due(s *fsm.State, busy map[lane]bool, now time.Time) (due []*fsm.Notification, next time.Duration) {
	return dueWithout(s, busy, nil, func(*fsm.Notification) bool { return false }, now)
}

// dueWithout is Due without the job statuses of the quotas in paced. isRequired is that of byPriority.
func dueWithout(
	s *fsm.State, busy map[lane]bool, paced map[string]bool, isRequired func(*fsm.Notification) bool, now time.Time,
) (due []*fsm.Notification, next time.Duration) {
	next = time.Hour
	for target := range s.NotificationTargets() {
		if target.Waiting == 0 {
			continue
		}

		limits := limitsOf(target, paced, now)
		next = min(next, limits.nextChange())

		if backingOff := limits.shared.all > 0; !backingOff || !target.Spared {
			queue := byPriority(s, target, limits.allow, isRequired)
			due = append(due, dueForTarget(target, queue, busy, backingOff)...)
		}
	}
	return due, next
}

// dueForTarget returns the notifications that are due for one target.
func dueForTarget(
	target *fsm.NotificationTarget, queue iter.Seq[*fsm.Notification], busy map[lane]bool, backingOff bool,
) (due []*fsm.Notification) {
	free, perCommit := maxInFlight(target), make(map[string]int)
	for b := range busy {
		if b.target == target.Name {
			free--
			perCommit[b.commit]++
		}
	}
	var retry *fsm.Notification // after a failure, retry only one notification
	visited := make(map[lane]bool)
	for n := range queue {
		if len(due) >= free {
			return due
		}
		key := laneOf(target, n)
		switch {
		case n.Refused:
			continue
		case busy[key] || visited[key]:
		case key.commit != "" && perCommit[key.commit] >= maxPerCommit:
		case n.Tries == 0 && n.Job == nil || target.Fails == 0:
			due = append(due, n)
			perCommit[key.commit]++
		case !backingOff && (retry == nil || n.Tries < retry.Tries):
			retry = n
		}
		visited[key] = true
	}
	if retry != nil && len(due) < free {
		due = append(due, retry)
	}
	return due
}
