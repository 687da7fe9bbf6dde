package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// These checks compare the state with the generated pipeline itself, not with the state's copy of it.

// checkGroups checks the limits of the concurrency groups.
func (c *check) checkGroups(index uint64, s *fsm.State) {
	holders := make(map[string][]string)
	newest := make(map[string]fsm.JobID) // the newest job with cancel_in_progress, by repository
	for b := range s.Builds(0) {
		if b.Status.Terminal() {
			continue
		}
		active := false
		for j := range s.Jobs(b.ID) {
			spec := c.planned(j.ID)
			if spec == nil || spec.Concurrency == nil {
				continue
			}
			group := spec.Concurrency.Group
			if spec.Concurrency.PerBuild {
				c.holdsSlot[b.ID] = c.holdsSlot[b.ID] || j.Status.Placed()
				waits := s.Version() >= stateversion.AwaitingApproval && (j.Status == fsm.Held || j.Status == fsm.Blocked)
				active = active || !j.Status.Terminal() && !waits
			} else if j.Status.Placed() {
				holders[group] = append(holders[group], j.ID.String())
			}
			c.checkReplaced(index, s.Version(), b, j, newest)
		}
		if c.holdsSlot[b.ID] = c.holdsSlot[b.ID] && active; c.holdsSlot[b.ID] {
			holders[groupTop] = append(holders[groupTop], fmt.Sprintf("build %d", b.ID))
		}
	}
	for group, limit := range groupLimit {
		if len(holders[group]) > limit {
			c.w.fail("index %d: group %s has %d slots, but the holders are %v", index, group, limit, holders[group])
		}
	}
}

// checkReplaced checks cancel_in_progress. It must be called for jobs from the newest build to the oldest.
func (c *check) checkReplaced(index uint64, version uint, b *fsm.Build, j *fsm.Job, newest map[string]fsm.JobID) {
	if j.Status.Terminal() || j.CanceledBy != "" {
		return
	}
	spec := c.planned(j.ID)
	key := spec.Concurrency.Group + " of " + j.Repo
	mayRun, mayReplace := true, true
	if version >= stateversion.Replacement {
		key += " by " + string(b.Commit.Event)
		mayRun, mayReplace = spec.Concurrency.PerBuild || j.Status != fsm.Blocked, b.RetryOf == 0
	}
	newer, ok := newest[key]
	if ok && newer.Build > j.ID.Build {
		c.w.fail("index %d: job %s was not canceled by the newer job %s in group %s", index, j.ID, newer, key)
	}
	if !ok && mayRun && mayReplace && spec.Concurrency.CancelInProgress && (!spec.When.Manual || j.ApprovedBy != "") {
		newest[key] = j.ID
	}
}

// checkApprovalAndSkip is called for each job that changes. A manual job must not run without approval, and a
// skipped job must not run at all.
func (c *check) checkApprovalAndSkip(index uint64, old, j *fsm.Job) {
	spec := c.planned(j.ID)
	switch {
	case spec == nil:
		return
	case spec.When.Manual && len(j.Attempts) > 0 && !c.approved[j.ID]:
		c.w.fail("index %d: job %s was placed without approval", index, j.ID)
	case spec.Skip != "" && j.Status != fsm.Skipped:
		c.w.fail("index %d: job %s should be skipped, but is %s", index, j.ID, j.Status)
	}
	prev := fsm.Status("")
	if old != nil {
		prev = old.Status
	}
	switch {
	case j.Status == fsm.Held && prev != fsm.Held:
		c.w.result.Held++
	case j.Status == fsm.Skipped && prev != fsm.Skipped:
		c.w.result.Skipped++
	case j.Cause == fsm.CauseReplaced && !prev.Terminal():
		c.w.result.Replaced++
	}
}

// attemptExpired is called for each accepted ExpireAttempt.
func (c *check) attemptExpired(before *fsm.State, e *fsm.ExpireAttempt) {
	j, ok := before.Job(e.Ref.Job)
	if !ok {
		return
	}
	a, _ := j.Current()
	if j.Ref(a) != e.Ref || a.Status.Terminal() {
		return
	}
	c.expired[e.Ref] = true
	c.w.result.TimedOut++
	spec := c.planned(e.Ref.Job)
	if ran := c.w.now - c.startedAt[e.Ref]; ran < spec.Timeout+59*time.Second {
		c.w.fail("attempt %s was expired after %s, but its timeout is %s", e.Ref, ran, spec.Timeout)
	}
}

