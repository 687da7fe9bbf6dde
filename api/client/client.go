// Package client is the Go client for a cluster's REST API. It tries the node addresses in turn, follows redirects
// to the leader and resumes broken streams. The request and response types are in package api.
//
// Invariant: the token is sent only to the configured addresses, and to hosts that one of them named as the leader
// or, for streams, as another node of the cluster.
//
// Start reading at Client.send.
package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

// ErrUnreachable is returned when no address responds.
var ErrUnreachable = errors.New("no node is reachable")

// errLeaderUnreachable means that a node redirected to a leader that does not respond. The leader may have failed,
// with no successor elected yet.
var errLeaderUnreachable = errors.New("the leader is unreachable")

// errInsecureRedirect is returned instead of following a redirect that would expose the token.
var errInsecureRedirect = errors.New("refusing a redirect from https to http")

const (
	maxRedirects        = 3
	maxResponseSize     = 64 << 20 // bytes of JSON
	maxProblemSize      = 64 << 10
	defaultRetryTimeout = 15 * time.Second
	retryInterval       = 500 * time.Millisecond
)

// Config configures a Client.
type Config struct {
	// Addrs are base URLs of nodes, such as "http://127.0.0.1:9797". One is enough.
	Addrs []string
	// Token is the API token, nwa_….
	Token string
	// Patience is the retry timeout: how long idempotent requests are retried while the cluster has no leader. The
	// default is 15s.
	Patience time.Duration
	// Transport replaces the HTTP transport, for example to trust a private CA. The default is NewTransport(nil).
	Transport http.RoundTripper
}

// Client calls the API of one cluster. It is safe for concurrent use.
type Client struct {
	addrs        []*url.URL
	token        string
	retryTimeout time.Duration
	http         *http.Client
	lastIndex    atomic.Uint64              // highest Raft index in any response; reads wait for it
	wrote        atomic.Bool                // a write has succeeded
	discovered   atomic.Pointer[[]*url.URL] // nodes found by discoverNodes; nil before that
}

// New returns a client. It does not open a connection.
func New(config Config) (*Client, error) {
	c := &Client{token: config.Token, retryTimeout: config.Patience}
	if c.retryTimeout == 0 {
		c.retryTimeout = defaultRetryTimeout
	}
	for _, addr := range config.Addrs {
		if !strings.Contains(addr, "://") {
			addr = "http://" + addr
		}
		u, err := url.Parse(strings.TrimRight(addr, "/"))
		if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil || u.RawQuery != "" {
			return nil, fmt.Errorf("invalid address %q: want a URL such as http://127.0.0.1:9797", addr)
		}
		c.addrs = append(c.addrs, u)
	}
	if len(c.addrs) == 0 {
		return nil, errors.New("no node address is configured")
	}
	transport := config.Transport
	if transport == nil {
		transport = NewTransport(nil)
	}
	c.http = &http.Client{
		Transport:     transport,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return c, nil
}

// NewKey returns a random value for the Idempotency-Key header.
func NewKey() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never returns an error; it crashes the process instead
	return hex.EncodeToString(b)
}

// request describes an HTTP request so that it can be sent more than once.
type request struct {
	method      string
	path        string
	query       url.Values
	key         string // Idempotency-Key
	header      http.Header
	contentType string
	body        func() (io.ReadCloser, error) // nil if there is no body
	size        int64
	noRetry     bool // do not retry after a temporary error
	slow        bool // the node may need longer than responseTimeout
}

// idempotent reports whether the request is safe to send twice.
func (r *request) idempotent() bool { return r.method == http.MethodGet || r.key != "" }

