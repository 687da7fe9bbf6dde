package executor

// This file creates the engine's client.

import (
	"cmp"
	"fmt"
	"net/http"
	"time"

	"github.com/docker/go-connections/sockets"
	"github.com/moby/moby/client"
	"go.opentelemetry.io/otel/trace"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// defaultResponseTimeout is more than a working engine needs, even with a very busy disk.
const defaultResponseTimeout = 5 * time.Minute

// engineConn is an engine client and its transport, which the client does not expose.
type engineConn struct {
	*client.Client
	transport *http.Transport
}

// connect returns an engine client, which traces its calls if tracer is not nil. If the response headers do not
// arrive within responseTimeout, a call fails like a connection error; 0 means no timeout. Streamed bodies, such as
// events, are not limited.
func connect(host string, tracer trace.TracerProvider, responseTimeout time.Duration) (*engineConn, error) {
	host = cmp.Or(host, client.DefaultDockerHost)
	address, err := client.ParseHostURL(host)
	if err != nil {
		return nil, fmt.Errorf("connect to Docker engine: %w", err)
	}

	transport := tlstrust.NewTransport("")
	transport.Proxy = nil // ConfigureTransport sets it again for a TCP address
	transport.ResponseHeaderTimeout = responseTimeout
	if err := sockets.ConfigureTransport(transport, address.Scheme, address.Host); err != nil {
		return nil, fmt.Errorf("connect to Docker engine: %w", err)
	}

	opts := []client.Opt{
		client.WithHost(host), // must be first, because it rejects a custom transport
		client.WithHTTPClient(&http.Client{Transport: lenientTransport{transport}, CheckRedirect: client.CheckRedirect}),
	}
	if tracer != nil {
		opts = append(opts, client.WithTraceProvider(tracer))
	}

	api, err := client.New(opts...)
	if err != nil {
		return nil, fmt.Errorf("connect to Docker engine: %w", err)
	}
	return &engineConn{Client: api, transport: transport}, nil
}

// Close closes the idle connections.
func (c *engineConn) Close() error {
	c.transport.CloseIdleConnections()
	return nil
}
