package link

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// Leaders reports the current leader, as far as this node knows.
type Leaders interface {
	// Leader returns the leader's ID. ok is false if no leader is known.
	Leader() (id fsm.NodeID, ok bool)
	// Changed returns a channel that is closed when the result of Leader next changes.
	Changed() <-chan struct{}
}

// Session runs the node's side of one stream. The stream ends when it returns. ctx is canceled when another node
// becomes the leader.
type Session func(ctx context.Context, s NodeStream) error

// ClientConfig configures a Client. All fields are required.
type ClientConfig struct {
	Leaders Leaders
	// Dial connects to a node with mutual TLS and verifies that its identity is id.
	Dial func(ctx context.Context, id fsm.NodeID) (net.Conn, error)
	Log  *slog.Logger
}

// Client maintains a stream to the current leader.
type Client struct {
	cfg   ClientConfig
	codec codec
}

// NewClient returns a Client. It starts no goroutines.
func NewClient(cfg ClientConfig) (*Client, error) {
	c, err := newCodec()
	if err != nil {
		return nil, err
	}
	return &Client{cfg: cfg, codec: c}, nil
}

const (
	firstDelay = 50 * time.Millisecond
	maxDelay   = 2 * time.Second
)

// Run runs one session at a time with the leader, until ctx is done. It reconnects immediately when the leader
// changes, and with jittered exponential backoff after a stream breaks.
func (c *Client) Run(ctx context.Context, session Session) error {
	retry := backoff.Exponential{First: firstDelay, Max: maxDelay}
	for ctx.Err() == nil {
		changed := c.cfg.Leaders.Changed() // before Leader, so that no change is missed
		leader, ok := c.cfg.Leaders.Leader()
		if !ok {
			waitChange(ctx, changed, 0)
			continue
		}
		responded, err := c.runSession(ctx, leader, session)
		if ctx.Err() != nil {
			break
		}
		if responded {
			retry.Reset()
		}
		delay := retry.Next()
		level := slog.LevelInfo
		if errors.Is(err, ErrNotLeader) || currentLeader(c.cfg.Leaders) != leader {
			level = slog.LevelDebug // an election is in progress
		}
		c.cfg.Log.Log(ctx, level, "stream to the leader ended", "leader", leader, "error", err)
		if currentLeader(c.cfg.Leaders) == leader {
			waitChange(ctx, changed, delay/2+rand.N(delay/2)) // jitter
		}
	}
	return nil
}

func currentLeader(l Leaders) fsm.NodeID {
	id, _ := l.Leader()
	return id
}

// waitChange waits for a change of leader, for at most d. If d is zero, there is no time limit.
func waitChange(ctx context.Context, changed <-chan struct{}, d time.Duration) {
	var limit <-chan time.Time
	if d > 0 {
		t := time.NewTimer(d)
		defer t.Stop()
		limit = t.C
	}
	select {
	case <-ctx.Done():
	case <-changed:
	case <-limit:
	}
}

// runSession runs one session and ends it when another node becomes the leader. responded is true if the leader sent
// at least one message.
func (c *Client) runSession(ctx context.Context, leader fsm.NodeID, session Session) (responded bool, err error) {
	ctx, cancel := context.WithCancel(ctx)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		defer cancel()
		for ctx.Err() == nil {
			changed := c.cfg.Leaders.Changed()
			// Keep the stream if no leader is known. The old leader closes it when it loses leadership.
			if id, ok := c.cfg.Leaders.Leader(); ok && id != leader {
				return
			}
			waitChange(ctx, changed, 0)
		}
	})
	conn, closeConn, err := c.connect(ctx, leader)
	if err != nil {
		return false, err
	}
	defer closeConn()
	grpcStream, err := conn.NewStream(ctx, &streamDesc, methodName)
	if err != nil {
		return false, fmt.Errorf("open stream to %s: %w", leader, fromStatus(err))
	}
	s := &nodeStream{grpc: grpcStream, close: cancel, responded: make(chan struct{})}
	err = session(ctx, s)
	select {
	case <-s.responded:
		responded = true
	default:
	}
	return responded, err
}

// connect dials the leader itself and then passes the connection to gRPC, so that a dial error is reported
// immediately and unchanged. gRPC cannot redial; Run does that.
func (c *Client) connect(ctx context.Context, leader fsm.NodeID) (conn *grpc.ClientConn, closeAll func(), err error) {
	dialCtx, cancel := context.WithTimeout(ctx, handshakeTimeout)
	defer cancel()
	raw, err := c.cfg.Dial(dialCtx, leader)
	if err != nil {
		return nil, nil, fmt.Errorf("dial leader %s: %w", leader, err)
	}
	var once sync.Once
	dialOnce := func(context.Context, string) (conn net.Conn, err error) {
		err = net.ErrClosed
		once.Do(func() { conn, err = raw, nil })
		return conn, err
	}
	conn, err = grpc.NewClient("passthrough:///leader",
		grpc.WithContextDialer(dialOnce),
		grpc.WithTransportCredentials(passthroughCreds{}),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(c.codec),
			grpc.MaxCallRecvMsgSize(MaxMessage), grpc.MaxCallSendMsgSize(MaxMessage)),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: keepaliveTime, Timeout: keepaliveTimeout}),
		grpc.WithDisableServiceConfig(),
		grpc.WithDisableRetry(),
		grpc.WithIdleTimeout(0),
	)
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("set up stream to %s: %w", leader, err), raw.Close())
	}
	return conn, func() {
		_ = conn.Close()
		_ = raw.Close() // gRPC may never have taken ownership of it
	}, nil
}
