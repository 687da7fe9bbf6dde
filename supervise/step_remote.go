package supervise

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/backoff"
	"github.com/codepr/narwhal/joblog"
)

const (
	// stepContainerTimeout is how long step containers have to start listening. They are started before the
	// supervisor begins the job.
	stepContainerTimeout = time.Minute
	// stopResponseSlack is how long the response to a stop request may take beyond the grace period.
	stopResponseSlack = 5 * time.Second
)

// stepContainers holds the runners of the steps that run in other containers. All connections are made before the
// first step starts, so no step can have replaced a step container's socket.
type stepContainers struct {
	r       *run
	timeout time.Duration
	runners map[int]*remoteStepRunner // by step index

	mu    sync.Mutex
	peaks map[string]int64 // peak memory in bytes, by container name
}

func newStepContainers(r *run) *stepContainers {
	return &stepContainers{r: r, timeout: stepContainerTimeout,
		runners: make(map[int]*remoteStepRunner), peaks: make(map[string]int64)}
}

// connect opens one connection for each step that runs in a step container.
func (s *stepContainers) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	for i := range s.r.task.Steps {
		step := &s.r.task.Steps[i]
		if step.Satellite == "" || step.Missing != nil {
			continue
		}
		conn, err := s.dial(ctx, step)
		if err != nil {
			return err
		}
		d := &remoteStepRunner{s: s, i: i, name: step.Satellite, conn: conn, enc: &frameEncoder{to: conn},
			responses: make(chan stepResponse, 1), disconnected: make(chan struct{}), stream: s.r.log.Stream(i)}
		s.runners[i] = d
		s.r.background.Go(d.read)
	}
	return nil
}

func (s *stepContainers) dial(ctx context.Context, step *Step) (net.Conn, error) {
	if s.r.task.SocketDir == "" {
		return nil, fmt.Errorf("step %s needs its own container, but this job does not run in containers", step.Name)
	}
	path := filepath.Join(s.r.task.SocketDir, filepath.Base(stepContainerSocket(step.Satellite)))
	for {
		conn, err := dial(ctx, path)
		if err == nil {
			return conn, nil
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return nil, fmt.Errorf("the container of step %s did not start within %s: %w", step.Name, s.timeout, err)
		}
	}
}

func (s *stepContainers) runner(i int) (stepRunner, error) {
	if d := s.runners[i]; d != nil {
		return d, nil
	}
	return nil, errors.New("no connection to the step's container")
}

// disconnect closes the write side of all connections, which makes the step containers kill their background
// processes. They get a moment to send the remaining output.
func (s *stepContainers) disconnect() {
	for _, d := range s.runners {
		_ = d.conn.SetReadDeadline(time.Now().Add(2 * drainTimeout))
		if c, ok := d.conn.(interface{ CloseWrite() error }); ok {
			_ = c.CloseWrite()
		}
	}
}

// peak returns the sum of the step containers' peak memory use, in bytes.
func (s *stepContainers) peak() (sum int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.peaks {
		sum += n
	}
	return sum
}

// remoteStepRunner runs a step in a step container.
type remoteStepRunner struct {
	s            *stepContainers
	i            int
	name         string
	conn         net.Conn
	enc          *frameEncoder
	responses    chan stepResponse
	disconnected chan struct{} // closed when the connection ends
	stream       *joblog.Stream
}

func (d *remoteStepRunner) close() { _ = d.enc.send(frameClose, nil) }

func (d *remoteStepRunner) runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult {
	ctx, cancel := withTimeout(ctx, step.Timeout, errStepTimeout)
	defer cancel()
	if err := d.enc.sendJSON(frameRun, d.newRequest(i, step, secrets)); err != nil {
		return internalError("cannot send the step to its container: %v", err)
	}
	select {
	case resp := <-d.responses:
		return d.result(ctx, resp)
	case <-d.disconnected:
		return d.lostResult()
	case <-ctx.Done():
	}
	return d.stop(ctx)
}

func (d *remoteStepRunner) newRequest(i int, step *Step, secrets []string) stepRequest {
	t, s := d.s.r.task, *step
	s.Timeout = 0 // enforced by this side
	req := stepRequest{Index: i, Step: s, Secrets: secrets, Task: Task{
		Dir: t.Dir, Env: t.Env, Grace: t.Grace, Shell: t.Shell, Where: t.Where, Install: t.Install,
		Nice: t.Nice, OOMScore: t.OOMScore, MemoryLimit: t.MemoryLimit, MemoryBytes: t.MemoryBytes,
	}}
	if step.Where != "" {
		req.Task.Where = step.Where
	}
	return req
}

// stop asks the step container to stop the step, and waits for the response until shortly after the grace period.
func (d *remoteStepRunner) stop(ctx context.Context) exitResult {
	stop := d.s.r.task.stopCause(ctx)
	_ = d.enc.sendJSON(frameStop, stop.Grace)
	limit := time.NewTimer(stop.Grace + stopResponseSlack)
	defer limit.Stop()
	early, now := stop.Now, (<-chan struct{})(d.s.r.stopper.now)
	for {
		select {
		case resp := <-d.responses:
			return d.result(ctx, resp)
		case <-d.disconnected:
			return d.result(ctx, stepResponse{Status: fsm.Canceled})
		case <-limit.C:
			_ = d.conn.Close()
			return d.result(ctx, stepResponse{Status: fsm.Canceled})
		case <-early:
		case <-now:
		}
		early, now = nil, nil
		_ = d.enc.sendJSON(frameStop, time.Duration(0))
		limit.Reset(stopResponseSlack)
	}
}

// result converts a response. The step container does not know why it was asked to stop, so the reason comes from
// ctx.
func (d *remoteStepRunner) result(ctx context.Context, resp stepResponse) exitResult {
	d.s.mu.Lock()
	d.s.peaks[d.name] = max(d.s.peaks[d.name], resp.Container)
	d.s.mu.Unlock()
	res := exitResult{status: resp.Status, cause: resp.Cause, exitCode: resp.Exit, message: resp.Message, command: resp.Command,
		usage: usage{cpu: resp.CPU, peak: resp.Peak}}
	if ctx.Err() != nil && resp.Status == fsm.Canceled {
		stopped := stoppedResult(ctx)
		res.status, res.cause, res.message = stopped.status, stopped.cause, stopped.message
	}
	if !validResult(res.status, res.cause) {
		return d.lostResult()
	}
	return res
}

func (d *remoteStepRunner) lostResult() exitResult {
	return internalError("the step's container exited during the step, or was stopped from outside narwhal")
}

// read handles frames from the step container until the connection ends. A job could forge them, but that would
// affect only its own log and result.
func (d *remoteStepRunner) read() {
	defer close(d.disconnected)
	defer d.stream.Close()
	defer func() { _ = d.conn.Close() }()
	in := frameDecoder{in: bufio.NewReaderSize(d.conn, 64<<10)}
	for {
		kind, payload, err := in.next()
		if err != nil {
			return
		}
		switch kind {
		case frameOutput:
			d.stream.Write(payload)
		case frameFlush:
			d.stream.Flush()
		case framePartial:
			d.stream.FlushPartial()
		case frameCommand:
			d.stream.Command(string(payload))
		case frameLog:
			d.s.r.log.Printf("%s", payload)
		case framePid:
			var pid int
			if json.Unmarshal(payload, &pid) == nil {
				d.s.r.setPid(d.i, pid)
			}
		case frameResult:
			var resp stepResponse
			if json.Unmarshal(payload, &resp) != nil {
				return
			}
			select {
			case d.responses <- resp:
			default: // drop an unsolicited response
			}
		}
	}
}
