package apitest

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Events is a stream of server-sent events.
type Events struct {
	t    *testing.T
	scan *bufio.Scanner
	resp *http.Response
	stop context.CancelFunc
}

// Event is a server-sent event.
type Event struct{ Name, ID, Data string }

// Stream opens an event stream. The stream is closed when the test ends, or after 20 seconds.
func (n *Node) Stream(path string, headers ...string) *Events {
	n.World.T.Helper()
	ctx, cancel := context.WithTimeout(n.World.T.Context(), 20*time.Second)
	n.World.T.Cleanup(cancel)
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.Public.URL+path, nil)
	if err != nil {
		n.World.T.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer "+n.Auth.Token())
	for i := 0; i < len(headers); i += 2 {
		req.Header.Set(headers[i], headers[i+1])
	}
	resp, err := Client.Do(req)
	if err != nil {
		n.World.T.Fatal(err)
	}
	n.World.T.Cleanup(func() { _ = resp.Body.Close() })
	if resp.StatusCode != 200 || resp.Header.Get("Content-Type") != "text/event-stream" {
		text, _ := io.ReadAll(resp.Body)
		n.World.T.Fatalf("GET %s: %s %s: %s", path, resp.Status, resp.Header.Get("Content-Type"), text)
	}
	return &Events{t: n.World.T, scan: bufio.NewScanner(resp.Body), resp: resp, stop: cancel}
}

// Next returns the next event other than a ping. At the end of the stream it returns an event with an empty name.
func (s *Events) Next() (e Event) {
	s.t.Helper()
	for s.scan.Scan() {
		key, value, _ := strings.Cut(s.scan.Text(), ": ")
		switch key {
		case "event":
			e.Name = value
		case "id":
			e.ID = value
		case "data":
			e.Data = value
		}
		switch {
		case s.scan.Text() != "" || e.Name == "":
		case e.Name == "ping":
			e = Event{}
		default:
			return e
		}
	}
	if err := s.scan.Err(); err != nil {
		s.t.Fatalf("wait for an event: %v", err)
	}
	return Event{}
}

// WaitPing reads the stream up to the next ping.
func (s *Events) WaitPing() {
	s.t.Helper()
	for s.scan.Scan() {
		if s.scan.Text() == "event: ping" {
			return
		}
	}
	s.t.Fatalf("wait for a ping: %v", s.scan.Err())
}

// ReadAll reads the stream to its end and returns the summary of each event.
func (s *Events) ReadAll() (out []string) {
	s.t.Helper()
	for e := s.Next(); e.Name != ""; e = s.Next() {
		out = append(out, e.Summary(s.t))
	}
	return out
}

// Summary returns the event's name with its attempt, text and status, or with its error code if it is a problem.
func (e Event) Summary(t *testing.T) string {
	t.Helper()
	var v struct {
		Text    string     `json:"text"`
		Status  fsm.Status `json:"status"`
		Attempt int        `json:"attempt"`
		Code    string     `json:"code"`
	}
	if e.Name == "problem" {
		var p api.Problem
		if err := json.Unmarshal([]byte(e.Data), &p); err != nil {
			t.Fatal(err)
		}
		return "problem " + p.Code
	}
	if err := json.Unmarshal([]byte(e.Data), &v); err != nil {
		t.Fatalf("%v: %s", err, e.Data)
	}
	return strings.TrimSpace(fmt.Sprintf("%s %d %s%s", e.Name, v.Attempt, v.Text, v.Status))
}

// WantNext fails the test unless the next event has the given summary.
func (s *Events) WantNext(want string) {
	s.t.Helper()
	if got := s.Next().Summary(s.t); got != want {
		s.t.Fatalf("event %q, want %q", got, want)
	}
}
