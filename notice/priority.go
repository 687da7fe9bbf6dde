package notice

import (
	"iter"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// byPriority yields the allowed notifications of a target. A webhook gets them in the order of their age.
//
// A forge gets failures first. Then follow the statuses of builds, the results of jobs, and the pending statuses of
// jobs. If the forge is slow, a job's result replaces its unsent pending status. In each group of jobs, those for which
// isRequired is true come first.
func byPriority(
	s *fsm.State, target *fsm.NotificationTarget, allow, isRequired func(*fsm.Notification) bool,
) iter.Seq[*fsm.Notification] {
	if target.Kind == fsm.KindWebhook {
		return s.Notifications(target.Name)
	}

	var builds, results, pending []*fsm.Notification
	for n := range s.Notifications(target.Name) {
		switch {
		case n.Refused:
		case n.Job == nil:
			builds = append(builds, n)
		case n.Job.Status.Terminal():
			results = append(results, n)
		default:
			pending = append(pending, n)
		}
	}

	failedBuilds, builds := split(builds, isFailure)
	failedJobs, results := split(results, isFailure)
	requiredFailures, failedJobs := split(failedJobs, isRequired)
	requiredResults, results := split(results, isRequired)
	requiredPending, pending := split(pending, isRequired)

	groups := [][]*fsm.Notification{
		failedBuilds, requiredFailures, failedJobs, builds, requiredResults, results, requiredPending, pending,
	}
	return func(yield func(*fsm.Notification) bool) {
		for _, group := range groups {
			for _, n := range group {
				if allow(n) && !yield(n) {
					return
				}
			}
		}
	}
}

// statusKey is equal for notifications that may set the same status. The state has only the newest one for each address
// of a repository, but two addresses can lead to one repository.
type statusKey struct{ sha, name string }

func statusKeyOf(n *fsm.Notification) statusKey {
	c := &n.Build.Commit
	if n.Job != nil {
		return statusKey{c.SHA, strings.ToLower(n.Job.Name)}
	}
	return statusKey{c.SHA, string(c.StatusEvent())}
}

// split separates the urgent notifications in a queue from the rest, and keeps the order of each. An urgent one stays
// behind an older notification with its statusKey, which would otherwise replace it at the forge.
func split(queue []*fsm.Notification, isUrgent func(*fsm.Notification) bool) (urgent, rest []*fsm.Notification) {
	if !slices.ContainsFunc(queue, isUrgent) {
		return nil, queue
	}

	inRest := make(map[statusKey]bool)
	for _, n := range queue {
		key := statusKeyOf(n)
		if isUrgent(n) && !inRest[key] {
			urgent = append(urgent, n)
			continue
		}

		rest = append(rest, n)
		if !n.Comment {
			inRest[key] = true
		}
	}
	return urgent, rest
}

func isFailure(n *fsm.Notification) bool {
	if j := n.Job; j != nil {
		return !j.Allowed && (j.Status == fsm.Failed || j.Status == fsm.Errored)
	}

	result := n.Build.Result()
	return !n.Comment && (result == fsm.Failed || result == fsm.Errored)
}
