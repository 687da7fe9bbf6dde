package enginesocket

// This file is the supervisor's side.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/job/portrelay"
)

// stopTimeout limits how long Close waits for the engine's processes to end.
const stopTimeout = 30 * time.Second

// Socket is a job's Docker socket.
type Socket struct {
	dir    string
	ctx    context.Context // ends at Close
	cancel context.CancelFunc
	fail   func(*Failure)

	relays         *portrelay.Group
	closeListeners []func()
	background     sync.WaitGroup

	want   func()        // closes wanted
	wanted chan struct{} // closed by the first client
	ready  chan struct{} // closed when the engine is running
}

// Listen creates the sockets ClientFile and StepClientFile in dir. It calls fail if the engine does not start or stops by
// itself, at the latest during Close.
func Listen(ctx context.Context, dir string, fail func(*Failure)) (*Socket, error) {
	s := &Socket{
		dir: dir, fail: fail, relays: portrelay.NewGroup(ctx),
		wanted: make(chan struct{}), ready: make(chan struct{}),
	}
	s.ctx, s.cancel = context.WithCancel(context.WithoutCancel(ctx)) // cleanup steps use the engine
	s.want = sync.OnceFunc(func() { close(s.wanted) })

	listeners := make(map[string]net.Listener)
	for _, name := range []string{ClientFile, StepClientFile, nodeFile} {
		l, closeListener, err := jobsocket.Listen(dir, name)
		if err != nil {
			s.Close()
			return nil, err
		}
		listeners[name] = l
		s.closeListeners = append(s.closeListeners, closeListener)
	}

	s.relays.Serve(listeners[ClientFile], s.dialer(SidecarFile))
	s.relays.Serve(listeners[StepClientFile], s.dialer(StepSidecarFile))
	s.background.Go(func() { s.run(listeners[nodeFile]) })
	return s, nil
}

// Link makes a socket available at StandardPath of the caller's container. That needs root.
func Link(socket string) error {
	if err := os.MkdirAll(filepath.Dir(StandardPath), 0o755); err != nil {
		return err
	}
	if err := os.Remove(StandardPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.Symlink(socket, StandardPath)
}

// Used reports whether a client has connected.
func (s *Socket) Used() bool {
	select {
	case <-s.wanted:
		return true
	default:
		return false
	}
}

// Close stops the engine, and returns when its containers have ended.
func (s *Socket) Close() {
	s.cancel()
	for _, closeListener := range s.closeListeners {
		closeListener()
	}

	s.relays.Close()
	s.background.Wait()
}

// dialer returns a function that connects a client to one of the sidecar's sockets, when the engine is running.
func (s *Socket) dialer(name string) portrelay.Dial {
	return func(ctx context.Context, _ string) (net.Conn, error) {
		s.want()
		select {
		case <-s.ready:
			return jobsocket.Dial(ctx, filepath.Join(s.dir, name))
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// run starts the engine when a client needs it, and holds it until Close.
func (s *Socket) run(nodes net.Listener) {
	select {
	case <-s.wanted:
	case <-s.ctx.Done():
		return
	}

	err := s.request(nodes)
	if err == nil {
		s.background.Go(func() { dismiss(nodes) })
		err = s.hold()
	}

	if failure, ok := errors.AsType[*Failure](err); ok {
		s.fail(failure)
	} else if s.ctx.Err() == nil {
		s.fail(&Failure{Message: fmt.Sprintf("its container has stopped: %v", err)})
	}
}

// request asks the node to start the sidecar. If the node's process exits meanwhile, it asks the next one.
func (s *Socket) request(nodes net.Listener) error {
	for {
		conn, err := nodes.Accept()
		if err != nil {
			return err
		}

		release := context.AfterFunc(s.ctx, func() { _ = conn.Close() })
		if _, err = conn.Write([]byte{'\n'}); err == nil {
			err = ReadStatus(json.NewDecoder(conn))
		}
		release()
		_ = conn.Close()

		if _, failed := errors.AsType[*Failure](err); failed || err == nil {
			return err
		}
	}
}

// dismiss tells restarted nodes that the engine is already running.
func dismiss(nodes net.Listener) {
	for {
		conn, err := nodes.Accept()
		if err != nil {
			return
		}
		_ = conn.Close()
	}
}

// hold keeps the first connection to the sidecar, and returns when the engine has stopped.
func (s *Socket) hold() error {
	conn, err := jobsocket.Dial(s.ctx, filepath.Join(s.dir, SidecarFile))
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(s.ctx, func() {
		_ = conn.(*net.UnixConn).CloseWrite()
		_ = conn.SetReadDeadline(time.Now().Add(stopTimeout))
	})()

	close(s.ready)
	return ReadStatus(json.NewDecoder(conn))
}
