package api

import (
	"context"
	"net/http"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// Timeline lists the events of a build and its jobs, in Raft log order.
type Timeline struct {
	Build   fsm.BuildID     `json:"build"`
	LeftOut int             `json:"left_out,omitempty" doc:"Number of events omitted after the first 256, because the length of a timeline is limited"`
	Moments []TimelineEvent `json:"moments" doc:"Timeline events; events from before narwhal recorded timelines are missing"`
}

// TimelineEvent is one state transition of a build or job.
type TimelineEvent struct {
	Index      uint64      `json:"index" doc:"Index of the Raft log entry that caused the event"`
	Term       uint64      `json:"term" doc:"Raft term of that entry; it changes with each leader"`
	At         time.Time   `json:"at"`
	What       string      `json:"what" enum:"accepted,planned,queued,held,approved,rejected,assigned,started,finished,lost,returned,expired,retried,canceled,replaced,moved,taken,blocked,ended,untold,entered,left"`
	Job        *fsm.JobID  `json:"job,omitempty" doc:"Job ID; absent if the event concerns the whole build"`
	Name       string      `json:"name,omitempty" doc:"Job name"`
	Attempt    int         `json:"attempt,omitempty"`
	Node       fsm.NodeID  `json:"node,omitempty"`
	NodeName   string      `json:"node_name,omitempty"`
	Status     fsm.Status  `json:"status,omitempty" doc:"Final status of the attempt, job or build"`
	Cause      fsm.Cause   `json:"cause,omitempty"`
	Reason     string      `json:"reason,omitempty"`
	By         string      `json:"by,omitempty" doc:"Who requested the change; for accepted, the event that triggered the build"`
	ReplacedBy fsm.BuildID `json:"replaced_by,omitempty"`
}

func registerTimeline(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "build-timeline", Method: http.MethodGet, Path: prefix + "/builds/{id}/timeline",
		Tags:        []string{"builds"},
		Summary:     "Get the timeline of a build",
		Middlewares: reg.withETag(fromState),
	}, buildTimeline)
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-audit", Method: http.MethodGet, Path: prefix + "/audit", Tags: []string{"nodes"},
		Summary:     "List audit events, newest first",
		Description: "The latest 10,000 events are kept.",
		Middlewares: reg.withETag(fromState),
	}, listAudit)
}

func buildTimeline(ctx context.Context, in *buildInput) (*struct{ Body Timeline }, error) {
	state := stateOf(ctx)
	b, ok := state.Build(in.ID)
	if !ok {
		return nil, buildNotFound(in.ID)
	}
	omitted, events := state.Timeline(b)
	out := Timeline{Build: b.ID, LeftOut: omitted, Moments: []TimelineEvent{}}
	for e := range events {
		v := TimelineEvent{
			Index: e.Index, Term: e.Term, At: e.At, What: e.Turn.String(), Attempt: e.N, Node: e.Node,
			Status: e.Status, Cause: e.Cause, Reason: e.Message, By: e.By, ReplacedBy: e.ReplacedBy,
		}
		if e.Job != nil {
			v.Job, v.Name = &e.Job.ID, e.Job.Name
		}
		if n, ok := state.Node(e.Node); ok {
			v.NodeName = n.Name
		} else if e.Node.IsWorker() && e.Job != nil && e.N > 0 && e.N <= len(e.Job.Attempts) {
			v.NodeName = e.Job.Attempts[e.N-1].WorkerName
		}
		out.Moments = append(out.Moments, v)
	}
	out.Moments = withShellSessions(state, b, out.Moments)
	return &struct{ Body Timeline }{out}, nil
}

// AuditLog is a page of audit events.
type AuditLog struct {
	Deeds []fsm.AuditEvent `json:"deeds"`
	Next  uint64           `json:"next,omitempty,string" doc:"The cursor of the next page; absent on the last one"`
}

func listAudit(ctx context.Context, in *struct {
	ReadInput
	PageInput
},
) (*struct{ Body AuditLog }, error) {
	before, err := in.number()
	if err != nil {
		return nil, err
	}
	out := AuditLog{Deeds: []fsm.AuditEvent{}}
	for e := range stateOf(ctx).AuditEvents(before) {
		if n := len(out.Deeds); n == in.Limit {
			out.Next = out.Deeds[n-1].Seq
			break
		}
		out.Deeds = append(out.Deeds, *e)
	}
	return &struct{ Body AuditLog }{out}, nil
}
