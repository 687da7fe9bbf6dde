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
	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/remoteexec"
	"github.com/codepr/narwhal/internal/workflow/nativedocker"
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
	run     *run
	timeout time.Duration
	runners map[int]*remoteStepRunner   // by step index; negative for those of actions
	actions map[string]*actionContainer // by container name
	layers  *nativedocker.Layers        // of the actions' builder

	mu        sync.Mutex
	peaks     map[string]int64         // peak memory in bytes, by container name
	throttled map[string]time.Duration // by container name
}

func newStepContainers(r *run) *stepContainers {
	return &stepContainers{run: r, timeout: stepContainerTimeout,
		runners: make(map[int]*remoteStepRunner), peaks: make(map[string]int64),
		throttled: make(map[string]time.Duration), actions: make(map[string]*actionContainer)}
}

// connect opens one connection for each step that runs in a step container.
func (s *stepContainers) connect(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	for i := range s.run.task.Steps {
		step := &s.run.task.Steps[i]
		if step.Satellite == "" || step.Missing != nil {
			continue
		}
		if _, err := s.open(ctx, i, step, s.run.stepLog(i)); err != nil {
			return err
		}
	}
	return s.connectActions(ctx)
}

// open connects to the container of step i, whose output goes to stream.
func (s *stepContainers) open(ctx context.Context, i int, step *Step, stream sink) (*remoteStepRunner, error) {
	conn, err := s.dial(ctx, step)
	if err != nil {
		stream.Close()
		return nil, err
	}
	runner := &remoteStepRunner{containers: s, index: i, name: step.Satellite, conn: conn, enc: remoteexec.NewEncoder(conn),
		responses: make(chan stepResponse, 1), disconnected: make(chan struct{}), stream: stream}
	s.runners[i] = runner
	s.run.background.Go(runner.read)
	return runner, nil
}

func (s *stepContainers) dial(ctx context.Context, step *Step) (net.Conn, error) {
	if s.run.task.SocketDir == "" {
		return nil, fmt.Errorf("step %s needs its own container, but this job does not run in containers", step.Name)
	}
	path := filepath.Join(s.run.task.SocketDir, filepath.Base(stepContainerSocket(step.Satellite)))
	for {
		conn, err := jobsocket.Dial(ctx, path)
		if err == nil {
			return conn, nil
		}
		if !backoff.Sleep(ctx, 20*time.Millisecond) {
			return nil, fmt.Errorf("the container of step %s did not start within %s: %w", step.Name, s.timeout, err)
		}
	}
}

func (s *stepContainers) runner(i int) (stepRunner, error) {
	if runner := s.runners[i]; runner != nil {
		return runner, nil
	}
	return nil, errors.New("no connection to the step's container")
}

