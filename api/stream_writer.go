package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"sync"
	"time"
)

// writeTimeout limits how long one write to a streaming client may block.
const writeTimeout = 30 * time.Second

// streamWriter writes a streaming response. Writes in quick succession share one flush, so that a long log needs few
// packets. The stream fails if the client does not read for writeTimeout.
type streamWriter struct {
	control *http.ResponseController
	w       http.ResponseWriter
	wake    chan struct{} // signals that a flush is needed; capacity 1
	done    chan struct{}
	loop    sync.WaitGroup

	mu    sync.Mutex // guards w, err and check
	err   error
	check func() error // if not nil, it must succeed before each write
}

// newStreamWriter sends the response header. While the stream is idle, it writes the result of ping at each
// interval. The handler must call close before it returns.
func newStreamWriter(w http.ResponseWriter, ping func() string, interval time.Duration) *streamWriter {
	sw := &streamWriter{control: http.NewResponseController(w), w: w, wake: make(chan struct{}, 1), done: make(chan struct{})}
	w.WriteHeader(http.StatusOK)
	sw.loop.Go(func() { sw.run(ping, interval) })
	sw.requestFlush()
	return sw
}

func (sw *streamWriter) run(ping func() string, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-sw.wake:
			ticker.Reset(interval)
		case <-ticker.C:
			_ = sw.write([]byte(ping())) // sw.err keeps the error for the next write
		case <-sw.done:
			sw.flush()
			return
		}
		sw.flush()
	}
}

func (sw *streamWriter) flush() {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if sw.err != nil {
		return
	}
	_ = sw.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // some writers, as in tests, have no deadlines
	sw.err = sw.control.Flush()
}

func (sw *streamWriter) requestFlush() {
	select {
	case sw.wake <- struct{}{}:
	default: // a flush is already pending
	}
}

func (sw *streamWriter) write(data []byte) error {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	if sw.err != nil {
		return sw.err
	}
	if sw.check != nil {
		if err := sw.check(); err != nil {
			return err
		}
	}
	_ = sw.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, sw.err = sw.w.Write(data)
	return sw.err
}

// json writes v as one line of JSON.
func (sw *streamWriter) json(v any) error {
	var buf bytes.Buffer
	if err := json.NewEncoder(&buf).Encode(v); err != nil {
		return err
	}
	defer sw.requestFlush()
	return sw.write(buf.Bytes())
}

// event writes a server-sent event; the ID may be empty.
func (sw *streamWriter) event(name, id string, v any) error {
	event, err := encodeEvent(name, id, v)
	if err != nil {
		return err
	}
	return sw.send(event)
}

// send writes events that are already encoded.
func (sw *streamWriter) send(events []byte) error {
	defer sw.requestFlush()
	return sw.write(events)
}

// encodeEvent returns a server-sent event in wire format.
func encodeEvent(name, id string, v any) ([]byte, error) {
	data, err := json.Marshal(v) // always one line, because JSON escapes newlines
	if err != nil {
		return nil, err
	}
	var buf bytes.Buffer
	if id != "" {
		buf.WriteString("id: " + id + "\n")
	}
	buf.WriteString("event: " + name + "\ndata: ")
	buf.Write(data)
	buf.WriteString("\n\n")
	return buf.Bytes(), nil
}

func (sw *streamWriter) close() {
	close(sw.done)
	sw.loop.Wait()
}

// startEvents starts a stream of server-sent events. The handler must end the stream when the returned context is
// done. That happens when the request ends, when the caller loses access, or when this node stops replicating the
// Raft log, because its state would never change again. Clients then reconnect and are forwarded to the leader.
func (h *streamHandler) startEvents(w http.ResponseWriter, r *http.Request) (*streamWriter, context.Context) {
	ctx, cancel := context.WithCancel(r.Context())
	ping := func() string {
		if !h.cluster.HasLog() {
			cancel()
		}
		return "event: ping\ndata: {}\n\n" // browser scripts cannot see SSE comments
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // disable buffering in reverse proxies
	sw := newStreamWriter(w, ping, h.pingInterval)
	sw.requireAccess(h.authn, r, min(reauthInterval, h.pingInterval), cancel)
	_ = sw.write([]byte("retry: 500\n\n")) // the browser default is seconds; the next write reports errors
	return sw, ctx
}

// errAccessChanged is returned by the writes to a stream whose caller must be authorized again.
var errAccessChanged = errors.New("the public repositories have changed")

// requireAccess calls cancel when the caller of r loses access, which it checks at each interval. After a change to
// the public repositories, nothing more is written. The handler must call it before it writes.
func (sw *streamWriter) requireAccess(authn *authenticator, r *http.Request, interval time.Duration, cancel func()) {
	sw.mu.Lock()
	defer sw.mu.Unlock()
	sw.check = func() error {
		if !authn.publicReposChanged(r) {
			return nil
		}
		cancel()
		return errAccessChanged
	}
	sw.loop.Go(func() {
		ticker := time.NewTicker(interval)
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				if !authn.stillAuthorized(r) {
					cancel()
				}
			case <-sw.done:
				return
			}
		}
	})
}
