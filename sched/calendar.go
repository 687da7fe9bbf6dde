package sched

import (
	"time"
	_ "time/tzdata" // schedules need their time zone on every host

	"github.com/robfig/cron/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// missedAfter is the age up to which each missed due time gets its own build. All older due times, for example from
// a period without a leader, share one build.
const missedAfter = time.Hour

// Calendar computes when schedules are due. Its fields are only caches, so a new Calendar returns the same results.
// It is not safe for concurrent use.
type Calendar struct {
	zones    map[string]*time.Location
	parsed   map[cronKey]cron.Schedule // nil if the expression is invalid
	next     map[*fsm.Schedule]time.Time
	building map[*fsm.Schedule]time.Time // becomes next at the end of the current call of Due
}

// cronKey holds the fields that determine a schedule's due times.
type cronKey struct{ cron, zone string }

// NewCalendar returns a Calendar with empty caches.
func NewCalendar() *Calendar {
	return &Calendar{zones: make(map[string]*time.Location), parsed: make(map[cronKey]cron.Schedule)}
}

// Due returns the schedules that are due at now, oldest time first within each schedule. next is the next due time,
// or zero if there is none.
func (c *Calendar) Due(s *fsm.State, now time.Time) (fire []fsm.FireSchedule, next time.Time) {
	if s.ScheduleCount() == 0 {
		c.next = nil
		return nil, time.Time{}
	}
	c.building = make(map[*fsm.Schedule]time.Time, s.ScheduleCount())
	for sc := range s.Schedules() {
		at := c.nextOf(sc)
		switch {
		case at.IsZero():
		case !at.After(now):
			for _, due := range c.missed(sc, at, now) {
				fire = append(fire, fsm.FireSchedule{Repo: sc.Repo, Branch: sc.Branch, Spec: sc.Spec, Due: due})
			}
		case next.IsZero() || at.Before(next):
			next = at
		}
	}
	c.next = c.building
	return fire, next
}

// nextOf returns the first due time after sc.Last. Values in a State are immutable, so the result is cached by
// pointer.
func (c *Calendar) nextOf(sc *fsm.Schedule) time.Time {
	at, ok := c.next[sc]
	if !ok {
		at = c.after(&sc.Spec, sc.Last)
	}
	c.building[sc] = at
	return at
}

// missed returns a schedule's due times from first up to now. Of those older than missedAfter, it returns only the
// newest.
func (c *Calendar) missed(sc *fsm.Schedule, first, now time.Time) []time.Time {
	var out []time.Time
	old := now.Add(-missedAfter)
	if first.Before(old) {
		first = c.newestBefore(&sc.Spec, first, old)
	}
	for at := first; !at.IsZero() && !at.After(now); at = c.after(&sc.Spec, at) {
		out = append(out, at)
	}
	return out
}

// maxSearchSpan keeps the doubling in newestBefore from overflowing a time.Duration.
const maxSearchSpan = 200 * 365 * 24 * time.Hour

// newestBefore returns the last due time in [first, end). It searches backwards over doubling spans, to avoid
// iterating over every minute of a long outage.
func (c *Calendar) newestBefore(spec *pipeline.Schedule, first, end time.Time) time.Time {
	for span := time.Hour; ; span *= 2 {
		at := first
		if from := end.Add(-span); span < maxSearchSpan && from.After(first) {
			at = c.after(spec, from)
		}
		if at.IsZero() || !at.Before(end) {
			continue // first is before end, so a longer span finds a time
		}
		for {
			later := c.after(spec, at)
			if later.IsZero() || !later.Before(end) {
				return at
			}
			at = later
		}
	}
}

// after returns the schedule's first due time after t, in UTC. It returns zero if there is none or if this version
// cannot parse the schedule.
func (c *Calendar) after(spec *pipeline.Schedule, t time.Time) time.Time {
	zone, ok := c.zones[spec.Timezone]
	if !ok {
		zone, _ = time.LoadLocation(spec.Timezone) // nil if the zone is unknown
		c.zones[spec.Timezone] = zone
	}
	key := cronKey{spec.Cron, spec.Timezone}
	times, ok := c.parsed[key]
	if !ok {
		times, _ = pipeline.ParseCron(spec.Cron) // nil if the expression is invalid
		c.parsed[key] = times
	}
	if zone == nil || times == nil {
		return time.Time{}
	}
	at := times.Next(t.In(zone))
	if at.IsZero() {
		return at
	}
	return at.UTC()
}
