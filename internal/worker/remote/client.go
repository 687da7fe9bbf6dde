package remote

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/errmark"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/tunnel"
	"github.com/codepr/narwhal/link"
)

// ErrFinal marks an error that a restart of the worker cannot fix.
var ErrFinal = errors.New("cannot run this worker")

// ClientConfig configures a Client.
type ClientConfig struct {
	URLs  []string // of nodes, or of a proxy in front of them, without a final slash
	Token string   // may be empty if Dir has the identity of an earlier start
	Dir   string   // if it is empty, the identity is not stored
	Log   *slog.Logger
}

// Client is a worker's connection to its cluster. It implements runner.Leader.
type Client struct {
	cfg       ClientConfig
	id        fsm.NodeID
	token     *tunnel.Token // nil if there is none
	transport *http.Transport
	peers     *peer.Client
	callbacks *tunnel.Listener
	done      chan struct{} // closed when the leader lets the worker exit
	doneOnce  sync.Once
	spread    atomic.Int64 // the last tunnel.Down.Spread
	process   string       // see tunnel.Up.Process
	resumed   atomic.Bool

	mu        sync.Mutex
	identity  identity
	cert      []byte
	preferred string // the URL that worked last
	mode      tunnel.StopMode
	stream    *stream // the last one that has sent its hello
}

// NewClient loads or creates the worker's identity. It starts no goroutines. The caller must call Close.
func NewClient(cfg ClientConfig) (_ *Client, err error) {
	c := &Client{cfg: cfg, transport: newTransport(), callbacks: tunnel.NewListener(), done: make(chan struct{})}
	c.process = strconv.FormatUint(rand.Uint64(), 36)
	if cfg.Token != "" {
		token, err := tunnel.ParseToken(cfg.Token)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrFinal, err)
		}
		c.token = &token
	}
	if c.identity, err = openIdentity(cfg.Dir, c.token); err != nil {
		return nil, err
	}
	c.id, c.cert, c.peers = c.identity.caller().ID(), c.identity.Welcome.Cert, peer.New(gateways{c})
	if c.cert == nil {
		if c.cert, err = tunnel.SelfSigned(c.identity.Key); err != nil {
			return nil, err
		}
	}
	return c, c.identity.save(cfg.Dir) // first, so that the key that uses up a single-use token is never lost
}

// ID returns the ID that the worker's hello must have.
func (c *Client) ID() fsm.NodeID { return c.id }

// Close closes the idle connections.
func (c *Client) Close() { c.peers.Close() }

func (c *Client) currentIdentity() identity {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.identity
}

const (
	firstDelay = 100 * time.Millisecond
	maxDelay   = 2 * time.Second
	// openTimeout includes a tunnel's handshakes and an election.
	openTimeout = 20 * time.Second
	// failuresPerNode is how many streams in a row may fail before the worker tries another node.
	failuresPerNode = 3
	// silentAfter is the silence after which one failure is enough. More would take longer than the lease of a job.
	silentAfter = link.DefaultBeat * 3 / 2
)

// Join gets the worker's first certificate, unless it has one. It retries until the cluster responds.
func (c *Client) Join(ctx context.Context) error {
	return c.retry(ctx, "cannot join the cluster; retrying", func() (progress, finished bool, err error) {
		if c.currentIdentity().Welcome.Cert == nil {
			err = c.join(ctx)
		}
		if errors.Is(err, tunnel.ErrWrongCluster) {
			err = fmt.Errorf("%w: %w", ErrFinal, err)
		}
		return false, err == nil, err
	})
}

// Run runs one session at a time with the leader, until ctx is done. It fails only with ErrFinal.
func (c *Client) Run(ctx context.Context, session link.Session) error {
	err := c.retry(ctx, "no stream to the leader; retrying", func() (progress, finished bool, err error) {
		progress, err = c.runSession(ctx, session)
		if hasCode(err, tunnel.CodeCertificate) {
			err = c.join(ctx)
			progress = err == nil
		}
		return progress, false, err
	})
	if ctx.Err() != nil {
		return nil
	}
	return err
}