// disconnect closes the write side of all connections, which makes the step containers kill their background
// processes. They get a moment to send the remaining output.
func (s *stepContainers) disconnect() {
	for _, runner := range s.runners {
		_ = runner.conn.SetReadDeadline(time.Now().Add(2 * drainTimeout))
		if c, ok := runner.conn.(interface{ CloseWrite() error }); ok {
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
	containers   *stepContainers
	index        int
	name         string
	conn         net.Conn
	enc          *remoteexec.Encoder
	responses    chan stepResponse
	disconnected chan struct{} // closed when the connection ends
	stream       sink
}

func (r *remoteStepRunner) close() { _ = r.enc.Send(frameClose, nil) }

func (r *remoteStepRunner) runOnce(ctx context.Context, i int, step *Step, secrets []string) exitResult {
	ctx, cancel := withTimeout(ctx, step.Timeout, errStepTimeout)
	defer cancel()
	return r.send(ctx, r.newRequest(i, step, secrets))
}

// send runs a request. If ctx ends, it stops the request.
func (r *remoteStepRunner) send(ctx context.Context, req stepRequest) exitResult {
	if err := r.enc.SendJSON(frameRun, req); err != nil {
		return internalError("cannot send the step to its container: %v", err)
	}
	select {
	case resp := <-r.responses:
		return r.result(ctx, resp)
	case <-r.disconnected:
		return r.lostResult()
	case <-ctx.Done():
	}
	return r.stop(ctx)
}

func (r *remoteStepRunner) newRequest(i int, step *Step, secrets []string) stepRequest {
	return newStepRequest(r.containers.run.task, i, step, secrets)
}

func newStepRequest(t *Task, i int, step *Step, secrets []string) stepRequest {
	stepCopy := *step
	stepCopy.Timeout = 0 // the supervisor enforces the timeout
	req := stepRequest{Index: i, Step: stepCopy, Secrets: secrets, Task: Task{
		Dir: t.Dir, Env: t.Env, Grace: t.Grace, Shell: t.Shell, Where: t.Where, Install: t.Install, Prelude: t.Prelude,
		Nice: t.Nice, OOMScore: t.OOMScore, MemoryLimit: t.MemoryLimit, MemoryBytes: t.MemoryBytes,
		DiskLimit: t.DiskLimit, DiskBytes: t.DiskBytes,
	}}
	if step.Where != "" {
		req.Task.Where = step.Where
	}
	return req
}

// stop asks the step container to stop the step, and waits for the response until shortly after the grace period.
func (r *remoteStepRunner) stop(ctx context.Context) exitResult {
	stop := r.containers.run.task.stopCause(ctx)
	_ = r.enc.SendJSON(frameStop, stop.Grace)
	limit := time.NewTimer(stop.Grace + stopResponseSlack)
	defer limit.Stop()
	early, killNow := stop.Now, (<-chan struct{})(r.containers.run.stopper.killNow)
	for {
		select {
		case resp := <-r.responses:
			return r.result(ctx, resp)
		case <-r.disconnected:
			return r.result(ctx, stepResponse{Status: fsm.Canceled})
		case <-limit.C:
			_ = r.conn.Close()
			return r.result(ctx, stepResponse{Status: fsm.Canceled})
		case <-early:
		case <-killNow:
		}
		early, killNow = nil, nil
		_ = r.enc.SendJSON(frameStop, time.Duration(0))
		limit.Reset(stopResponseSlack)
	}
}

// result converts a response. The step container does not know why it was asked to stop, so the reason comes from
// ctx.
func (r *remoteStepRunner) result(ctx context.Context, resp stepResponse) exitResult {
	r.containers.mu.Lock()
	if r.index < 0 || r.containers.run.task.Steps[r.index].User == "" { // otherwise the job's container has counted it
		r.containers.peaks[r.name] = max(r.containers.peaks[r.name], resp.Container)
		r.containers.throttled[r.name] = max(r.containers.throttled[r.name], resp.Throttled)
	}
	r.containers.mu.Unlock()
	res := exitResult{status: resp.Status, cause: resp.Cause, exitCode: resp.Exit, message: resp.Message, command: resp.Command,
		usage: usage{cpu: resp.CPU, peak: resp.Peak}, built: resp.Built}
	if ctx.Err() != nil && resp.Status == fsm.Canceled {
		stopped := stoppedResult(ctx)
		res.status, res.cause, res.message = stopped.status, stopped.cause, stopped.message
	}
	if !validResult(res.status, res.cause) {
		return r.lostResult()
	}
	return res
}

func (r *remoteStepRunner) lostResult() exitResult {
	return internalError("the step's container exited during the step, or was stopped from outside narwhal")
}

// read handles frames from the step container until the connection ends. A job could forge them, but that would
// affect only its own log and result.
func (r *remoteStepRunner) read() {
	defer close(r.disconnected)
	defer r.stream.Close()
	defer func() { _ = r.conn.Close() }()
	in := remoteexec.NewDecoder(bufio.NewReaderSize(r.conn, 64<<10))
	for {
		kind, payload, err := in.Next()
		if err != nil {
			return
		}
		switch kind {
		case frameOutput:
			r.stream.Write(payload)
		case frameFlush:
			r.stream.Flush()
		case framePartial:
			r.stream.FlushPartial()
		case frameCommand:
			r.stream.Command(string(payload))
		case frameLog:
			r.containers.run.log.Printf("%s", payload)
		case framePid:
			var pid int
			if json.Unmarshal(payload, &pid) == nil {
				r.containers.run.setPid(r.index, pid)
			}
		case frameResult:
			var resp stepResponse
			if json.Unmarshal(payload, &resp) != nil {
				return
			}
			select {
			case r.responses <- resp:
			default: // drop an unsolicited response
			}
		}
	}
}
