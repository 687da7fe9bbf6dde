package peer

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/errmark"
)

// defaultLimit is the default of Call.Limit. It fits a 25 MiB webhook in base64.
const defaultLimit = 40 << 20

// None is the request or the response of a call that has none.
type None struct{}

// Transport reaches other nodes. The host of a request's URL must be the node's ID. [Client] implements it.
type Transport interface {
	Node(id fsm.NodeID) http.RoundTripper
}

// Call is a request between nodes: by default a POST, with JSON in both directions. The package that owns the data
// declares it once, and both ends use that declaration. A response that is [None] or a nil pointer is sent as 204.
//
// Nodes of earlier releases use the same routes, so the method, the path and the JSON of a call must not change.
type Call[Request, Response any] struct {
	Path   string
	Method string // the default is POST
	// InURL sends the request in the URL instead of the body. Request is then a struct whose "url" tags name
	// wildcards of Path, or else query parameters. Its fields are strings, booleans, ints or slices of strings.
	InURL bool
	// ResponseHeader, if set, is the header of a 204 response that holds the JSON of Response.
	ResponseHeader string
	// Timeout limits the call, including the retries of OnLeader. If it is zero, On waits a minute for the response
	// header, and OnLeader gives up after 15 s.
	Timeout time.Duration
	// Limit is the maximum size of the request and of the response, in bytes. The default is 40 MiB.
	Limit int64
}

// Pattern returns the call's pattern for an [http.ServeMux].
func (c Call[Request, Response]) Pattern() string { return c.method() + " " + c.Path }

func (c Call[Request, Response]) method() string { return cmp.Or(c.Method, http.MethodPost) }

func (c Call[Request, Response]) limit() int64 { return cmp.Or(c.Limit, defaultLimit) }

// On makes the call on a node, once. If the node responds with an error, the result is a [*StatusError].
func (c Call[Request, Response]) On(
	ctx context.Context, via Transport, node fsm.NodeID, request Request,
) (response Response, err error) {
	path, body := c.Path, []byte(nil)
	if c.InURL {
		path = encodeURL(path, reflect.ValueOf(request))
	} else if body, err = json.Marshal(request); err != nil {
		return response, err
	}
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	if client, ok := via.(*Client); ok && c.Timeout > headerTimeout {
		via = client.WithoutHeaderTimeout()
	}
	resp, err := send(ctx, via.Node(node), node, c.method(), path, bytes.NewReader(body))
	if err != nil {
		return response, err
	}
	defer func() { _ = resp.Body.Close() }()
	switch _, none := any(response).(None); {
	case c.ResponseHeader != "":
		err = json.Unmarshal([]byte(resp.Header.Get(c.ResponseHeader)), &response)
	case !none && resp.StatusCode == http.StatusOK:
		err = json.NewDecoder(io.LimitReader(resp.Body, c.limit())).Decode(&response)
	}
	if err != nil {
		return response, fmt.Errorf("decode the response: %w", err)
	}
	return response, nil
}

// Handle serves the call on mux. The caller receives an error of handler as described at [WriteError].
func (c Call[Request, Response]) Handle(mux *http.ServeMux, handler func(context.Context, Request) (Response, error)) {
	mux.HandleFunc(c.Pattern(), func(w http.ResponseWriter, r *http.Request) { c.Serve(w, r, handler) })
}

// Serve is Handle for one request.
func (c Call[Request, Response]) Serve(
	w http.ResponseWriter, r *http.Request, handler func(context.Context, Request) (Response, error),
) {
	var request Request
	var err error
	if c.InURL {
		err = decodeURL(r, reflect.ValueOf(&request).Elem())
	} else if _, none := any(request).(None); !none {
		err = json.NewDecoder(http.MaxBytesReader(w, r.Body, c.limit())).Decode(&request)
	}
	if err != nil {
		WriteError(w, Errorf(http.StatusUnprocessableEntity, "decode the request to %s: %s", c.Path, err))
		return
	}
	response, err := handler(r.Context(), request)
	if err != nil {
		WriteError(w, err)
		return
	}
	data, err := json.Marshal(response)
	switch _, none := any(response).(None); {
	case err != nil:
		WriteError(w, err)
	case c.ResponseHeader != "":
		w.Header().Set(c.ResponseHeader, string(data))
		w.WriteHeader(http.StatusNoContent)
	case none, string(data) == "null" && reflect.TypeFor[Response]().Kind() == reflect.Pointer:
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(data) // an error means that the caller has disconnected
	}
}

// send makes one request. If it succeeds, the status is 200 or 204, and the caller closes the response body.
func send(
	ctx context.Context, transport http.RoundTripper, node fsm.NodeID, method, path string, body io.Reader,
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, method, nodeURL(node, path), body)
	if err != nil {
		return nil, err
	}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		return nil, errmark.With(err, ErrNoResponse)
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNoContent {
		defer func() { _ = resp.Body.Close() }()
		return nil, ReadError(resp)
	}
	return resp, nil
}
