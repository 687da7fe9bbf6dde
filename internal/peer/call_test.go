package peer_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/peer"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

type greeting struct {
	Name string `json:"name"`
}

var greet = peer.Call[greeting, *greeting]{Path: "/greet", Limit: 64}

// serve returns a client of a leader "a" that serves a call.
func serve[Request, Response any](
	t *testing.T, call peer.Call[Request, Response], handler func(Request) (Response, error),
) *peer.Client {
	mux := http.NewServeMux()
	call.Handle(mux, func(_ context.Context, request Request) (Response, error) { return handler(request) })
	return peertest.Leader(t, mux)
}

func TestErrorsCrossTheWire(t *testing.T) {
	sentinels := map[int]error{404: peer.ErrNotFound, 409: peer.ErrConflict, 503: peer.ErrUnavailable}
	for cause, status := range map[error]int{
		peer.ErrNotFound: 404, peer.ErrConflict: 409, peer.ErrUnavailable: 503, context.DeadlineExceeded: 503,
		fsm.ErrInvalid: 422, fsm.ErrVersionTooNew: 409, peer.Errorf(403, "no"): 403, errors.New("disk error"): 500,
	} {
		sent := fmt.Errorf("greet: %w", cause)
		client := serve(t, greet, func(greeting) (*greeting, error) { return nil, sent })
		_, err := greet.On(t.Context(), client, "a", greeting{})
		e, ok := errors.AsType[*peer.StatusError](err)
		if !ok || e.Status != status || e.Error() != sent.Error() || !errors.Is(errors.Unwrap(e), sentinels[status]) {
			t.Errorf("%v arrived as %#v, want status %d", sent, err, status)
		}
	}
}

func TestPlainTextError(t *testing.T) {
	_, err := greet.On(t.Context(), peertest.Leader(t, http.NotFoundHandler()), "a", greeting{})
	if !errors.Is(err, peer.ErrNotFound) || err.Error() != "404 page not found" {
		t.Errorf("got %q, want ErrNotFound with the text of the response", err)
	}
}

func TestLimit(t *testing.T) {
	client := serve(t, greet, func(g greeting) (*greeting, error) { return &greeting{g.Name + g.Name}, nil })
	for size, fits := range map[int]bool{20: true, 40: false, 80: false} { // at 40, only the response is too large
		if _, err := greet.On(t.Context(), client, "a", greeting{strings.Repeat("x", size)}); (err == nil) != fits {
			t.Errorf("a name of %d bytes: got %v", size, err)
		}
	}
}

// Earlier releases tell "no entry" from an empty list by the status.
func TestEmptyResponses(t *testing.T) {
	for _, c := range []struct{ got, want int }{
		{statusOfZero[peer.None](), 204}, {statusOfZero[*greeting](), 204}, {statusOfZero[[]string](), 200},
	} {
		if c.got != c.want {
			t.Errorf("status %d, want %d", c.got, c.want)
		}
	}
}

func statusOfZero[Response any]() int {
	w := httptest.NewRecorder()
	peer.Call[peer.None, Response]{}.Serve(w, httptest.NewRequest(http.MethodPost, "/", nil),
		func(context.Context, peer.None) (zero Response, _ error) { return zero, nil })
	return w.Code
}

func TestRequestInURL(t *testing.T) {
	type request struct {
		ID    string   `url:"id"`
		Text  string   `url:"text"`
		Limit int      `url:"limit"`
		All   bool     `url:"all"`
		Scope []string `url:"scope"`
	}
	call := peer.Call[request, request]{Method: http.MethodGet, Path: "/items/{id}", InURL: true}
	var uri string
	mux := http.NewServeMux()
	mux.HandleFunc(call.Pattern(), func(w http.ResponseWriter, r *http.Request) {
		uri = r.RequestURI
		call.Serve(w, r, func(_ context.Context, in request) (request, error) { return in, nil })
	})
	for want, sent := range map[string]request{
		"/items/1?all=false&limit=0&text=":                           {ID: "1"},
		"/items/a%2Fb%3F?all=true&limit=7&scope=x&scope=&text=c%26d": {"a/b?", "c&d", 7, true, []string{"x", ""}},
	} {
		got, err := call.On(t.Context(), peertest.Leader(t, mux), "a", sent)
		if err != nil || uri != want || !reflect.DeepEqual(got, sent) {
			t.Errorf("%+v arrived at %s as %+v, %v; want it at %s", sent, uri, got, err, want)
		}
	}
	w := httptest.NewRecorder()
	mux.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/items/1?limit=x", nil))
	if w.Code != http.StatusUnprocessableEntity {
		t.Errorf("an invalid number: status %d, want 422", w.Code)
	}
}

