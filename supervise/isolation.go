package supervise

// This file runs plugins whose secrets must not reach the rest of the job. The job chooses the image in which its
// supervisor runs, so the supervisor is not trusted with these secrets either.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/joblog/mask"
)

// IsolatedStep is everything that an isolated step container runs. The node sends it to the container's standard input
// as JSON. The supervisor can only start and stop the step, and read its masked output.
type IsolatedStep struct {
	Task    Task              `json:"task"` // Steps is empty
	Step    Step              `json:"step"` // Plugin is set
	Secrets map[string]string `json:"secrets"`
}

// IsolatedContainer is like StepContainer, but runs only the IsolatedStep that it reads from in, and serves only one
// connection.
func IsolatedContainer(ctx context.Context, name, dir string, environ []string, in io.Reader) int {
	ctx, stop := withStopSignal(ctx)
	defer stop()
	var step IsolatedStep
	err := errors.Join(setNonDumpable(), decodeSecretInput(in, &step))
	if err == nil {
		err = serveStepContainer(ctx, name, filepath.Join(dir, SocketsDir), &stepAgent{environ: environ, isolated: &step})
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	return 0
}

// decodeSecretInput reads one JSON value. It drops the decoder's error, which could quote a secret.
func decodeSecretInput[T IsolatedStep | ServiceStart | Program](in io.Reader, to *T) error {
	if json.NewDecoder(in).Decode(to) != nil {
		return errors.New("the node did not send the container's secrets")
	}
	return nil
}

// request returns the request to run instead of the supervisor's. s may be nil.
func (s *IsolatedStep) request(req stepRequest) stepRequest {
	if s == nil {
		return req
	}
	step, plugin := s.Step, *s.Step.Plugin
	plugin.Failed = plugin.Failed || req.Step.Plugin != nil && req.Step.Plugin.Failed
	step.Plugin = &plugin
	secrets, _ := step.secretEnv(s.Secrets)
	return newStepRequest(&s.Task, req.Index, &step, secrets)
}

// sink returns a sink that masks the step's secrets before it passes the output on. s may be nil.
func (s *IsolatedStep) sink(to sink) sink {
	if s == nil {
		return to
	}
	return &maskingSink{sink: to, stream: mask.New(slices.Collect(maps.Values(s.Secrets))).Stream()}
}

type maskingSink struct {
	sink
	stream *mask.Stream
	buffer []byte
}

func (m *maskingSink) Write(p []byte) {
	m.buffer = m.stream.Append(m.buffer[:0], p)
	m.sink.Write(m.buffer)
}

// Flush also releases the output that was held back as the possible start of a secret.
func (m *maskingSink) Flush() {
	m.sink.Write(m.stream.Close(nil))
	m.sink.Flush()
}
