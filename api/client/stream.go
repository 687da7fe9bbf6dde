package client

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
)

const maxEvent = 8 << 20 // bytes

// event is a server-sent event.
type event struct {
	name, id string
	data     []byte
}

// follow reads a stream until its "end" event. If the stream breaks, it resumes after the last event at any address
// that responds. It gives up if none does within the retry timeout.
func (c *Client) follow(ctx context.Context, path string, query url.Values, handle func(event) error) error {
	c.discoverNodes(ctx)
	lastID := ""
	deadline := time.Now().Add(c.retryTimeout)
	for try := 0; ; try++ {
		r := &request{method: http.MethodGet, path: path, query: query, header: http.Header{}}
		if lastID != "" {
			r.header.Set("Last-Event-ID", lastID)
		}
		ended := false
		resp, err := c.send(ctx, r, try) //nolint:bodyclose // readEvents closes it
		if err == nil {
			err = readEvents(resp, func(e event) error {
				if e.id != "" {
					lastID = e.id
				}
				ended = e.name == "end"
				return handle(e)
			})
			deadline = time.Now().Add(c.retryTimeout) // the timeout starts when the stream breaks
		}
		var p *api.Problem
		var stop handlerError
		switch {
		case ended && err == nil:
			return nil
		case ctx.Err() != nil:
			return ctx.Err()
		case errors.As(err, &stop):
			return stop.error
		case permanent(err), errors.As(err, &p) && p.Status != http.StatusServiceUnavailable:
			return err
		case time.Now().After(deadline):
			return fmt.Errorf("follow %s: the stream was interrupted: %w", path, err)
		}
		if !backoff.Sleep(ctx, retryInterval) {
			return ctx.Err()
		}
	}
}

// discoverNodes fetches the addresses of the other nodes, so that a stream can resume there if this node fails. It
// uses only nodes with the scheme of the first address, so it never bypasses a proxy that terminates TLS for plain
// nodes. It does nothing if that address has a path prefix, which only a proxy has.
func (c *Client) discoverNodes(ctx context.Context) {
	if c.addrs[0].Path != "" || c.discovered.Load() != nil {
		return
	}
	leader, err := c.Leader(ctx)
	if err != nil {
		return // the stream request will report the error
	}
	var others []*url.URL
	scheme, addrs := c.addrs[0].Scheme, leader.Others
	if scheme == "https" {
		addrs = leader.OthersTLS
	}
	for _, addr := range addrs {
		known := slices.ContainsFunc(c.addrs, func(u *url.URL) bool { return u.Host == addr })
		host, _, err := net.SplitHostPort(addr)
		// A remote node's loopback address cannot be reached from here.
		remoteLoopback := net.ParseIP(host).IsLoopback() && !net.ParseIP(c.addrs[0].Hostname()).IsLoopback()
		if err == nil && !known && !remoteLoopback {
			others = append(others, &url.URL{Scheme: scheme, Host: addr})
		}
	}
	c.discovered.Store(&others)
}

// handlerError wraps an error from the caller's event handler. It ends the stream without a reconnect.
type handlerError struct{ error }

// idleTimeout is how long a stream may be silent before it is considered dead. A node that hangs or loses power does
// not close its connections. Nodes send a keep-alive every 15 seconds, so this is three missed keep-alives.
const idleTimeout = 45 * time.Second

// errIdleTimeout is returned when a stream exceeds idleTimeout.
var errIdleTimeout = fmt.Errorf("no data or keep-alive within %s", idleTimeout)

// idleTimeoutReader closes a stream's body if one read blocks for idleTimeout. The time between reads does not
// count.
type idleTimeoutReader struct{ io.ReadCloser }

func (r idleTimeoutReader) Read(p []byte) (int, error) {
	timer := time.AfterFunc(idleTimeout, func() { _ = r.Close() })
	n, err := r.ReadCloser.Read(p)
	if !timer.Stop() && err != nil {
		err = errIdleTimeout
	}
	return n, err
}

func readEvents(resp *http.Response, handle func(event) error) error {
	defer func() { _ = resp.Body.Close() }()
	scan := bufio.NewScanner(idleTimeoutReader{resp.Body})
	scan.Buffer(nil, maxEvent)
	var e event
	for scan.Scan() {
		field, value, _ := strings.Cut(scan.Text(), ":")
		value = strings.TrimPrefix(value, " ")
		switch {
		case scan.Text() == "":
			if e.data != nil {
				if err := handle(e); err != nil {
					return handlerError{err}
				}
				if e.name == "end" {
					return nil
				}
			}
			e = event{}
		case field == "id":
			e.id = value
		case field == "event":
			e.name = value
		case field == "data":
			e.data = append(e.data, value...)
		}
	}
	if scan.Err() != nil {
		return scan.Err()
	}
	return io.ErrUnexpectedEOF
}

// LogEvent is one event of a log stream. Exactly one field is set.
type LogEvent struct {
	Line    *api.LogLine
	Status  *api.LogStatus // the current status of the job or attempt
	Problem *api.Problem   // part of the log is unavailable
	End     *api.LogStatus // the last event: the outcome
}

// FollowLog calls handle for each event of a job's log until the job ends, or until the given attempt ends if
// attempt is not 0. Each line is delivered once and in order, even if the stream breaks.
func (c *Client) FollowLog(ctx context.Context, job fsm.JobID, attempt int, handle func(LogEvent) error) error {
	q := url.Values{}
	if attempt > 0 {
		q.Set("attempt", strconv.Itoa(attempt))
	}
	return c.follow(ctx, prefix+"/jobs/"+job.String()+"/logs/stream", q, func(e event) error {
		var out LogEvent
		var target any
		switch e.name {
		case "line":
			out.Line = &api.LogLine{}
			target = out.Line
		case "status":
			out.Status = &api.LogStatus{}
			target = out.Status
		case "problem":
			out.Problem = &api.Problem{}
			target = out.Problem
		case "end":
			out.End = &api.LogStatus{}
			target = out.End
		default:
			return nil // an event from a newer version
		}
		if err := json.Unmarshal(e.data, target); err != nil {
			return fmt.Errorf("read event %s: %w", e.name, err)
		}
		return handle(out)
	})
}

// FollowBuild calls handle with a build and its jobs after each change, until the build ends.
func (c *Client) FollowBuild(ctx context.Context, id fsm.BuildID, handle func(api.Build) error) error {
	return c.follow(ctx, prefix+"/builds/"+formatID(id)+"/events", nil, func(e event) error {
		if e.name != "build" && e.name != "end" {
			return nil // an event from a newer version
		}
		var b api.Build
		if err := json.Unmarshal(e.data, &b); err != nil {
			return fmt.Errorf("read event %s: %w", e.name, err)
		}
		c.observeIndex(e.id) // later reads must not be older than the event
		return handle(b)
	})
}
