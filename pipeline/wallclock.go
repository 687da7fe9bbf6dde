package pipeline

import (
	"time"

	"github.com/robfig/cron/v3"
)

// wallClock handles daylight saving time as traditional cron does. A schedule with fixed hours runs once for each
// matching wall-clock time: a skipped time runs at the first instant after the gap, and a repeated time runs only at
// its first occurrence. A schedule that runs every hour follows elapsed time, as SpecSchedule.Next does.
type wallClock struct {
	times     *cron.SpecSchedule
	fixedHour bool
}

// everyHour is the hour bit set of a schedule that matches all 24 hours.
const everyHour = 1<<24 - 1

func newWallClock(s cron.Schedule) cron.Schedule {
	times, ok := s.(*cron.SpecSchedule)
	if !ok {
		return s
	}
	return wallClock{times: times, fixedHour: times.Hour&everyHour != everyHour}
}

// Next returns the first scheduled time after t, in t's zone, or the zero time if there is none.
func (w wallClock) Next(t time.Time) time.Time {
	if !w.fixedHour {
		return w.times.Next(t)
	}
	// Iterate over wall-clock times in UTC, where each scheduled time occurs exactly once.
	zone := t.Location()
	for wall := searchStart(t); ; {
		wall = w.times.Next(wall)
		if wall.IsZero() {
			return wall
		}
		if at := firstInstant(wall, zone); at.After(t) {
			return at
		}
	}
}

// searchStart returns the wall-clock time at which Next starts its search. It is one day before t, because a clock
// change shifts a time by less than a day.
func searchStart(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset)*time.Second - 24*time.Hour)
}

// firstInstant returns the first instant at which the clocks in zone show wall. If a clock change skips wall, it
// returns the end of the gap.
func firstInstant(wall time.Time, zone *time.Location) time.Time {
	at := time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), 0, zone)
	start, end := at.ZoneBounds()
	switch shown := wallTime(at); {
	case shown.Equal(wall) && !start.IsZero():
		// The same wall-clock time may also have occurred before the last clock change.
		_, now := at.Zone()
		_, past := start.Add(-time.Second).Zone()
		if first := at.Add(time.Duration(now-past) * time.Second); first.Before(start) {
			return first
		}
	case shown.Before(wall): // in a gap; time.Date chose an instant before it
		return end
	case shown.After(wall): // in a gap; time.Date chose an instant after it
		return start
	}
	return at
}

// wallTime returns the wall-clock time of t as a UTC time.
func wallTime(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}
