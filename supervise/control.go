package supervise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/lib/display"
)

// ControlSocket is the socket in SocketDir on which the supervisor serves Status, RequestStop and SendDecision. The
// job can replace the socket with its own, so responses are untrusted.
const ControlSocket = "control.sock"

// RunningStep describes a step that is running.
type RunningStep struct {
	Step  int       `json:"step"`
	Name  string    `json:"name"`
	Since time.Time `json:"since"`
	Pid   int       `json:"pid,omitempty"` // the shell's PID in its own container; 0 before it starts
}

// StatusResponse is a supervisor's report on its job.
type StatusResponse struct {
	Since    time.Time     `json:"since"`
	Running  []RunningStep `json:"running"` // sorted by step index
	Steps    int           `json:"steps"`
	Stopping bool          `json:"stopping,omitempty"`
	Decided  []string      `json:"decided,omitempty"` // names of the manual steps that were approved or rejected
}

// controlRequest is the only request on a connection to the control socket.
type controlRequest struct {
	Stop   *time.Duration `json:"stop,omitempty"` // grace period; nil if this is not a stop request
	Decide *Decision      `json:"decide,omitempty"`
	// Cleanup lets the cleanup steps run after Stop.
	Cleanup bool `json:"cleanup,omitempty"`
}

const (
	maxResponseSize = 1 << 20
	controlTimeout  = 5 * time.Second
)

// Status returns the status of the job whose supervisor listens on socket.
func Status(ctx context.Context, socket string) (StatusResponse, error) {
	return sendControl(ctx, socket, controlRequest{})
}

// RequestStop asks the supervisor that listens on socket to stop its job within grace. It returns once the job is
// stopping. A second call may shorten the grace period.
func RequestStop(ctx context.Context, socket string, grace time.Duration) error {
	return requestStop(ctx, socket, controlRequest{Stop: &grace})
}

func requestStop(ctx context.Context, socket string, req controlRequest) error {
	resp, err := sendControl(ctx, socket, req)
	if err == nil && !resp.Stopping {
		err = errors.New("supervisor request: the stop request was not accepted")
	}
	return err
}

func sendControl(ctx context.Context, socket string, req controlRequest) (resp StatusResponse, err error) {
	ctx, cancel := context.WithTimeout(ctx, controlTimeout)
	defer cancel()
	conn, err := jobsocket.Dial(ctx, socket)
	if err != nil {
		return resp, fmt.Errorf("supervisor request: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer func() { _ = conn.Close() }()
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		return resp, fmt.Errorf("supervisor request: %w", err)
	}
	if err := json.NewDecoder(io.LimitReader(conn, maxResponseSize)).Decode(&resp); err != nil {
		return resp, fmt.Errorf("supervisor request: %w", errors.Join(err, ctx.Err()))
	}
	for i := range resp.Running {
		resp.Running[i].Name = display.Truncate(resp.Running[i].Name, maxMessage)
	}
	return resp, nil
}

// serveControl serves the control socket until the returned function is called. That function waits for a request in
// progress.
func (r *run) serveControl() (closeFn func(), err error) {
	if r.task.SocketDir == "" {
		return func() {}, nil
	}
	l, closeListener, err := jobsocket.Listen(r.task.SocketDir, ControlSocket)
	if err != nil {
		return nil, err
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			// Requests are served one at a time. Responses are short, and the deadline keeps a client from blocking
			// others for more than a second.
			_ = conn.SetDeadline(time.Now().Add(time.Second))
			r.handleControl(conn)
			_ = conn.Close()
		}
	})
	return func() {
		closeListener()
		serving.Wait()
	}, nil
}

func (r *run) handleControl(conn net.Conn) {
	var req controlRequest
	if err := json.NewDecoder(io.LimitReader(conn, 4<<10)).Decode(&req); err != nil {
		return
	}
	if req.Stop != nil && req.Cleanup {
		r.stopper.cancelWithCleanup(*req.Stop)
	} else if req.Stop != nil {
		r.stopper.stop(*req.Stop)
	}
	if req.Decide != nil {
		r.decide(*req.Decide)
	}
	_ = json.NewEncoder(conn).Encode(r.status())
}

func (r *run) status() StatusResponse {
	r.mu.Lock()
	defer r.mu.Unlock()
	resp := StatusResponse{
		Since: r.since, Steps: len(r.task.Steps), Stopping: r.stopper.ctx.Err() != nil, Decided: r.task.Desk.names(),
	}
	for _, s := range r.running {
		resp.Running = append(resp.Running, s)
	}
	slices.SortFunc(resp.Running, func(resp, b RunningStep) int { return resp.Step - b.Step })
	return resp
}

// stopper cancels a run's context, and closes killNow when the grace period is over.
type stopper struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	killNow chan struct{}
	// final is the parent of ctx. It ends when the cleanup steps must stop too.
	final       context.Context
	cancelFinal context.CancelCauseFunc

	mu     sync.Mutex
	once   sync.Once
	timers []*time.Timer
}

func newStopper(ctx context.Context) (context.Context, *stopper) {
	s := &stopper{killNow: make(chan struct{})}
	s.final, s.cancelFinal = context.WithCancelCause(ctx)
	s.ctx, s.cancel = context.WithCancelCause(s.final)
	return s.ctx, s
}

// stop cancels the context. If it is called several times, the grace period that ends first applies.
func (s *stopper) stop(grace time.Duration) { s.cancelWith(&Stop{Grace: grace, Now: s.killNow}) }

// cancelWithCleanup is like stop, but lets the cleanup steps run.
func (s *stopper) cancelWithCleanup(grace time.Duration) {
	s.cancel(&Stop{Grace: grace, Now: s.killNow, cleanup: true})
}

// fence is like stop, for a job whose node's lease has expired.
func (s *stopper) fence(grace time.Duration) {
	s.cancelWith(&Stop{Grace: grace, Now: s.killNow, Fenced: true})
}

func (s *stopper) cancelWith(cause *Stop) {
	s.cancelFinal(cause)
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.timers) < 100 { // limits memory use if the job floods the control socket
		s.timers = append(s.timers, time.AfterFunc(cause.Grace, func() { s.once.Do(func() { close(s.killNow) }) }))
	}
}

func (s *stopper) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, t := range s.timers {
		t.Stop()
	}
	s.cancelFinal(nil)
}
