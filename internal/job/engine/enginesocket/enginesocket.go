// Package enginesocket starts a job's private Docker engine on first use. The job's supervisor owns the Docker socket.
// On its first connection, the supervisor asks the node for the engine's sidecar, and then relays all connections to it.
//
// Invariant: the sidecar runs only while the supervisor holds the first connection to it. A running engine therefore
// does not depend on the node's process, and never outlives the job.
//
// Start reading at Listen, then at Respond.
package enginesocket

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"time"

	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
)

// The sockets in the directory that the job's containers share.
const (
	ClientFile  = "docker.sock" // the supervisor's, for the steps
	SidecarFile = "engine.sock" // the sidecar's, for the supervisor
	nodeFile    = "engine-request.sock"

	// The same for a step with a container of its own, which shares fewer files with the engine.
	StepClientFile  = "docker-step.sock"
	StepSidecarFile = "engine-step.sock"
)

// StandardPath is where Docker's clients look for the socket.
const StandardPath = "/var/run/docker.sock"

const maxMessage = 2000

// Failure says why an engine did not start, or has stopped.
type Failure struct {
	Message string `json:"message,omitempty"`
	// OverDisk is set if the engine's files have exceeded the job's disk limit.
	OverDisk bool `json:"over_disk,omitempty"`
}

func (f *Failure) Error() string { return f.Message }

// WriteStatus sends the result of a start or a run. A nil err means success.
func WriteStatus(w io.Writer, err error) error {
	status, isFailure := errors.AsType[*Failure](err)
	switch {
	case err == nil:
		status = new(Failure)
	case !isFailure:
		status = &Failure{Message: err.Error()}
	}
	return json.NewEncoder(w).Encode(status)
}

// ReadStatus returns nil or the *Failure that WriteStatus has sent. Any other error means that no status arrived.
func ReadStatus(in *json.Decoder) error {
	var status Failure
	if err := in.Decode(&status); err != nil {
		return err
	}
	if status == (Failure{}) {
		return nil
	}

	status.Message = display.Truncate(status.Message, maxMessage)
	return &status
}

// Respond is the node's side. It waits until the supervisor that listens in dir asks for the engine, calls start once,
// and sends the result. If ctx ends first, the supervisor repeats its request to the next caller.
func Respond(ctx context.Context, dir string, start func(context.Context) error) {
	conn, err := connect(ctx, filepath.Join(dir, nodeFile))
	if err != nil {
		return
	}
	defer func() { _ = conn.Close() }()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()

	if _, err := conn.Read(make([]byte, 1)); err != nil { // the engine is already running, or the job has ended
		return
	}
	if err := start(ctx); ctx.Err() == nil {
		_ = WriteStatus(conn, err) // the job may have ended
	}
}

// connect waits for the supervisor's socket.
func connect(ctx context.Context, path string) (net.Conn, error) {
	delay := backoff.Exponential{First: 5 * time.Millisecond, Max: 500 * time.Millisecond}
	for {
		conn, err := jobsocket.Dial(ctx, path)
		if err == nil {
			return conn, nil
		}
		if ctx.Err() != nil {
			return nil, fmt.Errorf("wait for the supervisor: %w", ctx.Err())
		}
		delay.Wait(ctx)
	}
}
