package copies

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"

	"github.com/codepr/narwhal/fsm"
)

const headerOwner = "X-Narwhal-Owner" // ID of the sending node

// fetchParam is the query parameter that marks a request for a replica. Older versions reject such a request.
const fetchParam = "wanted"

// ServeHTTP receives chunks from other nodes and serves their replicas back to them. Only nodes can reach it,
// because the port requires a cluster certificate.
func (r *Replicator) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	if req.URL.Query().Has(fetchParam) {
		r.serveReplica(w, req)
		return
	}
	response, err := r.receiveMessage(req)
	if errors.Is(err, errInvalidMessage) {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if err != nil {
		r.cfg.Log.Warn("cannot store another node's job logs", "node", req.Header.Get(headerOwner), "error", err)
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	data, err := encoding.Marshal(response)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	_, _ = w.Write(data) // if the sender is gone, it retries
}

// receiveMessage handles the chunks of a request, in either encoding.
func (r *Replicator) receiveMessage(req *http.Request) (response Response, err error) {
	owner := fsm.NodeID(req.Header.Get(headerOwner))
	if req.Header.Get("Content-Type") != streamType {
		var chunks []Chunk
		if err := readMessage(req.Body, &chunks); err != nil {
			return response, fmt.Errorf("%w: %w", errInvalidMessage, err)
		}
		return r.Receive(req.Context(), owner, chunks)
	}

	err = readStream(req.Body, func(chunk Chunk) error {
		one, err := r.Receive(req.Context(), owner, []Chunk{chunk})
		response.Sizes = append(response.Sizes, one.Sizes...)
		return err
	})
	return response, err
}

func (r *Replicator) serveReplica(w http.ResponseWriter, req *http.Request) {
	owner := fsm.NodeID(req.Header.Get(headerOwner))
	var fetchReq FetchRequest
	if err := readMessage(req.Body, &fetchReq); err != nil || !ownerPattern.MatchString(string(owner)) {
		http.Error(w, fmt.Sprintf("invalid replica request from node %q: %v", owner, err), http.StatusBadRequest)
		return
	}
	file, err := r.cfg.Shelf.Open(owner, fetchReq)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		http.Error(w, err.Error(), http.StatusNotFound)
		return
	case err != nil:
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	defer func() { _ = file.Close() }()
	if _, err := io.Copy(w, file); err != nil {
		panic(http.ErrAbortHandler) // otherwise a truncated replica would look complete
	}
}

// Fetch implements Peers.Fetch over HTTP. Its arguments are like those of Send.
func Fetch(ctx context.Context, transport http.RoundTripper, self fsm.NodeID, url string, req FetchRequest) (io.ReadCloser, error) {
	resp, err := post(ctx, transport, self, url+"?"+fetchParam, req)
	if err != nil {
		return nil, err
	}
	switch resp.StatusCode {
	case http.StatusOK:
		return resp.Body, nil
	case http.StatusNotFound, http.StatusBadRequest: // older versions cannot serve replicas
		err = fs.ErrNotExist
	default:
		err = responseError(resp)
	}
	return nil, errors.Join(err, resp.Body.Close())
}

// Send implements Peers.Tell over HTTP. url is the address of the other node's Replicator.
func Send(ctx context.Context, transport http.RoundTripper, self fsm.NodeID, url string, chunks []Chunk) (Response, error) {
	var response Response
	resp, err := postChunks(ctx, transport, self, url, chunks)
	if err != nil {
		return response, err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return response, responseError(resp)
	}
	return response, readMessage(resp.Body, &response)
}

// postChunks sends much data as a stream, and otherwise, or if the node rejects the stream, as one value.
func postChunks(ctx context.Context, transport http.RoundTripper, self fsm.NodeID, url string, chunks []Chunk) (*http.Response, error) {
	if dataSize(chunks) < minStreamData {
		return post(ctx, transport, self, url, chunks)
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, &streamEncoder{chunks: chunks})
	if err != nil {
		return nil, err
	}
	// The transport needs the body again if it finds an idle connection closed.
	req.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(&streamEncoder{chunks: chunks}), nil }
	req.Header.Set(headerOwner, string(self))
	req.Header.Set("Content-Type", streamType)

	resp, err := transport.RoundTrip(req)
	if err != nil || resp.StatusCode != http.StatusBadRequest {
		return resp, err
	}
	_, _ = io.Copy(io.Discard, resp.Body) // keeps the connection open
	_ = resp.Body.Close()
	return post(ctx, transport, self, url, chunks)
}

func post(ctx context.Context, transport http.RoundTripper, self fsm.NodeID, url string, message any) (*http.Response, error) {
	data, err := encoding.Marshal(message)
	if err != nil {
		return nil, fmt.Errorf("encode log replication message: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	req.Header.Set(headerOwner, string(self))
	return transport.RoundTrip(req)
}

func responseError(resp *http.Response) error {
	text, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<10)) // a partial body is fine
	return fmt.Errorf("peer returned %s: %s", resp.Status, bytes.TrimSpace(text))
}