// scheduleFired is called for each FireSchedule, with its proposal time and its result.
func (c *check) scheduleFired(index uint64, at time.Time, f *fsm.FireSchedule, r fsm.Result) {
	if r.Err != nil || r.Build == 0 || r.Known {
		return
	}
	due := f.Due.Truncate(time.Minute)
	if !slices.Contains(dueTimes(), due) {
		c.w.fail("index %d: a schedule of %s fired for %s, which is not a due time", index, f.Repo, f.Due)
	}
	run := firing{f.Repo, due}
	if prev, ok := c.fired[run]; ok {
		c.w.fail("index %d: the schedule of %s at %s has started builds %d and %d", index, f.Repo, due, prev, r.Build)
	}
	c.fired[run] = r.Build
	if f.Due.Before(at.Add(-time.Hour)) && due.After(c.skipped[f.Repo]) { // a clock was far ahead: see sched.Calendar
		c.skipped[f.Repo] = due
	}
	c.w.result.Fired++
}

// firing identifies a run of a repository's schedule. Each repository has at most one schedule.
type firing struct {
	repo string
	due  time.Time
}

func dueTimes() []time.Time {
	var out []time.Time
	for _, h := range dueHours {
		out = append(out, time.Date(2026, 1, 1, h, 1, 0, 0, time.UTC))
	}
	return out
}

// trackSchedules records when each repository got its schedule.
func (c *check) trackSchedules(s *fsm.State, commands []fsm.Command) {
	now := s.Now()
	if s.Version() >= stateversion.Notifications && len(commands) > 0 {
		now = commands[len(commands)-1].At
	}
	present := make(map[string]bool)
	for sc := range s.Schedules() {
		present[sc.Repo] = true
		if _, ok := c.scheduledSince[sc.Repo]; !ok {
			c.scheduledSince[sc.Repo] = now
		}
	}
	for repo := range c.scheduledSince {
		if !present[repo] {
			delete(c.scheduledSince, repo)
		}
	}
}

// checkHeads tracks each repository's newest push and checks the state's heads against it. version is the state
// version before the commands.
func (c *check) checkHeads(index uint64, version uint, s *fsm.State, commands []fsm.Command, results []fsm.Result) {
	for i := range commands {
		if r := commands[i].RaiseVersion; r != nil {
			version = max(version, r.Version)
		}
		if a := commands[i].AddBuild; a != nil && a.Commit.Repo != remoteRepo &&
			a.Commit.Event == fsm.EventPush && !results[i].Known && a.RetryOf == 0 && version >= stateversion.Heads {
			c.heads[a.Commit.Repo] = a.Commit.SHA
		}
	}
	for repo, sha := range c.heads {
		head := ""
		for h := range s.Heads(repo) {
			head = h.SHA
		}
		if head != sha {
			c.w.fail("index %d: the head of %s is %q in the state, but the newest push was %s", index, repo, head, sha)
		}
	}
}

// missedScheduleRun describes a due run that was not started, or returns "".
func (c *check) missedScheduleRun() string {
	for sc := range c.newest.Schedules() {
		for _, due := range dueTimes() {
			if !due.After(c.setBackFrom) { // a clock had passed it, and the state cannot know which clock was wrong
				continue
			}

			_, ok := c.fired[firing{sc.Repo, due}]
			if since := c.scheduledSince[sc.Repo]; !ok && due.After(since) && !due.Before(c.skipped[sc.Repo]) &&
				!due.After(c.newest.Now()) {
				return fmt.Sprintf("the schedule of %s at %s has started no build", sc.Repo, due)
			}
		}
	}
	return ""
}

// checkBuildStatus checks a build's status against the statuses of its jobs.
func (c *check) checkBuildStatus(b *fsm.Build) {
	if b.Status != fsm.Failed && b.Status != fsm.Errored {
		return
	}
	for j := range c.newest.Jobs(b.ID) {
		if spec := c.planned(j.ID); j.Status == b.Status && (spec == nil || !spec.AllowFailure) {
			return
		}
	}
	c.w.fail("build %d is %s, but all its %s jobs have allow_failure", b.ID, b.Status, b.Status)
}
