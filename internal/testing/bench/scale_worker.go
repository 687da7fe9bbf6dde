package main

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/worker/remote"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// simWorker uses the client of a real worker. In place of running a job, it waits, and then sends a log and a result.
type simWorker struct {
	fleet      *simFleet
	client     *remote.Client
	hasReports chan struct{}
	jobs       sync.WaitGroup

	mu                sync.Mutex
	runs              []fsm.AttemptRef // until their result is acknowledged
	reports           []link.Report    // until they are acknowledged
	lastReport        uint64
	free              time.Time // when it reported its last result; zero if it has had a job since
	opened, responded time.Time // of its newest stream
}

func (w *simWorker) run(ctx context.Context) error {
	defer w.client.Close()
	defer w.jobs.Wait()
	if err := w.client.Join(ctx); err != nil {
		return err
	}
	return w.client.Run(ctx, func(streamCtx context.Context, s link.NodeStream) error {
		if err := s.Send(&link.Up{Hello: w.beginStream()}); err != nil {
			return err
		}
		both, streamCtx := errgroup.WithContext(streamCtx)
		defer context.AfterFunc(streamCtx, s.Close)()
		both.Go(func() error { return w.send(streamCtx, s) })
		both.Go(func() error { return w.receive(ctx, s) })
		return both.Wait()
	})
}

func (w *simWorker) beginStream() *link.Hello {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.opened, w.responded = time.Now(), time.Time{}
	return &link.Hello{
		Node: fsm.Node{
			ID: w.client.ID(), Incarnation: 1, Executor: "docker", Version: "simulated",
			Capacity: pipeline.Resources{CPU: 1000, Memory: 2 << 30, Disk: 50 << 30},
			Labels:   map[string]string{"os": "linux", "arch": "amd64"},
		},
		Runs: slices.Clone(w.runs), Images: []string{"alpine"},
		Lost: link.DefaultLost, FenceGrace: time.Second, StateVersion: fsm.StateVersion,
	}
}

func (w *simWorker) stream() (opened, responded time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.opened, w.responded
}

func (w *simWorker) freeSince() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.free
}

// send sends heartbeats, and each report that is not acknowledged once.
func (w *simWorker) send(ctx context.Context, s link.NodeStream) error {
	ticker := time.NewTicker(link.DefaultBeat)
	defer ticker.Stop()
	var seq, sent uint64
	for isBeat := true; ; {
		up := &link.Up{}
		w.mu.Lock()
		if isBeat {
			seq++
			up.Beat = &link.Beat{Seq: seq, Load: link.Load{CPU: rand.Float64(), Memory: 1 << 30, Running: len(w.runs)}}
		}
		for _, r := range w.reports {
			if r.ID > sent {
				up.Reports, sent = append(up.Reports, r), r.ID
			}
		}
		w.mu.Unlock()
		if err := s.Send(up); err != nil {
			return err
		}
		select {
		case <-ticker.C:
			isBeat = true
		case <-w.hasReports:
			isBeat = false
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// receive starts the jobs that arrive on a stream. They run until ctx is done, also if the stream ends.
func (w *simWorker) receive(ctx context.Context, s link.NodeStream) error {
	for {
		down, err := s.Recv()
		if err != nil {
			return err
		}
		w.mu.Lock()
		if w.responded.IsZero() {
			w.responded = time.Now()
		}
		for _, ack := range down.Acks {
			w.acknowledge(ack)
		}
		if down.Desired != nil {
			for _, a := range down.Desired.Attempts {
				if a.Work != nil {
					w.start(ctx, a.Ref)
				}
			}
		}
		w.mu.Unlock()
	}
}

// acknowledge deletes a report. The caller holds w.mu.
func (w *simWorker) acknowledge(ack link.Ack) {
	i := slices.IndexFunc(w.reports, func(r link.Report) bool { return r.ID == ack.ID })
	if i < 0 {
		return
	}
	if r := w.reports[i]; r.Outcome != nil {
		w.runs = slices.DeleteFunc(w.runs, func(ref fsm.AttemptRef) bool { return ref == r.Ref })
		w.fleet.record(r.Ref.Job, resultAcknowledged)
	}
	w.reports = slices.Delete(w.reports, i, i+1)
}

// start starts an attempt. The caller holds w.mu.
func (w *simWorker) start(ctx context.Context, ref fsm.AttemptRef) {
	if !w.free.IsZero() {
		w.fleet.recordWait(w.free)
	}
	w.free, w.runs = time.Time{}, append(w.runs, ref)
	w.fleet.record(ref.Job, jobReceived)
	w.report(link.Report{Ref: ref, Started: true})
	w.jobs.Go(func() { w.runJob(ctx, ref) })
}

// report queues a report. The caller holds w.mu.
func (w *simWorker) report(r link.Report) {
	w.lastReport++
	r.ID = w.lastReport
	w.reports = append(w.reports, r)
	select {
	case w.hasReports <- struct{}{}:
	default:
	}
}

var simulatedLog = bytes.Repeat([]byte("2026-01-02T03:04:05.000Z\t0\tok\n"), 100)

func (w *simWorker) runJob(ctx context.Context, ref fsm.AttemptRef) {
	started, random := time.Now(), rand.New(rand.NewPCG(uint64(ref.Job.Build), uint64(ref.Job.Seq)))
	if !backoff.Sleep(ctx, shortestJob+time.Duration(random.Int64N(int64(longestJob-shortestJob)))) {
		return
	}
	step := fsm.StepResult{Name: "make test", Status: fsm.Passed, StartedAt: started, EndedAt: time.Now()}
	for { // as on a real worker, the log is on two nodes before the result is sent
		_, err := w.client.AppendLog(ctx, tunnel.AnyNode, tunnel.LogChunk{Ref: ref, Data: simulatedLog, Last: true})
		if err == nil {
			break
		}
		if !backoff.Sleep(ctx, time.Second) {
			return
		}
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.free = time.Now()
	w.report(link.Report{Ref: ref, Outcome: &fsm.Outcome{
		Status: fsm.Passed, Steps: []fsm.StepResult{step}, LogBytes: int64(len(simulatedLog)),
	}})
}
