package api

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// Schedule is one schedule entry of a pipeline file, with its last and next run.
type Schedule struct {
	ID       string            `json:"id,omitempty" doc:"Identifies the schedule until its entry in the pipeline file changes"`
	Repo     string            `json:"repo"`
	Branch   string            `json:"branch"`
	Cron     string            `json:"cron"`
	Timezone string            `json:"timezone"`
	Inputs   map[string]string `json:"inputs,omitempty"`
	Workflow string            `json:"workflow,omitempty" doc:"Path of the workflow that has the schedule; absent for a pipeline file"`
	SHA      string            `json:"sha" doc:"Commit whose pipeline file defined the schedule. Each run builds the current head of the branch"`
	From     fsm.BuildID       `json:"from" doc:"Build whose pipeline file defined the schedule"`
	Next     *time.Time        `json:"next,omitempty" doc:"Time of the next run; absent if this version cannot parse the schedule"`
	Last     *time.Time        `json:"last,omitempty" doc:"Time of the last run; absent if there was none or its build was pruned"`
	Build    fsm.BuildID       `json:"build,omitempty" doc:"Build that the last run started"`
}

// scheduleHandler lists and removes schedules.
type scheduleHandler struct {
	proposer *proposer
}

func (h *scheduleHandler) register(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-schedules", Method: http.MethodGet, Path: prefix + "/schedules", Tags: []string{"builds"},
		Summary: "List schedules", Middlewares: reg.withETag(fromStateAndNode),
	}, h.listSchedules)
	huma.Register(reg.api, huma.Operation{
		OperationID: "remove-schedules", Method: http.MethodDelete, Path: prefix + "/schedules",
		Tags:          []string{"builds"},
		Summary:       "Remove the schedules of a branch until a new commit defines them again",
		DefaultStatus: http.StatusNoContent,
		Middlewares:   reg.routed(leaderWrite),
	}, h.removeSchedules)
}

func (h *scheduleHandler) removeSchedules(ctx context.Context, in *struct {
	Repo   string `query:"repo" required:"true" minLength:"1" maxLength:"1024"`
	Branch string `query:"branch" required:"true" minLength:"1" maxLength:"1024"`
},
) (*indexOutput, error) {
	if !callerOf(ctx).CanSee(in.Repo) {
		return nil, outOfScope(ctx, in.Repo)
	}
	for entry := range stateOf(ctx).Schedules() {
		if entry.Repo == in.Repo && entry.Branch == in.Branch {
			return h.proposer.change(ctx, fsm.Command{
				DropSchedules: &fsm.DropSchedules{Repo: in.Repo, Branch: in.Branch, By: callerOf(ctx).Name},
			})
		}
	}
	return nil, problem(http.StatusNotFound, CodeNotFound,
		"branch %.100q of %.100q has no schedules: see `narwhal schedules`", in.Branch, in.Repo)
}

type scheduleList struct {
	Body struct {
		Schedules []Schedule `json:"schedules"`
		Next      string     `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

func (h *scheduleHandler) listSchedules(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Repo string `query:"repo" doc:"List only the schedules of this repository"`
},
) (out *scheduleList, err error) {
	state, now, caller := stateOf(ctx), time.Now(), callerOf(ctx)
	var all []Schedule
	for entry := range state.Schedules() {
		if caller.CanSee(entry.Repo) && (in.Repo == "" || entry.Repo == in.Repo) {
			all = append(all, scheduleView(ctx, entry, now))
		}
	}
	out = &scheduleList{}
	out.Body.Schedules, out.Body.Next, err = pageOf(all, in.PageInput, func(v Schedule) string {
		// fmt prints maps in key order.
		return strings.Join([]string{v.Repo, v.Branch, v.Cron, v.Timezone, fmt.Sprint(v.Inputs) + v.Workflow}, "\x00")
	})
	return out, err
}

func scheduleView(ctx context.Context, entry *fsm.Schedule, now time.Time) Schedule {
	v := Schedule{
		ID: entry.ID(), Repo: entry.Repo, Branch: entry.Branch, Cron: entry.Spec.Cron, Timezone: entry.Spec.Timezone,
		Inputs: entry.Spec.Inputs, SHA: entry.Commit.SHA, From: entry.Build, Workflow: entry.Spec.Workflow,
	}
	if next := nextTime(&entry.Spec, now); !next.IsZero() {
		v.Next = &next
	}
	// Last is the due time of the last run, except for a new entry, where it is the time of the commit that added
	// the entry. Report it only if it started a build.
	fired := fsm.FireSchedule{Repo: entry.Repo, Branch: entry.Branch, Spec: entry.Spec, Due: entry.Last}
	if b, ok := historyOf(ctx).ByKey(fired.Key()); ok {
		v.Last, v.Build = &entry.Last, b.ID
	}
	return v
}

// nextTime returns the first run after now, in UTC, or the zero time if the schedule cannot be parsed.
func nextTime(spec *pipeline.Schedule, now time.Time) time.Time {
	times, err := pipeline.ParseCron(spec.Cron)
	if err != nil {
		return time.Time{}
	}
	zone, err := time.LoadLocation(spec.Timezone)
	if err != nil {
		return time.Time{}
	}
	at := times.Next(now.In(zone))
	if at.IsZero() {
		return at
	}
	return at.UTC()
}
