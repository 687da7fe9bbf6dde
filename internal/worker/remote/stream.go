package remote

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
)

// stream implements link.NodeStream. It also handles the messages that are not for the runner.
type stream struct {
	c          *Client
	ctx        context.Context // of the session
	wire       *tunnel.Stream[tunnel.Up, tunnel.Down]
	responded  atomic.Bool
	superseded atomic.Bool
	heard      atomic.Pointer[time.Time] // when the last message arrived, or else when the worker began to connect
	callbacks  sync.WaitGroup
}

// Send implements link.NodeStream. It sends each report alone, to stay within the leader's limit.
func (s *stream) Send(up *link.Up) error {
	c := s.c
	c.mu.Lock()
	message := tunnel.Up{Link: &link.Up{Hello: up.Hello, Beat: up.Beat}, Stop: c.mode}
	if up.Hello != nil {
		message.Key, message.HadJob = c.identity.SealKey, c.identity.HadJob
		message.Process, message.Resumed = c.process, c.resumed.Load()
	}
	c.mu.Unlock()
	var err error
	if up.Hello != nil || up.Beat != nil {
		err = s.wire.Send(&message)
	}
	for i := 0; i < len(up.Reports) && err == nil; i++ {
		err = s.wire.Send(&tunnel.Up{Link: &link.Up{Reports: up.Reports[i : i+1]}})
	}
	if up.Hello != nil {
		c.mu.Lock()
		c.stream = s
		c.mu.Unlock()
	}
	return err
}

// Recv implements link.NodeStream.
func (s *stream) Recv() (*link.Down, error) {
	for {
		down, err := s.wire.Recv()
		if err != nil {
			return nil, err
		}
		if down.Superseded {
			s.superseded.Store(true)
			return nil, io.EOF
		}
		s.responded.Store(true)
		s.c.resumed.Store(true)
		s.heard.Store(new(time.Now()))
		s.handle(down)
		if down.Link != nil {
			return down.Link, nil
		}
	}
}

func (s *stream) handle(down *tunnel.Down) {
	c := s.c
	if down.Spread > 0 {
		c.spread.Store(int64(down.Spread))
	}
	var err error
	if w := down.Welcome; w != nil {
		err = c.setWelcome(*w)
	}
	if down.Spent && (down.Done || !c.currentIdentity().HadJob) {
		err = c.update(func(id *identity) { id.HadJob, id.Spent = true, down.Done })
	}
	if err != nil {
		c.cfg.Log.Warn("cannot save a change of the identity", "error", err)
	}
	if down.Callback != nil {
		s.callbacks.Go(func() { c.callBack(s.ctx, *down.Callback) })
	}
	if down.Done {
		c.doneOnce.Do(func() { close(c.done) })
	}
}

// Close implements link.NodeStream.
func (s *stream) Close() { s.wire.Close() }

// callBack connects to a node that wants to send requests to this worker.
func (c *Client) callBack(ctx context.Context, to tunnel.Callback) {
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	conn, err := c.open(ctx, to.Node, tunnel.CallbackPath+to.Nonce)
	if err != nil {
		c.cfg.Log.Debug("cannot connect to a node that has asked for a log or a shell", "node", to.Node, "error", err)
		return
	}
	c.callbacks.Add(ctx, conn)
}
