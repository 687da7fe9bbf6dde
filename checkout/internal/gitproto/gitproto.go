// Package gitproto is a client for the commands ls-refs and fetch of git's protocol version 2 over HTTP, as specified in
// gitprotocol-v2(5). Each method makes one request. Discover must precede ListRefs.
//
// The package uses no optional capability, and does not validate refs or packs. Its errors contain no text from the
// server, which could repeat the credentials.
//
// Start reading at [Remote]. packet.go has the framing.
package gitproto

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"strings"
	"time"
)

// Remote is a repository on an HTTP server.
type Remote struct {
	Client *http.Client
	URL    string
	Header http.Header // added to each request
	Hash   string      // sha1 or sha256
	// StallTimeout aborts a request if the caller waits that long for the next MinProgress bytes.
	StallTimeout time.Duration
	MinProgress  int
}

// Discover returns an error unless the server supports version 2. A caching proxy may update its refs on this request.
func (r Remote) Discover(ctx context.Context) error {
	response, err := r.send(ctx, http.MethodGet, "/info/refs?service=git-upload-pack", nil, "advertisement")
	if err != nil {
		return fmt.Errorf("discover: %w", err)
	}
	defer response.Close()
	ignore := func(string) error { return nil }
	line, err := response.line()
	if err == nil && line == "# service=git-upload-pack" { // some servers send this section of version 0
		if err = response.section(maxSectionSize, ignore); err == nil {
			line, err = response.line()
		}
	}
	if err == nil && line != "version 2" {
		err = errors.New("the server does not support protocol version 2")
	}
	if err == nil {
		err = response.section(maxSectionSize, ignore)
	}
	if err != nil {
		return fmt.Errorf("discover: %w", err)
	}
	return nil
}

// maxSectionSize limits the capabilities and the acknowledgments in a response, in bytes.
const maxSectionSize = 1 << 20

// Ref is a reference on the server.
type Ref struct{ Name, OID string }

// ListRefs returns the refs that start with one of the prefixes; the server may add others. It fails if the listing
// exceeds limit bytes.
func (r Remote) ListRefs(ctx context.Context, limit int, prefixes ...string) (refs []Ref, err error) {
	response, err := r.call(ctx, "ls-refs", prefixed("ref-prefix ", prefixes))
	if err != nil {
		return nil, err
	}
	defer response.Close()
	err = response.section(limit, func(line string) error {
		oid, rest, found := strings.Cut(line, " ")
		if !found {
			return errors.New("a line has no ref name")
		}
		name, _, _ := strings.Cut(rest, " ")
		refs = append(refs, Ref{Name: name, OID: oid})
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("ls-refs: %w", err)
	}
	return refs, nil
}

// FetchRequest asks for the objects that are reachable from Wants, but not from Haves.
type FetchRequest struct {
	Wants, Haves []string
	// Done makes the server send a pack even if a want has no ancestor among the haves that it knows.
	Done bool
}

// FetchResponse is the result of Fetch.
type FetchResponse struct {
	// Pack is a thin pack, which the caller must close. It is nil if the server asks for more haves.
	Pack io.ReadCloser
	// Common holds the haves that the server has acknowledged.
	Common map[string]bool
}

// Fetch makes one round of negotiation.
func (r Remote) Fetch(ctx context.Context, q FetchRequest) (FetchResponse, error) {
	args := append([]string{"thin-pack", "ofs-delta", "no-progress"}, prefixed("want ", q.Wants)...)
	args = append(args, prefixed("have ", q.Haves)...)
	if q.Done {
		args = append(args, "done")
	}
	response, err := r.call(ctx, "fetch", args)
	if err != nil {
		return FetchResponse{}, err
	}
	result, err := readFetchResponse(response)
	if result.Pack == nil {
		response.Close()
	}
	if err != nil {
		return FetchResponse{}, fmt.Errorf("fetch: %w", err)
	}
	return result, nil
}

func readFetchResponse(response *response) (FetchResponse, error) {
	result := FetchResponse{Common: make(map[string]bool)}
	section, err := response.line()
	if err == nil && section == "acknowledgments" {
		ready := false
		err = response.section(maxSectionSize, func(line string) error {
			if oid, found := strings.CutPrefix(line, "ACK "); found {
				result.Common[oid] = true
			}
			ready = ready || line == "ready"
			return nil
		})
		if err != nil || !ready {
			return result, err
		}
		section, err = response.line()
	}
	if err != nil {
		return result, err
	}
	if section != "packfile" { // such as shallow-info, if the server's repository is shallow
		return result, errors.New("unexpected section before the pack")
	}
	result.Pack = &packReader{response: response}
	return result, nil
}

func prefixed(prefix string, values []string) []string {
	lines := make([]string, len(values))
	for i, value := range values {
		lines[i] = prefix + value
	}
	return lines
}

var errStalled = errors.New("the server sends too little data")

// call sends a command. The caller must close the response.
func (r Remote) call(ctx context.Context, command string, args []string) (*response, error) {
	var body bytes.Buffer
	writeLine(&body, "command="+command)
	if r.Hash != "sha1" { // the default, and older servers reject the key
		writeLine(&body, "object-format="+r.Hash)
	}
	body.WriteString(delimiterPacket)
	for _, arg := range args {
		writeLine(&body, arg)
	}
	body.WriteString(flushPacket)
	response, err := r.send(ctx, http.MethodPost, "/git-upload-pack", body.Bytes(), "result")
	if err != nil {
		return nil, fmt.Errorf("%s: %w", command, err)
	}
	return response, nil
}

// mediaTypePrefix starts the content types of all requests and responses.
const mediaTypePrefix = "application/x-git-upload-pack-"

// send makes a request for a path in the repository, and expects a response whose content type ends in kind.
func (r Remote) send(ctx context.Context, method, path string, body []byte, kind string) (_ *response, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	stall := time.AfterFunc(r.StallTimeout, func() { cancel(errStalled) })
	defer func() {
		if stall.Stop(); err != nil {
			cancel(nil)
		}
	}()
	req, err := http.NewRequestWithContext(ctx, method, strings.TrimSuffix(r.URL, "/")+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	maps.Copy(req.Header, r.Header)
	req.Header.Set("Git-Protocol", "version=2")
	req.Header.Set("Pragma", "no-cache")
	if body != nil {
		req.Header.Set("Content-Type", mediaTypePrefix+"request")
		req.Header.Set("Accept", mediaTypePrefix+kind)
	}
	resp, err := r.Client.Do(req)
	if err != nil {
		return nil, err
	}
	contentType, _, _ := strings.Cut(resp.Header.Get("Content-Type"), ";")
	if resp.StatusCode != http.StatusOK || contentType != mediaTypePrefix+kind {
		resp.Body.Close()
		return nil, fmt.Errorf("the response has status %d, and is not a git %s", resp.StatusCode, kind)
	}
	result := &response{body: resp.Body, cancel: cancel, stall: stall, timeout: r.StallTimeout, minProgress: r.MinProgress}
	result.in = bufio.NewReaderSize(result, 1<<16) // holds the largest packet
	return result, nil
}