func TestOnLeaderRetries(t *testing.T) {
	for cause, want := range map[error]int{peer.ErrUnavailable: 3, peer.ErrConflict: 1, errors.New("disk error"): 1} {
		synctest.Test(t, func(t *testing.T) {
			attempts := 0
			client := serve(t, greet, func(g greeting) (*greeting, error) {
				attempts++
				if attempts < 3 {
					return nil, cause
				}
				return &g, nil
			})
			_, err := greet.OnLeader(t.Context(), client, greeting{})
			if attempts != want || (err == nil) != (want == 3) {
				t.Errorf("%v: %d attempts ended with %v, want %d attempts", cause, attempts, err, want)
			}
		})
	}
}

// electingCluster has the leader "b" once elected is closed.
type electingCluster struct {
	*peertest.Cluster
	elected chan struct{}
}

func (c electingCluster) Leader() (fsm.NodeID, bool) {
	select {
	case <-c.elected:
		return "b", true
	default:
		return "a", true
	}
}

func (c electingCluster) Changed() <-chan struct{} {
	if leader, _ := c.Leader(); leader == "b" {
		return nil
	}
	return c.elected
}

func TestOnLeaderLeavesAHungLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		working := http.NewServeMux()
		greet.Handle(working, func(_ context.Context, g greeting) (*greeting, error) { return &g, nil })
		hung := http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-t.Context().Done() })

		nodes := &peertest.Cluster{Handlers: map[fsm.NodeID]http.Handler{"a": hung, "b": working}}
		cluster := electingCluster{nodes, make(chan struct{})}
		client := peer.New(cluster)
		defer client.Close()

		start := time.Now()
		time.AfterFunc(time.Second, func() { close(cluster.elected) })
		if _, err := greet.OnLeader(t.Context(), client, greeting{}); err != nil || time.Since(start) != time.Second {
			t.Errorf("got %v after %s, want a response at the election", err, time.Since(start))
		}
	})
}

func TestOnLeaderWaitsForTheTimeout(t *testing.T) {
	for leader, want := range map[fsm.NodeID]error{"": context.DeadlineExceeded, "down": peer.ErrNoResponse} {
		synctest.Test(t, func(t *testing.T) {
			call, start := peer.Call[peer.None, peer.None]{Path: "/", Timeout: 2100 * time.Millisecond}, time.Now()
			_, err := call.OnLeader(t.Context(), (&peertest.Cluster{LeaderID: leader}).Client(t), peer.None{})
			if !errors.Is(err, want) || time.Since(start) != call.Timeout {
				t.Errorf("leader %q: got %v after %s, want %v", leader, err, time.Since(start), want)
			}
		})
	}
}

func TestLongTimeoutOutlastsTheHeaderTimeout(t *testing.T) {
	for timeout, succeeds := range map[time.Duration]bool{0: false, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			call := peer.Call[peer.None, peer.None]{Path: "/slow", Timeout: timeout}
			client := serve(t, call, func(peer.None) (peer.None, error) {
				time.Sleep(5 * time.Minute)
				return peer.None{}, nil
			})
			if _, err := call.On(t.Context(), client, "a", peer.None{}); (err == nil) != succeeds {
				t.Errorf("timeout %s: got %v", timeout, err)
			}
			time.Sleep(5 * time.Minute) // until the handler has returned
		})
	}
}
