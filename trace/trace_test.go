package trace

import (
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	collector "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	otlp "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/protobuf/proto"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// startCollector starts a fake collector and returns its URL and the spans that it receives.
func startCollector(t *testing.T) (url string, spans <-chan *otlp.Span) {
	got := make(chan *otlp.Span, 100)
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var body io.Reader = r.Body
		if r.Header.Get("Content-Encoding") == "gzip" {
			var err error
			if body, err = gzip.NewReader(r.Body); err != nil {
				t.Error(err)
				return
			}
		}
		data, err := io.ReadAll(body)
		var request collector.ExportTraceServiceRequest
		if err == nil {
			err = proto.Unmarshal(data, &request)
		}
		if err != nil || r.URL.Path != "/v1/traces" {
			t.Errorf("%s: %v", r.URL.Path, err)
		}
		for _, resource := range request.ResourceSpans {
			for _, scope := range resource.ScopeSpans {
				for _, span := range scope.Spans {
					got <- span
				}
			}
		}
		w.Header().Set("Content-Type", "application/x-protobuf")
	}))
	t.Cleanup(s.Close)
	return s.URL, got
}

// failedBuildState returns a state in which build 1 has run its plan job and one failing job with two steps.
func failedBuildState(t *testing.T) *fsm.State {
	s, now := fsm.New(), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	apply := func(c fsm.Command) {
		t.Helper()
		now = now.Add(time.Second)
		c.At = now
		next, results := fsm.Apply(s, s.Index()+1, 1, []fsm.Command{c})
		if results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
		s = next
	}
	run := func(seq uint32, outcome fsm.Outcome) {
		id := fsm.JobID{Build: 1, Seq: seq}
		apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "a", Incarnation: 1}})
		j, _ := s.Job(id)
		a, _ := j.Current()
		apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: j.Ref(a)}})
		for i := range outcome.Steps {
			outcome.Steps[i].StartedAt, outcome.Steps[i].EndedAt = now, now.Add(100*time.Millisecond)
		}
		apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: outcome}})
	}
	apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "a", Name: "host-a", Incarnation: 1,
		Capacity: pipeline.Resources{CPU: 4000, Memory: 8 << 30, Disk: 1 << 40}}}})
	apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "1",
		Commit: fsm.Commit{Repo: "api", SHA: strings.Repeat("a", 40), Ref: "refs/heads/main", Event: fsm.EventPush, ReceivedAt: now.Add(500 * time.Millisecond)}}})
	file, err := pipeline.Read("", []byte("image: x\nsteps:\n  - {name: build, command: make}\n  - {name: test, command: make test}\n"), pipeline.Options{})
	if err != nil {
		t.Fatal(err)
	}
	plan, err := file.Plan(pipeline.Facts{})
	if err != nil {
		t.Fatal(err)
	}
	run(0, fsm.Outcome{Status: fsm.Passed, Plan: &plan})
	run(1, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 2, Message: "step test failed", Steps: []fsm.StepResult{
		{Name: "build", Status: fsm.Passed}, {Name: "test", Status: fsm.Failed, ExitCode: 2},
	}})
	return s
}

func TestTrace(t *testing.T) {
	url, got := startCollector(t)
	e, err := New(Config{Endpoint: url, Cluster: "c1", Node: "n1", Version: "v", URL: "http://ci"}, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s := failedBuildState(t)
	b, _ := s.Build(1)
	if !b.Status.Terminal() {
		t.Fatalf("the build is %s", b.Status)
	}
	notification := fsm.Notification{Seq: 1, To: "forge", Build: b}
	e.Posted(&fsm.NotificationTarget{Name: "forge", Kind: fsm.KindGitHub}, &notification, b.EndedAt,
		b.EndedAt.Add(30*time.Millisecond), fsm.DeliveryResult{Fate: fsm.Delivered, Code: 201})
	e.Posted(&fsm.NotificationTarget{Name: "ops", Kind: fsm.KindWebhook}, &fsm.Notification{Seq: 2, Build: b}, b.EndedAt,
		b.EndedAt.Add(40*time.Millisecond), fsm.DeliveryResult{Fate: fsm.DeliveryFailed, Code: 502})
	e.Ended(s, b)
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // queued items are still flushed
	if err := e.Run(ctx); err != nil {
		t.Fatal(err)
	}
	byID := make(map[string]*otlp.Span)
	for len(got) > 0 {
		span := <-got
		byID[string(span.SpanId)] = span
		if id := Cluster("c1").Trace(1); string(span.TraceId) != string(id[:]) {
			t.Errorf("span %s has the wrong trace ID %x", span.Name, span.TraceId)
		}
	}
	var lines []string
	for _, span := range byID {
		path := span.Name
		for p := byID[string(span.ParentSpanId)]; p != nil; p = byID[string(p.ParentSpanId)] {
			path = p.Name + " / " + path
		}
		took := time.Duration(span.EndTimeUnixNano - span.StartTimeUnixNano)
		lines = append(lines, path+" "+took.String()+" "+span.Status.GetCode().String())
	}
	slices.Sort(lines)
	want := []string{
		"BUILD api / plan / attempt 1 2s STATUS_CODE_UNSET",
		"BUILD api / plan 3s STATUS_CODE_UNSET",
		"BUILD api / build / attempt 1 / build 100ms STATUS_CODE_UNSET",
		"BUILD api / build / attempt 1 / test 100ms STATUS_CODE_ERROR",
		"BUILD api / build / attempt 1 2s STATUS_CODE_ERROR",
		"BUILD api / build 3s STATUS_CODE_ERROR",
		"BUILD api / webhook 500ms STATUS_CODE_UNSET",
		"BUILD api / status 30ms STATUS_CODE_UNSET",
		"BUILD api / notice 40ms STATUS_CODE_ERROR",
		"BUILD api 6.5s STATUS_CODE_ERROR",
	}
	slices.Sort(want)
	if !slices.Equal(lines, want) {
		t.Errorf("the trace is\n%s\nwant\n%s", strings.Join(lines, "\n"), strings.Join(want, "\n"))
	}
	attempt := Cluster("c1").attempt(fsm.JobID{Build: 1, Seq: 1}, 1)
	if byID[string(attempt[:])] == nil || !strings.Contains(Cluster("c1").Parent(fsm.JobID{Build: 1, Seq: 1}, 1), attempt.String()) {
		t.Error("TRACEPARENT does not name the attempt's span")
	}
}

func TestEndpoint(t *testing.T) {
	for _, bad := range []string{"", "collector:4318", "grpc://collector:4317", "http://"} {
		if (Config{Endpoint: bad}).Validate() == nil {
			t.Errorf("invalid endpoint %q was accepted", bad)
		}
	}
}
