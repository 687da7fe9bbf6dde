package supervise

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/jobsocket"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

const (
	// WarmSocket is the socket in SocketsDir on which Await listens until Begin is called. No process of the job
	// exists during that time.
	WarmSocket = "warm.sock"
	// AwaitTimeout limits how long Await waits, so that a container does not wait forever for a narwhal that has
	// exited.
	AwaitTimeout = 15 * time.Minute

	beginTimeout = 10 * time.Second
	maxBeginSize = 8*maxSecretsSize + 1<<10 // allows for JSON escaping
)

// beginRequest is the request that Begin sends.
type beginRequest struct {
	Secrets map[string]string `json:"secrets,omitempty"`
}

// beginResponse is the response from Await.
type beginResponse struct {
	Error string `json:"error,omitempty"`
}

// Await is like Main, but first waits for Begin, for at most AwaitTimeout. It is used for warm containers, which are
// created before their job is known, and for jobs with secrets, which Begin delivers. Await reads the spec in dir
// only after Begin. It appends a RecordBegun to the journal before it responds and before it runs any part of the
// job.
func Await(ctx context.Context, dir string, environ []string) int {
	ctx, stop := withStopSignal(ctx)
	defer stop()
	var reaping sync.WaitGroup // not waited for: it runs until the process exits
	r := newReaper()
	reaping.Go(r.run)
	task, err := awaitBegin(ctx, dir, AwaitTimeout)
	if err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	if task == nil {
		return 0 // no job arrived
	}
	return processExitCode(supervise(ctx, *task, r, environ, filepath.Join(dir, LogFile), filepath.Join(dir, JournalFile)))
}

// awaitBegin waits for Begin and returns the task. It returns nil if the timeout expires or ctx ends first.
func awaitBegin(ctx context.Context, dir string, timeout time.Duration) (*Task, error) {
	if err := setNonDumpable(); err != nil {
		return nil, err
	}
	l, closeFn, err := jobsocket.Listen(filepath.Join(dir, SocketsDir), WarmSocket)
	if err != nil {
		return nil, err
	}
	// Remove the socket before any step runs, so that no step can connect to it.
	defer closeFn()

	prepareProcess()

	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = l.Close() })()
	for {
		conn, err := l.Accept()
		if ctx.Err() != nil {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("wait for a job: %w", err)
		}
		task, err := handleBegin(conn, dir)
		_ = conn.Close()
		if task != nil || err != nil {
			return task, err
		}
	}
}

// prepareProcess does work that would otherwise delay the job's first step.
func prepareProcess() {
	// Package json examines a struct type when it first meets a value of that type.
	_, _ = json.Marshal(Task{Steps: []Step{{}}, Workflow: &steps.Job{}})
	_, _ = json.Marshal(Record{Result: &fsm.StepResult{}, Outcome: &fsm.Outcome{}})

	// The initialization of the binary's packages nearly fills the heap up to its first collection.
	runtime.GC()
}

// handleBegin serves one connection. It returns a nil task if the request is incomplete: a narwhal that died while
// sending has not begun the job.
func handleBegin(conn net.Conn, dir string) (*Task, error) {
	_ = conn.SetDeadline(time.Now().Add(beginTimeout))
	var req beginRequest
	if err := json.NewDecoder(io.LimitReader(conn, maxBeginSize)).Decode(&req); err != nil {
		return nil, nil
	}
	task, err := readSpec(dir)
	if err == nil {
		task.SecretValues = req.Secrets
		err = AppendRecord(filepath.Join(dir, JournalFile), Record{Kind: RecordBegun})
	}
	var resp beginResponse
	if err != nil {
		resp.Error = err.Error()
	}
	// If the response is lost, the caller finds the journal record.
	_ = json.NewEncoder(conn).Encode(resp)
	return &task, err
}

// Begin asks the supervisor that waits on socket to run the spec in its directory with the given secrets. The job
// may have begun even if Begin returns an error. The journal shows whether it did, but is final only after the
// supervisor has exited.
func Begin(ctx context.Context, socket string, secrets map[string]string) error {
	if err := CheckSecretsSize(secrets); err != nil {
		return fmt.Errorf("begin job: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, beginTimeout)
	defer cancel()
	conn, err := jobsocket.Dial(ctx, socket)
	if err != nil {
		return fmt.Errorf("begin job: %w", err)
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	defer func() { _ = conn.Close() }()
	if err := json.NewEncoder(conn).Encode(beginRequest{secrets}); err != nil {
		return fmt.Errorf("begin job: %w", errors.Join(err, ctx.Err()))
	}
	var resp beginResponse
	if err := json.NewDecoder(io.LimitReader(conn, maxResponseSize)).Decode(&resp); err != nil {
		return fmt.Errorf("begin job: %w", errors.Join(err, ctx.Err()))
	}
	if resp.Error != "" {
		return fmt.Errorf("begin job: %s", display.Truncate(resp.Error, maxMessage))
	}
	return nil
}

// WaitListening blocks until a supervisor listens on socket.
func WaitListening(ctx context.Context, socket string) error {
	for {
		conn, err := jobsocket.Dial(ctx, socket)
		if err == nil {
			return conn.Close()
		}
		if !backoff.Sleep(ctx, 10*time.Millisecond) {
			return fmt.Errorf("wait for the container to be ready: %w", errors.Join(err, ctx.Err()))
		}
	}
}
