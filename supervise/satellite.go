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
)

// satelliteSocket is the name of a satellite's socket in the SocketDir.
func stepContainerSocket(name string) string { return name + ".sock" }

// Satellite is the first process of a container in which some of a job's steps
// run: it takes orders from the job's own first process at the socket NAME.sock in
// the SocketsDir of dir, which all of the job's containers share. environ is what
// the image and the engine gave. It returns the exit code when all who came have
// left, or on StopSignal.
func StepContainer(ctx context.Context, name, dir string, environ []string) int {
	ctx, stop := withStopSignal(ctx)
	defer stop()
	if err := serveStepContainer(ctx, name, filepath.Join(dir, SocketsDir), environ); err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

func serveStepContainer(ctx context.Context, name, dir string, environ []string) error {
	if err := setNonDumpable(); err != nil {
		return err
	}
	l, closeFn, err := listen(dir, stepContainerSocket(name))
	if err != nil {
		return err
	}
	var reaping sync.WaitGroup // never waited for: it ends with this process
	r := newReaper()
	reaping.Go(r.run)
	a := &stepAgent{launcher: r, environ: environ, installLock: newInstallLock(), oom: newOOMTracker(), idle: make(chan struct{})}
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

// outpost is a satellite at work.
type stepAgent struct {
	launcher    launcher
	environ     []string
	installLock chan bool
	oom         *oomTracker

	mu    sync.Mutex
	conns int           // who is here
	idle  chan struct{} // closed when the last one has left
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

// visit is a connection, which belongs to one step.
type stepConn struct {
	enc          *frameEncoder
	requests     chan activeRequest // closed when no more come
	disconnected chan struct{}      // closed when the other side is gone
	done         chan struct{}      // closed when no order is taken any more

	mu      sync.Mutex
	current *activeRequest // the last order
}

// given is an order with what ends it.
type activeRequest struct {
	stepRequest
	ctx    context.Context
	cancel context.CancelCauseFunc
	now    chan struct{}
	once   *sync.Once
}

// serve runs what the connection orders, one after the other. When it ends, all
// that it started does.
func (a *stepAgent) serve(ctx context.Context, conn net.Conn) {
	defer func() { _ = conn.Close() }()
	c := &stepConn{enc: &frameEncoder{to: conn}, requests: make(chan activeRequest, 1), disconnected: make(chan struct{}), done: make(chan struct{})}
	var listening sync.WaitGroup
	listening.Go(func() { c.readRequests(ctx, conn) })
	defer listening.Wait()
	defer func() { _ = conn.Close() }()
	defer close(c.done)
	// Who waits for orders hears of the satellite's end by a read that ends.
	defer context.AfterFunc(ctx, func() { _ = conn.SetReadDeadline(time.Unix(1, 0)) })()
	out, err := openOutput(&frameSink{enc: c.enc})
	if err != nil {
		return
	}
	var hosts []*execHost
	for req := range c.requests {
		s := a.newHost(c, &req)
		hosts = append(hosts, s)
		res := s.runOnce(req.ctx, req.Index, &req.Step, req.Secrets, out)
		req.cancel(nil)
		resp := stepResponse{
			Status: res.status, Cause: res.cause, Exit: res.exitCode, Message: res.message, Command: res.command,
			CPU: res.usage.cpu, Peak: res.usage.peak, Container: peakMemory(),
		}
		if c.enc.sendJSON(frameResult, resp) != nil {
			break
		}
	}
	// What it left running may serve other steps, until the job has ended.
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
	for _, s := range hosts {
		s.killSessions()
	}
	if !closed {
		out.drain(time.Now().Add(drainTimeout))
		out.close()
	}
}

// copyOn goes on with what others print until the other side is gone.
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
		task: &req.Task, launcher: a.launcher, env: mergeEnv(a.environ, req.Task.Env), now: req.now, installLock: a.installLock, oom: a.oom,
		logf:    func(f string, args ...any) { _ = c.enc.send(frameLog, fmt.Appendf(nil, f, args...)) },
		started: func(_, pid int) { _ = c.enc.sendJSON(framePid, pid) },
	}
}

// listen takes what the other side tells until it is gone.
func (c *stepConn) readRequests(ctx context.Context, conn net.Conn) {
	in := frameDecoder{in: bufio.NewReader(conn)}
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
		if ctx.Err() == nil { // nobody waits for a step whose job has ended
			c.stop(0)
		}
	}()
	for {
		kind, payload, err := in.next()
		if err != nil {
			return
		}
		switch {
		case kind == frameRun && !closed:
			req := activeRequest{now: make(chan struct{}), once: new(sync.Once)}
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

// stop ends the order that is being run.
func (c *stepConn) stop(grace time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if req := c.current; req != nil {
		req.cancel(&Stop{Grace: grace})
		if grace <= 0 {
			req.once.Do(func() { close(req.now) })
		}
	}
}
