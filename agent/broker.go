package agent

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"sync"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

const (
	heartbeat         = 10 * time.Second
	dialTimeout       = 10 * time.Second
	closeTimeout      = time.Second
	minReconnectDelay = 200 * time.Millisecond
	maxReconnectDelay = 10 * time.Second
	// errorBuffer is the capacity of channels that receive close notifications. A full channel would block the AMQP
	// client's reader.
	errorBuffer = 2
)

// consumerHeartbeat is the heartbeat of connections that consume commits. The queue has a single active consumer, so one
// whose link is cut blocks it until RabbitMQ closes the connection, after two to three times this duration.
const consumerHeartbeat = time.Second

// rolePublish names the only connection that consumes nothing.
const rolePublish = "publish"

// Broker configures the connection to RabbitMQ and the names of narwhal's exchanges and queues.
type Broker struct {
	// URL is amqp://user:password@host:port/vhost, or amqps://. Several URLs are separated by commas or white space.
	// A Publisher uses one broker at a time and fails over to the next; a Consumer reads from all of them.
	URL string
	// Prefix starts the name of every exchange and queue, so that several clusters can share a broker. Default:
	// "narwhal".
	Prefix string
	// Name is the connection name that RabbitMQ shows, usually the node's name.
	Name string
	// TLS is used with amqps. Default: the system's root certificates.
	TLS *tls.Config
	// PublishTimeout limits the wait for a publisher confirm, including any reconnect. After it, the forge is asked
	// to retry. Forges time out after 10 s. Default: 5 s.
	PublishTimeout time.Duration
}

// Validate returns an error if b is invalid.
func (b Broker) Validate() error {
	urls := b.URLs()
	if len(urls) == 0 {
		return errBrokerURL
	}
	for i, text := range urls {
		if _, err := parseBrokerURL(text); err != nil {
			return fmt.Errorf("broker %d of %d: %w", i+1, len(urls), err)
		}
	}
	if len(b.Prefix) > 100 || len(b.Name) > 100 {
		return errors.New("RabbitMQ prefix and name must be at most 100 bytes each")
	}
	return nil
}

func (b Broker) withDefaults() Broker {
	if b.Prefix == "" {
		b.Prefix = "narwhal"
	}
	if b.PublishTimeout == 0 {
		b.PublishTimeout = 5 * time.Second
	}
	return b
}

// session uses one connection to the broker at url until it fails. It calls ready once it is set up, which resets the
// reconnect delay.
type session func(ctx context.Context, url string, conn *amqp.Connection, ready func()) error

// runWithReconnect dials and runs a session until ctx is done. After a failure it calls failed, unless that is nil,
// and moves on to the next broker. It backs off once all brokers have failed. It returns after all its goroutines
// have exited.
func (b Broker) runWithReconnect(ctx context.Context, role string, log *slog.Logger, run session, failed func(error)) {
	delays := backoff.Exponential{First: minReconnectDelay, Max: maxReconnectDelay}
	brokers := b.split()
	for attempt := 1; ctx.Err() == nil; attempt++ {
		next := brokers[(attempt-1)%len(brokers)]
		log := log.With("role", role, "broker", brokerAddress(next.URL))
		err := next.connect(ctx, role, run, func() {
			delays.Reset()
			log.Info("connected to RabbitMQ")
		})
		if ctx.Err() != nil {
			return
		}
		if failed != nil {
			failed(err)
		}
		var delay time.Duration
		if attempt%len(brokers) == 0 {
			wait := delays.Next()
			delay = wait/2 + rand.N(wait/2+1)
		}
		log.Warn("RabbitMQ connection failed", "error", err, "retry_in", delay)
		backoff.Sleep(ctx, delay)
	}
}

// connect dials and runs one session. The session's context is canceled when the connection closes.
func (b Broker) connect(ctx context.Context, role string, run session, ready func()) error {
	conn, raw, err := b.dial(ctx, role)
	if err != nil {
		return fmt.Errorf("open connection: %w", err)
	}
	closed := conn.NotifyClose(make(chan *amqp.Error, errorBuffer))
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var watch sync.WaitGroup
	watch.Go(func() {
		select {
		case err, ok := <-closed:
			if ok && err != nil {
				cancel(err)
			} else {
				cancel(amqp.ErrClosed)
			}
		case <-ctx.Done():
			closeConnection(conn, raw)
		}
	})
	err = run(ctx, b.URL, conn, ready)
	if cause := context.Cause(ctx); cause != nil {
		err = cause // more informative than a "channel closed" error
	}
	cancel(nil)
	watch.Wait()
	closeConnection(conn, raw)
	return err
}

// dial opens a connection. Canceling ctx aborts both the dial and the handshake.
func (b Broker) dial(ctx context.Context, role string) (*amqp.Connection, net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	var raw net.Conn
	stopWatching := func() bool { return true }
	defer func() { stopWatching() }()

	interval := consumerHeartbeat
	if role == rolePublish {
		interval = heartbeat
	}

	conn, err := amqp.DialConfig(b.URL, amqp.Config{
		Heartbeat:       interval,
		Properties:      amqp.Table{"connection_name": b.Name + " " + role, "product": "narwhal"},
		TLSClientConfig: b.TLS.Clone(),
		Dial: func(network, addr string) (net.Conn, error) {
			var err error
			if raw, err = new(net.Dialer).DialContext(ctx, network, addr); err != nil {
				return nil, err
			}
			stopWatching = context.AfterFunc(ctx, func() { _ = raw.Close() })
			return graceConn{Conn: raw, grace: heartbeat - interval}, nil
		},
	})
	if err != nil {
		if raw != nil {
			_ = raw.Close() // the client leaves it open after a failed handshake
		}
		return nil, nil, err
	}
	return conn, raw, nil
}

// graceConn extends the read deadlines that the AMQP client derives from the heartbeat. Only the broker must detect a cut
// link quickly. Reconnecting to a broker that is merely slow would use up the delivery limit of messages.
type graceConn struct {
	net.Conn
	grace time.Duration
}

func (c graceConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(c.grace)
	}
	return c.Conn.SetReadDeadline(t)
}

// closeConnection tries a graceful close and then closes the socket. A broker that blocks publishers stops reading,
// so it never completes a graceful close.
func closeConnection(conn *amqp.Connection, raw net.Conn) {
	_ = conn.CloseDeadline(time.Now().Add(closeTimeout))
	_ = raw.Close()
}