// call sends a request, retries it after temporary errors, and decodes the response into out. If a node rejects the
// request, the error is an *api.Problem.
func (c *Client) call(ctx context.Context, r *request, out any) error {
	deadline := time.Now().Add(c.retryTimeout)
	for try := 0; ; try++ {
		resp, err := c.send(ctx, r, try) //nolint:bodyclose // decode closes it
		if err == nil {
			if r.method != http.MethodGet {
				c.wrote.Store(true)
			}
			return decode(resp, out)
		}
		var p *api.Problem
		temporary := errors.As(err, &p) && p.Status == http.StatusServiceUnavailable && r.idempotent() ||
			errors.Is(err, errLeaderUnreachable) && (r.idempotent() || dialFailed(err))
		if !temporary || r.noRetry || permanent(err) || time.Now().After(deadline) {
			return err
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// send tries the addresses in turn. Each try starts at a different address, because a node that is cut off from the
// majority responds but cannot serve the request. A response that is not 2xx is closed and returned as an error.
func (c *Client) send(ctx context.Context, r *request, try int) (*http.Response, error) {
	var errs []error
	addrs := c.addrs
	if more := c.discovered.Load(); more != nil {
		addrs = slices.Concat(addrs, *more)
	}
	for i := range addrs {
		addr := addrs[(try+i)%len(addrs)]
		resp, err := c.sendTo(ctx, addr, r)
		if err == nil {
			c.observeIndex(resp.Header.Get(api.HeaderIndex))
			return checkStatus(resp)
		}
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		if errors.Is(err, errInsecureRedirect) {
			return nil, err
		}
		errs = append(errs, err)
		if !r.idempotent() && !dialFailed(err) {
			break // the node may have received the request
		}
	}
	err := fmt.Errorf("%w: %w", ErrUnreachable, errors.Join(errs...))
	if !slices.ContainsFunc(errs, transient) {
		err = permanentError{err}
	}
	return nil, err
}

// sendTo sends a request to one node and follows its redirects to the leader.
func (c *Client) sendTo(ctx context.Context, addr *url.URL, r *request) (*http.Response, error) {
	target := *addr.JoinPath(r.path)
	target.RawQuery = c.withIndex(r).Encode()
	for hop := range maxRedirects {
		req, err := c.newRequest(ctx, &target, r)
		if err != nil {
			return nil, err
		}
		resp, err := c.do(req, r)
		if err != nil && hop > 0 {
			return nil, fmt.Errorf("%w: %w", errLeaderUnreachable, err)
		}
		if err != nil {
			return nil, err
		}
		if resp.StatusCode != http.StatusTemporaryRedirect {
			return resp, nil
		}
		_ = resp.Body.Close()
		next, err := resp.Location()
		if err != nil || next.Host != resp.Header.Get(api.HeaderLeader) {
			return nil, fmt.Errorf("node %s redirected to a host that is not the leader", target.Host)
		}
		if target.Scheme == "https" && next.Scheme != "https" {
			return nil, fmt.Errorf("%s: %w (%s); start the nodes with --trusted-proxy or --forward",
				target.Host, errInsecureRedirect, next.Host)
		}
		target = *next
	}
	return nil, fmt.Errorf("%w: too many redirects", errLeaderUnreachable)
}

// withIndex makes a read wait for the highest index that this client has seen. Unlike the
// server's read barrier, this also works without a leader and on older nodes.
func (c *Client) withIndex(r *request) url.Values {
	seen := c.lastIndex.Load()
	if r.method != http.MethodGet || seen == 0 {
		return r.query
	}
	q := url.Values{"index": {strconv.FormatUint(seen, 10)}}
	maps.Copy(q, r.query)
	return q
}

// WaitForIndex waits until the client's first node has applied the client's writes, so that other clients can read
// them there. It ignores errors. Only nodes without a read barrier (older versions) need it.
func (c *Client) WaitForIndex(ctx context.Context) {
	if !c.wrote.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, waitForIndexTimeout)
	defer cancel()
	// This route is served from the replicated state, and every token that may write may also read it.
	r := &request{method: http.MethodGet, path: prefix + "/builds", query: url.Values{"limit": {"1"}}}
	if resp, err := c.sendTo(ctx, c.addrs[0], r); err == nil {
		_ = resp.Body.Close()
	}
}

// waitForIndexTimeout is far longer than the replication lag in a healthy cluster.
const waitForIndexTimeout = 3 * time.Second

// observeIndex records the Raft index of a response or an event. It ignores text that is not a number.
func (c *Client) observeIndex(text string) {
	index, err := strconv.ParseUint(text, 10, 64)
	for err == nil {
		seen := c.lastIndex.Load()
		if index <= seen || c.lastIndex.CompareAndSwap(seen, index) {
			return
		}
	}
}

// responseTimeout is how long to wait for a node's response headers before trying the next node. A hung process
// still accepts connections.
const responseTimeout = 20 * time.Second

// errResponseTimeout is returned when a node exceeds responseTimeout.
var errResponseTimeout = fmt.Errorf("no response within %s", responseTimeout)

// do sends one request. Requests that are slow, large or not idempotent are exempt from responseTimeout; only
// their context limits them.
func (c *Client) do(req *http.Request, r *request) (*http.Response, error) {
	if !r.idempotent() || r.size > 1<<20 || r.slow {
		return c.http.Do(req)
	}
	ctx, cancel := context.WithCancelCause(req.Context())
	timer := time.AfterFunc(responseTimeout, func() { cancel(errResponseTimeout) })
	resp, err := c.http.Do(req.WithContext(ctx))
	if !timer.Stop() && err != nil && req.Context().Err() == nil {
		return nil, fmt.Errorf("%s: %w", req.URL.Host, errResponseTimeout)
	}
	if err != nil {
		cancel(nil)
		return nil, err
	}
	resp.Body = &cancelOnClose{resp.Body, cancel}
	return resp, nil
}

// cancelOnClose is a response body that cancels its request's context when it is closed.
type cancelOnClose struct {
	io.ReadCloser
	cancel context.CancelCauseFunc
}

func (b *cancelOnClose) Close() error {
	defer b.cancel(nil)
	return b.ReadCloser.Close()
}

func (c *Client) newRequest(ctx context.Context, target *url.URL, r *request) (*http.Request, error) {
	req, err := http.NewRequestWithContext(ctx, r.method, target.String(), nil)
	if err != nil {
		return nil, err
	}
	if r.body != nil {
		if req.Body, err = r.body(); err != nil {
			return nil, err
		}
		req.GetBody, req.ContentLength = r.body, r.size
		req.Header.Set("Content-Type", r.contentType)
		// This lets a follower respond with 307 before the body is uploaded.
		req.Header.Set("Expect", "100-continue")
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	if r.key != "" {
		req.Header.Set("Idempotency-Key", r.key)
	}
	maps.Copy(req.Header, r.header)
	return req, nil
}

// checkStatus converts a response that is neither 2xx nor 101 into an error, and closes its body.
func checkStatus(resp *http.Response) (*http.Response, error) {
	if resp.StatusCode/100 == 2 || resp.StatusCode == http.StatusSwitchingProtocols {
		return resp, nil
	}
	defer func() { _ = resp.Body.Close() }()
	text, _ := io.ReadAll(io.LimitReader(resp.Body, maxProblemSize))
	p := &api.Problem{}
	if json.Unmarshal(text, p) != nil || p.Detail == "" {
		err := fmt.Errorf("%s responded with %s; %s", resp.Request.URL.Host, resp.Status, proxyHint(resp))
		return nil, classify(resp, err)
	}
	p.Status = resp.StatusCode
	for _, e := range p.Errors {
		p.Detail += "; " + strings.TrimPrefix(e.Location+": ", ": ") + e.Message
	}
	if p.Status == http.StatusServiceUnavailable {
		return nil, classify(resp, p)
	}
	return nil, p
}

// proxyHint returns the fix for an error response that is not from narwhal.
func proxyHint(resp *http.Response) string {
	if resp.StatusCode == http.StatusRequestEntityTooLarge {
		return "raise the proxy's limit for requests, such as nginx's client_max_body_size"
	}

	to, err := resp.Location()
	if err == nil && resp.StatusCode/100 == 3 && to.Scheme == "https" && to.Path == resp.Request.URL.Path {
		return "use https://" + to.Host + " as the address"
	}
	return "check that it is a narwhal node"
}

func decode(resp *http.Response, out any) error {
	defer func() { _ = resp.Body.Close() }()
	if header, ok := out.(*http.Header); ok {
		*header = resp.Header
		return nil
	}
	if out == nil {
		return nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxResponseSize)).Decode(out); err != nil {
		return fmt.Errorf("read response from %s: %w", resp.Request.URL.Host, err)
	}
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxProblemSize)) // so that the connection is reused
	return nil
}

func jsonBody(v any) (body func() (io.ReadCloser, error), size int64, err error) {
	data, err := json.Marshal(v)
	if err != nil {
		return nil, 0, err
	}
	return func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(data)), nil }, int64(len(data)), nil
}
