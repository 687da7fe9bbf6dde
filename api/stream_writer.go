package api

import (
	"bytes"
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"time"
)

// streamWriter is an answer that is written while it comes about. What is written in quick
// succession is flushed together, so that a long log costs few packets, and a
// client that does not read for writeTimeout is given up.
type streamWriter struct {
	control *http.ResponseController
	w       http.ResponseWriter
	wake    chan struct{} // something is to be flushed, one slot
	done    chan struct{}
	loop    sync.WaitGroup

	mu  sync.Mutex // over w
	err error
}

// newStreamWriter sends the headers. While nothing comes, what ping gives is written at each
// pause. close must be called before the handler returns.
func newStreamWriter(w http.ResponseWriter, ping func() string, interval time.Duration) *streamWriter {
	l := &streamWriter{control: http.NewResponseController(w), w: w, wake: make(chan struct{}, 1), done: make(chan struct{})}
	w.WriteHeader(http.StatusOK)
	l.loop.Go(func() { l.run(ping, interval) })
	l.requestFlush()
	return l
}

func (l *streamWriter) run(ping func() string, interval time.Duration) {
	ticker := time.NewTicker(interval)
	defer ticker.Stop()
	for {
		select {
		case <-l.wake:
			ticker.Reset(interval)
		case <-ticker.C:
			_ = l.write([]byte(ping())) // an error is remembered, and ends the stream with the next write
		case <-l.done:
			l.flush()
			return
		}
		l.flush()
	}
}

func (l *streamWriter) flush() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return
	}
	_ = l.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // a writer without deadlines, such as a test's
	l.err = l.control.Flush()
}

func (l *streamWriter) requestFlush() {
	select {
	case l.wake <- struct{}{}:
	default: // a flush is due already
	}
}

func (l *streamWriter) write(data []byte) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil {
		return l.err
	}
	_ = l.control.SetWriteDeadline(time.Now().Add(writeTimeout))
	_, l.err = l.w.Write(data)
	return l.err
}

// json writes a value as a line.
func (l *streamWriter) json(v any) error {
	var buf bytes.Buffer
	if err := json.NewEncoder(&buf).Encode(v); err != nil {
		return err
	}
	defer l.requestFlush()
	return l.write(buf.Bytes())
}

// event writes a server-sent event; the ID may be empty.
func (l *streamWriter) event(name, id string, v any) error {
	event, err := encodeEvent(name, id, v)
	if err != nil {
		return err
	}
	return l.send(event)
}

// send writes events that are made already.
func (l *streamWriter) send(events []byte) error {
	defer l.requestFlush()
	return l.write(events)
}

// encodeEvent is a server-sent event as it is sent.
func encodeEvent(name, id string, v any) ([]byte, error) {
	data, err := json.Marshal(v) // one line: JSON escapes line feeds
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

func (l *streamWriter) close() {
	close(l.done)
	l.loop.Wait()
}

// startEvents begins a stream of server-sent events, which is to end with the context. That
// ends with the request, with the rights of who follows, and where this node follows the log no
// more: its state would never change again. Clients connect anew by themselves, and are passed on
// to the leader.
func (h *streamHandler) startEvents(w http.ResponseWriter, r *http.Request) (*streamWriter, context.Context) {
	ctx, cancel := context.WithCancel(r.Context())
	ping := func() string {
		if !h.cluster.HasLog() {
			cancel()
		}
		return "event: ping\ndata: {}\n\n" // scripts of pages would not see a comment
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // a proxy in front is not to hold it back
	l := newStreamWriter(w, ping, h.pingInterval)
	l.loop.Go(func() {
		ticker := time.NewTicker(min(reauthInterval, h.pingInterval))
		defer ticker.Stop()
		for {
			select {
			case <-ticker.C:
				if !h.authn.stillAuthorized(r) {
					cancel()
				}
			case <-l.done:
				return
			}
		}
	})
	_ = l.write([]byte("retry: 500\n\n")) // browsers would wait some seconds; an error ends the stream with the next write
	return l, ctx
}
