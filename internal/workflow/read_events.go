package workflow

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

const (
	maxSchedules = 100 // entries of on.schedule
	maxDeclared  = 500 // inputs, secrets and outputs of an event
)

func (r *reader) events(on *node) []Event {
	var events []Event
	for _, item := range on.items() {
		if !slices.ContainsFunc(events, func(e Event) bool { return e.Name == item.text() }) {
			events = append(events, r.event(&node{key: item.text(), keyPos: item.pos}))
		}
	}
	for _, member := range on.fields() {
		events = append(events, r.event(member))
	}
	if len(events) == 0 {
		r.errorf(on.keyPos, "on: the workflow has no event; add one, such as push")
	}
	return events
}

func (r *reader) event(n *node) Event {
	e := Event{Pos: n.keyPos, Name: n.key}
	switch e.Name {
	case "schedule":
		e.Schedules = r.schedules(n)
	case "workflow_dispatch", "workflow_call":
		e.Inputs, e.Secrets, e.Outputs = inputs(n.get("inputs")), inputs(n.get("secrets")), outputs(n.get("outputs"))
		if len(e.Inputs)+len(e.Secrets)+e.Outputs.Len() > maxDeclared {
			r.errorf(e.Pos, "%s: too many inputs, secrets and outputs; the limit is %d in total", e.Name, maxDeclared)
		}
		for i := range e.Inputs {
			e.Inputs[i].Type = cmp.Or(e.Inputs[i].Type, "string")
			r.checkInput(e.Inputs[i])
		}
	default:
		e.Filters = filterLists(n)
	}
	return e
}

func filterLists(event *node) map[string][]string {
	var all map[string][]string
	for _, filter := range event.fields() {
		if filter.data.IsNull() {
			continue
		}
		if all == nil {
			all = map[string][]string{}
		}
		all[filter.key] = filter.texts()
	}
	return all
}

func (r *reader) schedules(list *node) []Schedule {
	switch count := len(list.items()); {
	case count == 0:
		r.errorf(list.keyPos, `schedule: add an entry such as - cron: "30 3 * * *"`)
	case count > maxSchedules:
		r.errorf(list.keyPos, "schedule: the list has %d entries; the limit is %d", count, maxSchedules)
		return nil
	}
	var schedules []Schedule
	for _, n := range list.items() {
		s := Schedule{Pos: n.pos, Cron: strings.TrimSpace(n.get("cron").text()), Timezone: n.get("timezone").text()}
		if _, err := time.LoadLocation(s.Timezone); err != nil || s.Timezone == "Local" {
			r.errorf(n.get("timezone").pos, "timezone: unknown time zone %.60q; use an IANA name such as Europe/Berlin", s.Timezone)
		}
		_, err := pipeline.ParseCron(s.Cron)
		switch {
		case err == nil:
			schedules = append(schedules, s)
		case isImpossibleDate(s.Cron):
			r.warnf(n.get("cron").pos, "cron: %.60q matches no date, so it never starts the workflow", s.Cron)
		default:
			r.errorf(n.get("cron").pos, "cron: %.60q: %.300v", s.Cron, err)
		}
	}
	return schedules
}

// isImpossibleDate reports whether a rejected cron expression is valid but for a date such as February 31. Workflows
// use such a date to turn a schedule off.
func isImpossibleDate(cron string) bool {
	const day, month = 2, 3
	validWithout := func(field int) bool {
		fields := strings.Fields(cron)
		if len(fields) <= month {
			return false
		}
		fields[field] = "*"
		_, err := pipeline.ParseCron(strings.Join(fields, " "))
		return err == nil
	}
	return validWithout(day) && validWithout(month)
}

// inputs returns the inputs of a workflow or an action, or the secrets of a workflow.
func inputs(declared *node) []Input {
	var list []Input
	for _, n := range declared.fields() {
		list = append(list, Input{
			Pos:         n.keyPos,
			Name:        n.key,
			Type:        n.get("type").text(),
			Description: n.get("description").text(),
			Deprecation: n.value().Get("deprecationMessage").String(),
			Required:    strings.EqualFold(n.get("required").text(), "true"),
			Default:     n.value().Get("default"),
			Options:     n.get("options").texts(),
		})
	}
	return list
}

func (r *reader) checkInput(in Input) {
	switch given := in.Default.String(); {
	case in.Type != "choice":
	case len(in.Options) == 0:
		r.errorf(in.Pos, `%.60s: an input of type choice needs "options"; add the list`, in.Name)
	case given != "" && !slices.Contains(in.Options, given):
		r.warnf(in.Pos, `%.60s: the default %.60q is not among the options; add it to "options"`, in.Name, given)
	}
}

// outputs returns the template of each declared output.
func outputs(declared *node) expr.Value {
	var fields []expr.Field
	for _, n := range declared.fields() {
		fields = append(fields, expr.Field{Key: n.key, Value: expr.Str(n.get("value").text())})
	}
	if fields == nil {
		return expr.Value{}
	}
	return expr.Map(fields...)
}