// retry calls attempt until it has finished, fails with a final error, or ctx is done.
func (c *Client) retry(ctx context.Context, message string, attempt func() (progress, finished bool, err error)) error {
	delays := backoff.Exponential{First: firstDelay, Max: maxDelay}
	var logged time.Time
	for failures := 1; ; failures++ {
		progress, finished, err := attempt()
		var spread time.Duration
		switch {
		case finished || errors.Is(err, ErrFinal):
			return err
		case hasCode(err, tunnel.CodeRevoked):
			status, _ := errors.AsType[*peer.StatusError](err)
			return errmark.With(status, ErrFinal)
		case ctx.Err() != nil:
			return ctx.Err()
		case progress:
			delays.Reset()
			failures, logged, spread = 0, time.Time{}, time.Duration(c.spread.Load())
			c.cfg.Log.Info("stream to the leader ended", "reason", err)
		case time.Since(logged) > time.Minute:
			logged = time.Now()
			c.cfg.Log.Warn(message, "error", err)
		}
		if failures > 0 && failures%failuresPerNode == 0 {
			c.preferNext()
		}
		delay := delays.Next()
		backoff.Sleep(ctx, delay/2+rand.N(max(delay/2, spread)))
	}
}

func hasCode(err error, code string) bool {
	status, ok := errors.AsType[*peer.StatusError](err)
	return ok && status.Code == code
}

// join exchanges the token for a certificate.
func (c *Client) join(ctx context.Context) error {
	if c.token == nil {
		return fmt.Errorf("%w: its certificate is no longer valid; start it with its --token-file", ErrFinal)
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	welcome, err := tunnel.JoinCall.On(ctx, c.peers, tunnel.Leader, tunnel.JoinRequest{Secret: c.token.Secret})
	if err != nil {
		return err
	}
	return c.setWelcome(welcome)
}

func (c *Client) setWelcome(w tunnel.Welcome) error {
	return c.update(func(id *identity) {
		id.Welcome = w
		c.cert = w.Cert
	})
}

// update changes and saves the identity.
func (c *Client) update(change func(*identity)) error {
	defer c.peers.Close() // the idle connections may have the old certificate
	c.mu.Lock()
	defer c.mu.Unlock()
	change(&c.identity)
	return c.identity.save(c.cfg.Dir)
}

// runSession runs one stream. responded is true if the leader has sent a message.
func (c *Client) runSession(ctx context.Context, session link.Session) (responded bool, err error) {
	s := &stream{c: c}
	s.heard.Store(new(time.Now()))
	defer func() {
		if time.Since(*s.heard.Load()) >= silentAfter {
			c.preferNext()
		}
	}()
	opening, cancel := context.WithTimeout(ctx, openTimeout)
	conn, err := c.open(opening, tunnel.Leader, tunnel.StreamPath)
	cancel()
	if err != nil {
		return false, err
	}
	ctx, cancel = context.WithCancel(ctx)
	s.ctx, s.wire = ctx, tunnel.WorkerEnd(conn)
	defer s.callbacks.Wait()
	defer cancel()
	defer s.Close()
	defer context.AfterFunc(ctx, s.Close)()
	if err = session(ctx, s); s.superseded.Load() {
		err = fmt.Errorf("%w: a worker has started from another copy of %s; delete the directory, and keep it out of "+
			"machine images and snapshots", ErrFinal, c.cfg.Dir)
	}
	return s.responded.Load(), err
}

// announceStop tells the leader that the worker is stopping. c.done is closed when it may.
func (c *Client) announceStop(mode tunnel.StopMode) {
	c.mu.Lock()
	s := c.stream
	c.mode = mode
	c.mu.Unlock()
	if s != nil {
		_ = s.wire.Send(&tunnel.Up{Stop: mode}) // each heartbeat repeats it
	}
}
