package https

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

const (
	firstByteTimeout = 10 * time.Second
	acceptRetryDelay = 100 * time.Millisecond
	tlsHandshake     = 0x16 // the record type with which every TLS connection starts
)

// splitter divides the connections of a listener into TLS and others, by their first byte.
type splitter struct {
	source        net.Listener
	secure, plain *connQueue
}

func newSplitter(source net.Listener) *splitter {
	return &splitter{source: source, secure: newConnQueue(source.Addr()), plain: newConnQueue(source.Addr())}
}

// run accepts connections until ctx is done, and then closes the source.
func (s *splitter) run(ctx context.Context) error {
	var pending sync.WaitGroup
	defer pending.Wait()
	defer context.AfterFunc(ctx, func() { _ = s.source.Close() })()
	for {
		conn, err := s.source.Accept()
		switch {
		case err == nil:
			pending.Go(func() { s.route(ctx, conn) })
		case ctx.Err() != nil:
			return nil
		case errors.Is(err, net.ErrClosed):
			return err
		default: // such as too many open files
			time.Sleep(acceptRetryDelay)
		}
	}
}

// route waits for the first byte of conn, and passes conn to the matching queue.
func (s *splitter) route(ctx context.Context, conn net.Conn) {
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	first := make([]byte, 1)
	_ = conn.SetReadDeadline(time.Now().Add(firstByteTimeout)) // if this fails, so does the read
	_, err := io.ReadFull(conn, first)
	if !stop() || err != nil || conn.SetReadDeadline(time.Time{}) != nil {
		_ = conn.Close()
		return
	}
	queue := s.plain
	if first[0] == tlsHandshake {
		queue = s.secure
	}
	select {
	case queue.conns <- &peekedConn{Conn: conn, unread: first}:
	case <-ctx.Done():
		_ = conn.Close()
	}
}

// peekedConn is a connection whose first bytes have already been read.
type peekedConn struct {
	net.Conn
	unread []byte
}

func (c *peekedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		return c.Conn.Read(p)
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

// connQueue is a listener whose connections come from a channel.
type connQueue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case conn := <-q.conns:
		return conn, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

func (q *connQueue) Addr() net.Addr { return q.addr }

// NetConn returns the underlying connection, as tls.Conn does. The API resets it to abort a response.
func (c *peekedConn) NetConn() net.Conn { return c.Conn }
