package api

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
)

// ShellProtocol is the protocol to which a shell connection is upgraded. Package supervise defines it; nodes only
// relay the bytes.
const ShellProtocol = "narwhal-shell"

// ShellOpener opens shells in the jobs that run on this node.
type ShellOpener interface {
	// Enter opens a connection into an attempt, which closes when the attempt ends. It fails if the attempt is not
	// running on this node.
	Enter(ctx context.Context, job fsm.JobID, attempt int) (io.ReadWriteCloser, error)
}

// shellHandler opens interactive shells in jobs and records the sessions.
type shellHandler struct {
	*responder
	state    State
	cluster  Cluster
	peers    *peerClient
	shells   ShellOpener
	authn    *authenticator
	router   *router
	proposer *proposer

	indexTimeout time.Duration
	idleTimeout  time.Duration
}

func (h *shellHandler) register(reg *registrar) {
	reg.handle(&huma.Operation{
		OperationID: "enter-job", Method: http.MethodPost, Path: prefix + "/jobs/{id}/shell", Tags: []string{"jobs"},
		Summary: "Open a shell in a running or recently failed job",
		Description: "Used by `narwhal shell`. The connection is upgraded to " + ShellProtocol +
			". The start and end of each session appear in the build timeline. " +
			"A failed job is available for as long as its node keeps it (--keep-failed). " +
			"The shell closes when the job ends, when the caller loses access, or after an idle timeout.",
		Parameters: []*huma.Param{
			{
				Name: "id", In: "path", Required: true,
				Description: "Job ID",
				Schema:      &huma.Schema{Type: "string"}, Example: "42.1",
			},
		},
		Responses: map[string]*huma.Response{"101": {Description: "Switched to the shell protocol"}},
	}, onReplica, h.enterJob)
	reg.peer.HandleFunc(peerShellPattern, h.servePeerShell)
	handlePeer(reg, shellSessionCall, h.serveRecordSession)
}

// enterJob connects the client to a shell in a job, which may run on another node.
func (h *shellHandler) enterJob(w http.ResponseWriter, r *http.Request) {
	if !strings.EqualFold(r.Header.Get("Upgrade"), ShellProtocol) {
		problem(http.StatusUpgradeRequired, CodeInvalid,
			"this route requires an upgrade to the %s protocol: use `narwhal shell`", ShellProtocol).write(w)
		return
	}
	j, err := h.awaitStart(r.Context(), r.PathValue("id"))
	if err == nil {
		err = checkShellAccess(r.Context(), h.state.State(), j)
	}
	if err != nil {
		h.writeError(w, err)
		return
	}
	a, _ := j.Current()
	session := fsm.RecordShellSession{ID: rand.Text(), Job: j.ID, N: a.N, By: callerOf(r.Context()).Name}
	if !a.AllowsShell() || j.TakenFrom != nil {
		h.writeError(w, shellUnavailable(j.ID, j.Status))
		return
	}
	shell, err := h.openShell(r.Context(), j.ID, a)
	if err != nil {
		h.writeError(w, err)
		return
	}
	defer func() { _ = shell.Close() }()
	if err := h.recordSession(r.Context(), session); err != nil { // every session must be audited
		if errors.Is(err, fsm.ErrNotRunning) || errors.Is(err, fsm.ErrStale) {
			err = shellUnavailable(j.ID, "no longer running")
		}
		h.writeError(w, err)
		return
	}
	start := time.Now()
	h.runSession(w, r, shell)
	session.Left, session.Stayed = true, time.Since(start).Round(time.Second)
	if err := h.recordSession(context.WithoutCancel(r.Context()), session); err != nil {
		h.log.Warn("recording the end of a shell session failed", "job", j.ID, "by", session.By, "stayed",
			session.Stayed, "error", err)
	}
}

// awaitStart finds a job. If the job is assigned but not yet running, it waits briefly, because the first step can
// start before the local state shows it.
func (h *shellHandler) awaitStart(ctx context.Context, id string) (*fsm.Job, error) {
	ctx, cancel := context.WithTimeout(ctx, h.indexTimeout)
	defer cancel()
	for {
		state, changed := h.state.Watch()
		j, err := findJob(state, id)
		if err != nil || j.Status != fsm.Assigned {
			return j, err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return j, nil
		}
	}
}

func shellUnavailable(id fsm.JobID, status fsm.Status) *Problem {
	return problem(http.StatusConflict, CodeConflict,
		"job %s is %s: a shell requires a running or recently failed job; see `narwhal logs %s` for its output", id,
		status, id)
}

