package pipeline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // for nodes that have no time zone database

	"github.com/robfig/cron/v3"
	"go.yaml.in/yaml/v3"
)

// readSchedules reads the "schedule" list.
func (r *reader) readSchedules(n *yaml.Node, inputs []Input, defaultBranch string) []Schedule {
	items, _ := r.items(n, "schedule")
	if len(items) > maxSchedules {
		r.errorf(items[maxSchedules], "schedule: too many entries; the limit is %d", maxSchedules)
		return nil
	}
	var all []Schedule
	for _, item := range items {
		all = append(all, r.schedule(item, inputs, defaultBranch))
	}
	return all
}

func (r *reader) schedule(n *yaml.Node, inputs []Input, defaultBranch string) Schedule {
	s := Schedule{Timezone: "UTC", Branch: cmp.Or(defaultBranch, "main"), OnDefault: defaultBranch != ""}
	all, ok := r.fields(n, "schedule", scheduleSection)
	if !ok {
		return s
	}
	r.requireKeys(n, "schedule", all, scheduleSection)
	for _, e := range all {
		switch e.key {
		case "cron":
			if text, ok := r.line(e.value, "schedule.cron", maxNameLen); ok {
				s.Cron = text
				if _, err := ParseCron(text); err != nil {
					r.errorf(e.value, "schedule.cron: %s: %v", quote(text), err)
				}
			}
		case "timezone":
			if text, ok := r.line(e.value, "schedule.timezone", maxNameLen); ok {
				s.Timezone = text
				if _, err := time.LoadLocation(text); err != nil || text == "Local" {
					r.errorf(e.value,
						"schedule.timezone: unknown time zone %s; use an IANA name such as UTC or Europe/Berlin", quote(text))
				}
			}
		case "branch":
			if text, ok := r.line(e.value, "schedule.branch", maxNameLen); ok {
				s.Branch, s.OnDefault = text, false
				if strings.ContainsAny(text, "*? ~^:[\\") {
					r.errorf(e.value, "schedule.branch: %s: expected a single branch name, not a pattern", quote(text))
				}
			}
		case "inputs":
			s.Inputs = r.scheduleInputs(e.value, inputs)
		}
	}
	checkInputs(inputs, s.Inputs, true, func(_ *Input, message string) { r.errorf(n, "schedule: %s", message) })
	return s
}

func (r *reader) scheduleInputs(n *yaml.Node, inputs []Input) map[string]string {
	all, _ := r.entries(n, "schedule.inputs")
	var values map[string]string
	for _, e := range all {
		if s, ok := r.scalar(e.value, "schedule.inputs."+short(e.key), "a value"); ok {
			if values == nil {
				values = make(map[string]string)
			}
			if slices.ContainsFunc(inputs, func(in Input) bool { return in.Name == e.key && in.Type == "boolean" }) {
				s = lowerBoolean(s)
			}
			values[e.key] = s
		}
	}
	return values
}

// ParseCron parses Schedule.Cron: five fields (minute, hour, day of month, month, day of week), or one of @hourly,
// @daily, @weekly, @monthly and @yearly. The result's Next method works in the time zone of its argument. See
// wallClock for daylight saving time.
func ParseCron(text string) (cron.Schedule, error) {
	for field := range strings.FieldsSeq(text) {
		switch {
		case strings.Contains(field, "="):
			return nil, errors.New(`set the time zone with the "timezone" key`)
		case strings.HasPrefix(field, "@every"), strings.HasPrefix(field, "@reboot"):
			return nil, errCron
		}
	}
	parser := cron.NewParser(cron.Minute | cron.Hour | cron.Dom | cron.Month | cron.Dow | cron.Descriptor)
	s, err := parser.Parse(sundayAsZero(text))
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errCron, err)
	}
	if s.Next(time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC)).IsZero() {
		return nil, errors.New("the expression matches no date")
	}
	return newWallClock(s), nil
}

var errCron = errors.New(`expected five fields (minute, hour, day of month, month, day of week) ` +
	`such as "30 3 * * 1-5", or a shortcut such as @daily`)
