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
)

// defaultLimit is the default of Call.Limit. It fits a 25 MiB webhook in base64.
const defaultLimit = 40 << 20

// None is the request or the response of a call that has none.
type None struct{}

// Transport reaches other nodes. The host of a request's URL must be the node's ID. [Client] implements it.
type Transport interface {
	Node(id fsm.NodeID) http.RoundTripper
}

// Call is a POST between nodes, with JSON in both directions. The package that owns the data declares it once, and
// both ends use that declaration. A response that is [None] or a nil pointer is sent as 204 No Content.
//
// Nodes of earlier releases use the same routes, so the path and the JSON of a call must not change.
type Call[Request, Response any] struct {
	Path string
	// Timeout limits the call, including the retries of OnLeader. If it is zero, On waits a minute for the response
	// header, and OnLeader gives up after 15 s.
	Timeout time.Duration
	// Limit is the maximum size of the request and of the response, in bytes. The default is 40 MiB.
	Limit int64
}

// On makes the call on a node, once. If the node responds with an error, the result wraps a [*StatusError].
func (c Call[Request, Response]) On(
	ctx context.Context, via Transport, node fsm.NodeID, request Request,
) (response Response, err error) {
	body, err := json.Marshal(request)
	if err != nil {
		return response, err
	}
	if c.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.Timeout)
		defer cancel()
	}
	transport := via.Node(node)
	if client, ok := via.(*Client); ok && c.Timeout > headerTimeout {
		transport = client.slowTransport
	}
	resp, err := send(ctx, transport, node, http.MethodPost, c.Path, bytes.NewReader(body))
	if err != nil {
		return response, err
	}
	return decode[Response](resp, cmp.Or(c.Limit, defaultLimit))
}

// Handle serves the call on mux. The caller receives an error of handler as described at [WriteError].
func (c Call[Request, Response]) Handle(mux *http.ServeMux, handler func(context.Context, Request) (Response, error)) {
	mux.HandleFunc("POST "+c.Path, func(w http.ResponseWriter, r *http.Request) {
		var request Request
		if _, none := any(request).(None); !none {
			body := http.MaxBytesReader(w, r.Body, cmp.Or(c.Limit, defaultLimit))
			if err := json.NewDecoder(body).Decode(&request); err != nil {
				WriteError(w, Errorf(http.StatusBadRequest, "decode the request to %s: %s", c.Path, err))
				return
			}
		}
		response, err := handler(r.Context(), request)
		respond(w, response, err)
	})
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
		return nil, noResponseError{err}
	}
	if resp.StatusCode != http.StatusOK && resp.StatusCode != http.StatusNoContent {
		defer func() { _ = resp.Body.Close() }()
		return nil, statusError(resp)
	}
	return resp, nil
}

// decode reads and closes the body of a successful response.
func decode[Response any](resp *http.Response, limit int64) (response Response, err error) {
	defer func() { _ = resp.Body.Close() }()
	if _, none := any(response).(None); none || resp.StatusCode == http.StatusNoContent {
		return response, nil
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, limit)).Decode(&response); err != nil {
		return response, fmt.Errorf("decode the response: %w", err)
	}
	return response, nil
}

// respond writes the result of a handler.
func respond[Response any](w http.ResponseWriter, response Response, err error) {
	_, none := any(response).(None)
	value := reflect.ValueOf(response)
	switch {
	case err != nil:
		WriteError(w, err)
	case none, value.Kind() == reflect.Pointer && value.IsNil():
		w.WriteHeader(http.StatusNoContent)
	default:
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(response) // an error means that the caller has disconnected
	}
}