// openShell connects to an attempt on this node or on another one.
func (h *shellHandler) openShell(ctx context.Context, job fsm.JobID, a fsm.Attempt) (io.ReadWriteCloser, error) {
	if a.Node == h.cluster.Self() {
		return h.openLocalShell(ctx, job, a.N)
	}
	target := fmt.Sprintf("http://%s%s/shells/%s/%d", a.Node, nodePrefix, job, a.N)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, target, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", ShellProtocol)
	resp, err := h.peers.roundTrip(a.Node, req)
	if err != nil {
		h.log.Debug("opening shell on peer failed", "node", a.Node, "error", err)
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
			"the job is on node %s, which is unreachable", h.peers.hostName(a))
	}
	if shell, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return shell, nil
	}
	defer func() { _ = resp.Body.Close() }()
	p := &Problem{}
	if json.NewDecoder(io.LimitReader(resp.Body, 64<<10)).Decode(p) != nil || p.Detail == "" {
		return nil, problem(http.StatusServiceUnavailable, CodeNodeUnreachable,
			"node %s, which runs the job, cannot open a shell: unexpected response %s", h.peers.hostName(a), resp.Status)
	}
	p.Status = resp.StatusCode
	return nil, p
}

func (h *shellHandler) openLocalShell(ctx context.Context, job fsm.JobID, attempt int) (io.ReadWriteCloser, error) {
	if h.shells == nil {
		return nil, problem(http.StatusConflict, CodeConflict, "this node runs no jobs")
	}
	shell, err := h.shells.Enter(ctx, job, attempt)
	if err != nil {
		return nil, problem(http.StatusConflict, CodeConflict, "%s", err)
	}
	return shell, nil
}

// servePeerShell connects another node to a job on this node. The other node has already authorized the user.
func (h *shellHandler) servePeerShell(w http.ResponseWriter, r *http.Request) {
	job, err := fsm.ParseJobID(r.PathValue("job"))
	attempt, errN := strconv.Atoi(r.PathValue("attempt"))
	if err := errors.Join(err, errN); err != nil {
		problem(http.StatusUnprocessableEntity, CodeInvalid, "%s", err).write(w)
		return
	}
	shell, err := h.openLocalShell(r.Context(), job, attempt)
	if err != nil {
		h.writeError(w, err)
		return
	}
	defer func() { _ = shell.Close() }()
	h.relay(w, r, shell, func(<-chan struct{}, func()) {})
}

// runSession relays a shell until it closes, becomes idle, or its user is no longer authorized.
func (h *shellHandler) runSession(w http.ResponseWriter, r *http.Request, shell io.ReadWriteCloser) {
	var lastInput atomic.Int64 // Unix nanoseconds
	lastInput.Store(time.Now().UnixNano())
	watched := struct {
		io.Reader
		io.Writer
		io.Closer
	}{shell, writerFunc(func(p []byte) (int, error) {
		lastInput.Store(time.Now().UnixNano())
		return shell.Write(p)
	}), shell}
	h.relay(w, r, watched, func(done <-chan struct{}, disconnect func()) {
		ticker := time.NewTicker(min(reauthInterval, h.idleTimeout))
		defer ticker.Stop()
		for {
			select {
			case <-done:
				return
			case <-r.Context().Done(): // this node is shutting down
				disconnect()
				return
			case <-ticker.C:
			}
			if time.Since(time.Unix(0, lastInput.Load())) > h.idleTimeout || !h.authn.stillAuthorized(r) {
				disconnect()
				return
			}
		}
	})
}

type writerFunc func(p []byte) (int, error)

// Write implements io.Writer.
func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

// relay hijacks the connection and copies data between it and shell until either side closes. watch runs
// concurrently, and can end the session by calling disconnect.
func (h *shellHandler) relay(w http.ResponseWriter, r *http.Request, shell io.ReadWriteCloser,
	watch func(done <-chan struct{}, disconnect func())) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		h.writeError(w, fmt.Errorf("hijack connection: %w", err))
		return
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Time{}) // clear the deadline of the HTTP request
	if _, err := fmt.Fprintf(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: %s\r\n\r\n",
		ShellProtocol); err != nil {
		return
	}
	done := make(chan struct{})
	var wg sync.WaitGroup
	wg.Go(func() {
		watch(done, func() {
			_ = conn.Close()
			_ = shell.Close()
		})
	})
	wg.Go(func() {
		_, _ = io.Copy(shell, buffered) // ends when the user or the job disconnects
		_ = shell.Close()
		_, _ = io.Copy(io.Discard, buffered) // closing with unread input could discard the final output
	})
	_, _ = io.Copy(conn, shell)
	close(done)
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
	}
	_ = conn.SetReadDeadline(time.Now().Add(lingerTimeout))
	wg.Wait()
}

// lingerTimeout is how long the client has to read the final output.
const lingerTimeout = 2 * time.Second
