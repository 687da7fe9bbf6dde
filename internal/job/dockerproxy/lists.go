package dockerproxy

// This file omits the containers and volumes of other jobs from lists, because scripts often remove everything that is
// listed. Networks stay: the engine does not remove one that is in use, and clients list them to find a free subnet.

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
)

// filterFunc changes the body of a successful response.
type filterFunc func(body []byte) ([]byte, error)

// filterOf returns the function for a request that lists containers or volumes, and nil for other requests.
func (p *proxy) filterOf(req *http.Request) filterFunc {
	switch route(req, http.MethodGet) {
	case "/containers/json":
		return p.filterList
	case "/volumes":
		return func(data []byte) ([]byte, error) {
			return editJSON(data, func(body object) error {
				return update(body, "Volumes", func(list json.RawMessage) (json.RawMessage, error) {
					return p.filterList(list)
				})
			})
		}
	}
	return nil
}

// filterList removes the hidden objects from a JSON array.
func (p *proxy) filterList(data []byte) ([]byte, error) {
	var list []json.RawMessage
	if err := json.Unmarshal(data, &list); err != nil {
		return nil, err
	}
	return json.Marshal(slices.DeleteFunc(list, func(entry json.RawMessage) bool {
		var listed struct{ Labels map[string]string }
		return json.Unmarshal(entry, &listed) == nil && p.hides(listed.Labels)
	}))
}

// hides reports whether an object belongs to another job or to an executor.
func (p *proxy) hides(labels map[string]string) bool {
	own := len(p.cfg.Own) > 0
	for key, value := range p.cfg.Own {
		own = own && labels[key] == value
	}
	if own || labels[p.cfg.Label] == p.cfg.Value {
		return false
	}
	for key, value := range labels {
		hasPrefix := func(prefix string) bool { return strings.HasPrefix(key, prefix) }
		// A committed image has the label without a value.
		if value != "" && slices.ContainsFunc(p.cfg.Hidden, hasPrefix) {
			return true
		}
	}
	return false
}

// serveList forwards a request for a list, and filters the response.
func (p *proxy) serveList(client *net.UnixConn, req *http.Request, filter filterFunc) {
	p.serveWhole(client, req, func(status int, body []byte) ([]byte, error) {
		if status != http.StatusOK {
			return body, nil
		}
		return filter(body)
	})
}

// serveWhole forwards a request, and passes the whole response through handle.
func (p *proxy) serveWhole(client *net.UnixConn, req *http.Request, handle func(status int, body []byte) ([]byte, error)) {
	resp, body, err := p.roundTrip(req) //nolint:bodyclose // roundTrip has closed it
	if err == nil {
		body, err = handle(resp.StatusCode, body)
	}
	if err != nil {
		writeError(client, http.StatusBadGateway, err)
		return
	}
	resp.Body, resp.ContentLength, resp.TransferEncoding = io.NopCloser(bytes.NewReader(body)), int64(len(body)), nil
	_ = resp.Write(client) // the client may disconnect
}

// roundTrip sends a request to the engine, and returns the response with its whole body.
func (p *proxy) roundTrip(req *http.Request) (*http.Response, []byte, error) {
	engine, err := p.dial()
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = engine.Close() }()
	req.Header.Del("Accept-Encoding")
	if err := req.Write(engine); err != nil {
		return nil, nil, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(engine), req)
	if err != nil {
		return nil, nil, err
	}
	body, err := io.ReadAll(resp.Body)
	return resp, body, errors.Join(err, resp.Body.Close())
}
