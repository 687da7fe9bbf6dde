// Package engineclient connects to a Docker engine, or to Podman.
//
// Invariant: an invalid address or port in a response never fails a call. The engine also lists containers and networks
// that are not narwhal's. Start reading at Connect.
package engineclient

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

// Conn is an engine client and its transport, which the client does not expose.
type Conn struct {
	*client.Client
	Transport *http.Transport
}

// Connect returns an engine client, which traces its calls if tracer is not nil. If the response headers do not
// arrive within responseTimeout, a call fails like a connection error; 0 means no timeout. Streamed bodies, such as
// events, are not limited.
func Connect(host string, tracer trace.TracerProvider, responseTimeout time.Duration) (*Conn, error) {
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
	return &Conn{Client: api, Transport: transport}, nil
}

// Close closes the idle connections.
func (c *Conn) Close() error {
	c.Transport.CloseIdleConnections()
	return nil
}
