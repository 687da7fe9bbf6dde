package supervise

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/lib/cgroupmem"
	"github.com/codepr/narwhal/internal/remoteexec"
)

// stepContainerSocket returns the name of a step container's socket in SocketDir.
func stepContainerSocket(name string) string { return name + ".sock" }

// StepContainer runs as the first process of a step container, which runs the steps that have their own image. It
// serves requests from the job's supervisor on NAME.sock in the SocketsDir of dir, which all of the job's containers
// share. environ is the environment from the image and the engine. It returns the exit code when the last connection
// has closed, or on StopSignal.
func StepContainer(ctx context.Context, name, dir string, environ []string) int {
	ctx, stop := withStopSignal(ctx)
	defer stop()
	sockets := filepath.Join(dir, SocketsDir)
	if err := serveStepContainer(ctx, name, sockets, &stepAgent{environ: linkEngine(sockets, environ)}); err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

func serveStepContainer(ctx context.Context, name, dir string, a *stepAgent) error {
	if err := setNonDumpable(); err != nil {
		return err
	}
	l, closeFn, err := jobsocket.Listen(dir, stepContainerSocket(name))
	if err != nil {
		return err
	}
	var reaping sync.WaitGroup // not waited for: it runs until the process exits
	r := newReaper()
	reaping.Go(r.run)
	a.launcher, a.installLock, a.oom, a.idle = r, newInstallLock(), newOOMTracker(), make(chan struct{})
	var accepting, conns sync.WaitGroup
	accepting.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			a.addConn()
			conns.Go(func() {
				defer a.removeConn()
				a.serve(ctx, conn)
			})
			if a.isolated != nil { // the supervisor connects before any step runs, and no step may start the plugin
				_ = l.Close()
			}
		}
	})
	select {
	case <-a.idle:
	case <-ctx.Done():
	}
	closeFn()
	accepting.Wait()
	conns.Wait()
	return nil
}

// stepAgent is the server in a step container.
type stepAgent struct {
	launcher    launcher
	environ     []string
	installLock chan bool
	oom         *oomTracker
	builder     *imagebuild.Builder // nil unless the container runs only this build
	isolated    *IsolatedStep       // nil unless the container runs only this step

	mu    sync.Mutex
	conns int           // number of open connections
	idle  chan struct{} // closed when the last connection closes
}

func (a *stepAgent) addConn() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.conns++
}

func (a *stepAgent) removeConn() {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.conns--; a.conns == 0 {
		select {
		case <-a.idle:
		default:
			close(a.idle)
		}
	}
}

// stepConn is a connection from the supervisor. Each step has its own.
type stepConn struct {
	enc          *remoteexec.Encoder
	requests     chan activeRequest // closed after the last request
	disconnected chan struct{}      // closed when the supervisor disconnects
	done         chan struct{}      // closed when serve stops receiving requests

	mu      sync.Mutex
	current *activeRequest // the latest request
}

// activeRequest is a request together with the means to cancel it.
type activeRequest struct {
	stepRequest
	ctx     context.Context
	cancel  context.CancelCauseFunc
	killNow chan struct{}
	once    *sync.Once
}

// serve runs the connection's requests one at a time. When the connection ends, it kills the processes that they
// started.
func (a *stepAgent) serve(ctx context.Context, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	c := &stepConn{enc: remoteexec.NewEncoder(conn), requests: make(chan activeRequest, 1),
		disconnected: make(chan struct{}), done: make(chan struct{})}
	var listening sync.WaitGroup
	listening.Go(func() { c.readRequests(ctx, conn) })
	defer listening.Wait()
	defer func() { _ = conn.Close() }()
	defer close(c.done)
	// Unblock readRequests when the container is stopped.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	out, err := openOutput(a.isolated.sink(&frameSink{enc: c.enc}))
	if err != nil {
		return
	}
	var hosts []*execHost
	for req := range c.requests {
		req.stepRequest = a.isolated.request(req.stepRequest)
		host := a.newHost(c, &req)
		hosts = append(hosts, host)
		res := host.runOnce(req.ctx, req.Index, &req.Step, req.Secrets, out)
		req.cancel(nil)
		resp := stepResponse{
			Status: res.status, Cause: res.cause, Exit: res.exitCode, Message: res.message, Command: res.command,
			CPU: res.usage.cpu, Peak: res.usage.peak, Container: cgroupmem.Container().Peak, Built: res.built,
			Throttled: throttledTime(),
		}
		if c.enc.SendJSON(frameResult, resp) != nil {
			break
		}
	}
	// Background processes may serve later steps, so they run until the job ends.
	closed := out.finish()
	if !closed {
		c.copyUntilDisconnect(ctx, out)
	}
	select {
	case <-c.disconnected:
	case <-ctx.Done():
	}
	if !closed && ctx.Err() == nil {
		out.drain(time.Now().Add(defaultOutputGrace))
	}
	for _, host := range hosts {
		host.killSessions()
	}
	if !closed {
		out.drain(time.Now().Add(drainTimeout))
		out.close()
	}
}

// copyUntilDisconnect forwards the output of background processes until the supervisor disconnects.
func (c *stepConn) copyUntilDisconnect(ctx context.Context, out *output) {
	var interrupting sync.WaitGroup
	copied, done := make(chan struct{}), make(chan struct{})
	interrupting.Go(func() {
		select {
		case <-c.disconnected:
		case <-ctx.Done():
		case <-copied:
			return
		}
		close(done)
		out.interrupt()
	})
	out.copy(done)
	close(copied)
	interrupting.Wait()
}

func (a *stepAgent) newHost(c *stepConn, req *activeRequest) *execHost {
	return &execHost{
		task: &req.Task, launcher: a.launcher, env: mergeEnv(a.environ, req.Task.Env), killNow: req.killNow,
		installLock: a.installLock, oom: a.oom, builder: a.builder, action: req.Action, build: req.Build,
		logf:    func(f string, args ...any) { _ = c.enc.Send(frameLog, fmt.Appendf(nil, f, args...)) },
		onStart: func(_, pid int) { _ = c.enc.SendJSON(framePid, pid) },
	}
}

// readRequests handles frames from the supervisor until it disconnects.
func (c *stepConn) readRequests(ctx context.Context, conn net.Conn) {
	in := remoteexec.NewDecoder(bufio.NewReader(conn))
	defer close(c.disconnected)
	closed := false
	closeRequests := func() {
		if !closed {
			closed = true
			close(c.requests)
		}
	}
	defer closeRequests()
	defer func() {
		if ctx.Err() == nil { // the supervisor is gone, so kill the step without a grace period
			c.stop(0)
		}
	}()
	for {
		kind, payload, err := in.Next()
		if err != nil {
			return
		}
		switch {
		case kind == frameRun && !closed:
			req := activeRequest{killNow: make(chan struct{}), once: new(sync.Once)}
			if json.Unmarshal(payload, &req.stepRequest) != nil {
				return
			}
			req.ctx, req.cancel = context.WithCancelCause(ctx)
			c.mu.Lock()
			c.current = &req
			c.mu.Unlock()
			select {
			case c.requests <- req:
			case <-c.done:
				return
			}
		case kind == frameStop:
			var grace time.Duration
			if json.Unmarshal(payload, &grace) != nil {
				return
			}
			c.stop(grace)
		case kind == frameClose:
			closeRequests()
		}
	}
}

// stop cancels the current request.
func (c *stepConn) stop(grace time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if req := c.current; req != nil {
		req.cancel(&Stop{Grace: grace})
		if grace <= 0 {
			req.once.Do(func() { close(req.killNow) })
		}
	}
}
