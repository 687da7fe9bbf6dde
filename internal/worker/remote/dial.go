package remote

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/worker/tunnel"
)

const (
	dialTimeout = 15 * time.Second
	// nextURLAfter is how long a URL may take before the next one is also tried.
	nextURLAfter = 2 * time.Second
)

// newTransport returns the transport for the requests that open tunnels. It uses the proxy in the environment.
func newTransport() *http.Transport {
	transport := tlstrust.NewTransport("")
	// The tunnel's own TLS authenticates the cluster, so nodes need no certificate that this host trusts.
	transport.TLSClientConfig = &tls.Config{InsecureSkipVerify: true, MinVersion: tls.VersionTLS12}
	transport.ForceAttemptHTTP2, transport.Protocols = false, nil // HTTP/2 has no upgrades
	transport.MaxIdleConnsPerHost, transport.ReadBufferSize, transport.WriteBufferSize = -1, 1024, 1024
	return transport
}

// urls returns the URLs in the order in which to try them. Those of --join are never later than second, because the
// others may be unreachable.
func (c *Client) urls() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.knownURLs(c.preferred)
}

// knownURLs returns all URLs once, after the given one unless that is empty. The caller holds c.mu.
func (c *Client) knownURLs(first string) (urls []string) {
	for _, url := range slices.Concat([]string{first}, c.cfg.URLs, c.identity.Welcome.Nodes) {
		if url != "" && !slices.Contains(urls, url) {
			urls = append(urls, url)
		}
	}
	return urls
}

// preferNext makes new tunnels end at another node, in case the current one is cut off or has a full disk.
func (c *Client) preferNext() {
	c.mu.Lock()
	urls := c.knownURLs("")
	c.preferred = urls[(slices.Index(urls, c.preferred)+1)%len(urls)]
	c.mu.Unlock()
	c.peers.Close()
}

// dial opens a tunnel to the first node that responds. It returns tunnel.ErrWrongCluster only if all URLs do,
// because another cluster may have taken over the address of a removed node.
func (c *Client) dial(ctx context.Context) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	type result struct {
		index int
		conn  net.Conn
		err   error
	}

	urls := c.urls()
	results, errs := make(chan result), make([]error, len(urls))
	var winner net.Conn
	var dials sync.WaitGroup
	defer dials.Wait()
	for started, pending := 0, 0; pending > 0 || winner == nil && started < len(urls); {
		var next <-chan time.Time
		if winner == nil && started < len(urls) {
			i := started
			dials.Go(func() {
				conn, err := c.dialURL(ctx, urls[i])
				results <- result{i, conn, err}
			})
			started, pending, next = started+1, pending+1, time.After(nextURLAfter)
		}
		select {
		case <-next:
		case r := <-results:
			pending--
			switch errs[r.index] = r.err; {
			case r.err != nil:
			case winner != nil:
				_ = r.conn.Close()
			default:
				winner = r.conn
				cancel()
				c.mu.Lock()
				c.preferred = urls[r.index]
				c.mu.Unlock()
			}
		}
	}
	if winner != nil {
		return winner, nil
	}

	return nil, c.dialError(errs)
}

// dialError summarizes the errors of all URLs.
func (c *Client) dialError(errs []error) error {
	wrong := slices.IndexFunc(errs, isWrongCluster)
	if wrong < 0 {
		return errs[0]
	}

	err := errs[wrong]
	if other := slices.IndexFunc(errs, func(err error) bool { return !isWrongCluster(err) }); other >= 0 {
		err = fmt.Errorf("%w; %s", errs[other], err.Error())
	}

	// The worker never returns to an older key: it cannot distinguish a restored cluster from a host with exposed keys.
	mayHaveRotated := c.token == nil || c.token.Pin != c.currentIdentity().Welcome.Pin
	if mayHaveRotated {
		err = fmt.Errorf("%w; if you have restored a backup from before a key rotation, stop this worker, delete %s, "+
			"and start it with its token", err, c.cfg.Dir)
	}
	return err
}

func isWrongCluster(err error) bool { return errors.Is(err, tunnel.ErrWrongCluster) }

func (c *Client) dialURL(ctx context.Context, url string) (net.Conn, error) {
	raw, err := c.upgrade(ctx, url)
	if err != nil {
		return nil, fmt.Errorf("connect to %s: %w", url, err)
	}

	c.mu.Lock()
	conn := tls.Client(raw, tunnel.ClientTLS(c.identity.Welcome.Pin, c.identity.Key, c.cert))
	c.mu.Unlock()

	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, fmt.Errorf("connect to %s: %w", url, err)
	}
	return conn, nil
}

// upgrade returns the connection of a request that a node has upgraded.
func (c *Client) upgrade(ctx context.Context, url string) (conn net.Conn, err error) {
	// The response's body has no deadlines. It has no data either, because the node waits for the TLS handshake.
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(info httptrace.GotConnInfo) { conn = info.Conn }})
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url+tunnel.ConnectPath, nil)
	if err != nil {
		return nil, err
	}
	tunnel.SetUpgrade(req)
	resp, err := c.transport.RoundTrip(req) //nolint:bodyclose // the caller closes the connection
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w; check that --join has the API port, and not the cluster port", err)
	}
	if err != nil {
		return nil, err
	}
	if resp.StatusCode == http.StatusSwitchingProtocols {
		return conn, nil
	}
	defer func() { _ = resp.Body.Close() }()
	return nil, upgradeError(resp)
}

func upgradeError(resp *http.Response) error {
	switch status := resp.StatusCode; {
	case status == http.StatusUpgradeRequired:
		return errors.New("a proxy has dropped the connection upgrade; it must use HTTP/1.1, and pass the headers Upgrade and Connection")
	case status/100 == 3:
		return fmt.Errorf("it redirects to %.200q; use the final address in --join", resp.Header.Get("Location"))
	case status == http.StatusUnauthorized, status == http.StatusNotFound, status == http.StatusOK:
		return fmt.Errorf("it responds with status %d, so it is not the API of a node that supports workers; check --join", status)
	}
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 200)) // the status is enough
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/html") {
		text = nil
	}
	return fmt.Errorf("it responds with status %d %s", resp.StatusCode, display.Line(string(text), len(text)))
}

// open returns a connection to a node that is upgraded for one of the tunnel's streams.
func (c *Client) open(ctx context.Context, node fsm.NodeID, path string) (net.Conn, error) {
	conn, err := c.dial(ctx)
	if err != nil {
		return nil, err
	}
	return tunnel.Upgrade(ctx, conn, node, path)
}

// gateways implements peer.Cluster. Each connection is a tunnel, and the node at its end forwards the requests.
type gateways struct{ c *Client }

func (g gateways) Self() fsm.NodeID         { return g.c.id }
func (gateways) Leader() (fsm.NodeID, bool) { return tunnel.Leader, true }
func (gateways) Members() []peer.Member     { return nil }
func (gateways) Changed() <-chan struct{}   { return nil }

func (g gateways) Dial(ctx context.Context, _ fsm.NodeID) (net.Conn, error) { return g.c.dial(ctx) }
