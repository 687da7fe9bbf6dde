package api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// BackupEncrypter turns a snapshot of the state into a backup file, which also holds the cluster's keys.
type BackupEncrypter interface {
	// IsJoinToken reports whether text is the cluster's current join token.
	IsJoinToken(text string) bool
	// Encrypt writes the backup file to w. It fails if the snapshot is damaged or incomplete.
	Encrypt(w io.Writer, passphrase string, index uint64, snapshot io.Reader) error
}

// BackupRequest is the input of the web UI's backup form.
type BackupRequest struct {
	// JoinToken proves that the user already has access to the cluster's keys. An admin token must not be enough,
	// because the keys decrypt every secret and stay valid after the token is revoked.
	JoinToken  string
	Passphrase string
	WithFiles  bool
}

// IsPrivate reports whether the browser reached the node over HTTPS or loopback.
func IsPrivate(r *http.Request) bool {
	requestOrigin := Origin(r)
	return strings.HasPrefix(requestOrigin, "https:") || origin.IsLoopback(requestOrigin)
}

// WriteBackup writes an encrypted backup for the user of the page request r. It calls start once the request is
// accepted, and writes to the result. An error from before that call is a *Problem.
func (s *Server) WriteBackup(r *http.Request, in BackupRequest, start func() io.Writer) error {
	switch {
	case s.deps.Backups == nil:
		return problem(http.StatusNotFound, CodeNotFound, "this node cannot create backups")
	case !s.deps.Backups.IsJoinToken(in.JoinToken):
		return problem(http.StatusForbidden, CodeForbidden, "join_token: this is not the cluster's current join token")
	case !s.backupRunning.CompareAndSwap(false, true): // key derivation takes 256 MiB
		return problem(http.StatusConflict, CodeConflict, "another backup is being downloaded; try again when it ends")
	}
	defer s.backupRunning.Store(false)
	ctx, cancel := context.WithCancel(context.WithValue(r.Context(), fromPageKey, true))
	defer cancel()
	req, err := newPageRequest(ctx, r, Call{
		Method: http.MethodGet,
		Path: fmt.Sprintf("%s/snapshot?consistent=true&history=true&files=%t&state_version=%d",
			prefix, in.WithFiles, fsm.StateVersion),
	})
	if err != nil {
		return err
	}
	body, pipe := io.Pipe()
	resp := &pipedResponse{PipeWriter: pipe, header: http.Header{}, started: make(chan struct{})}
	var handler sync.WaitGroup
	handler.Go(func() { resp.serve(s.authn.guard(s.reg.public), req) })
	defer func() {
		cancel()
		_ = body.Close() // never fails
		handler.Wait()
	}()
	<-resp.started
	if resp.status != http.StatusOK {
		p := problem(resp.status, CodeInternal, "%s", http.StatusText(resp.status))
		_ = json.NewDecoder(body).Decode(p) // p stays generic if the body is not a Problem
		return p
	}
	index, err := strconv.ParseUint(resp.index, 10, 64)
	if err != nil {
		return problem(http.StatusInternalServerError, CodeInternal, "the snapshot has no index")
	}
	return s.deps.Backups.Encrypt(start(), in.Passphrase, index, body)
}

// pipedResponse streams the response to an in-process request.
type pipedResponse struct {
	*io.PipeWriter
	header  http.Header
	started chan struct{} // closed when status and index are set
	status  int
	index   string
}

// serve runs a handler and closes the pipe. If the handler aborts, the reader gets an error.
func (p *pipedResponse) serve(h http.Handler, r *http.Request) {
	defer func() {
		var err error
		if recover() != nil { // http.ErrAbortHandler; the guard handles other panics
			err = errors.New("the snapshot was interrupted")
		}
		p.WriteHeader(http.StatusInternalServerError) // applies only if the handler wrote nothing
		_ = p.CloseWithError(cmp.Or(err, r.Context().Err()))
	}()
	h.ServeHTTP(p, r)
}

func (p *pipedResponse) Header() http.Header { return p.header }

func (p *pipedResponse) WriteHeader(status int) {
	if p.status == 0 && status >= http.StatusOK {
		p.status, p.index = status, p.header.Get(HeaderIndex)
		close(p.started)
	}
}

func (p *pipedResponse) Write(data []byte) (int, error) {
	p.WriteHeader(http.StatusOK)
	return p.PipeWriter.Write(data)
}
