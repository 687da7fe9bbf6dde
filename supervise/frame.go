package supervise

import (
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/remoteexec"
)

// Frame kinds of the protocol between the supervisor and a step container. The first three kinds go to the step
// container, and the others come from it.
const (
	frameRun   = 'r' // a stepRequest
	frameStop  = 's' // the grace period as a time.Duration; 0 kills the step at once
	frameClose = 'l' // no more requests follow

	frameOutput  = 'o' // the step's output
	frameFlush   = 'f' // end the current line
	framePartial = 'h' // show the unfinished line
	frameCommand = 'c' // the text of the command that starts now
	frameLog     = 'n' // a message from narwhal for the job log
	framePid     = 'p' // the PID of the running command
	frameResult  = 'e' // a stepResponse
)

// stepRequest asks a step container to run a step once.
type stepRequest struct {
	Task    Task     `json:"task"` // Steps is empty
	Step    Step     `json:"step"`
	Index   int      `json:"index"`
	Secrets []string `json:"secrets,omitempty"` // KEY=VALUE

	// At most one of these is set, and replaces Step. Secrets then has all variables of the step.
	Action *actionProcess      `json:"action,omitempty"`
	Build  *imagebuild.Request `json:"build,omitempty"`
}

// stepResponse is the result of a stepRequest.
type stepResponse struct {
	Status    fsm.Status    `json:"status"`
	Cause     fsm.Cause     `json:"cause,omitempty"`
	Exit      int           `json:"exit"`
	Message   string        `json:"message,omitempty"`
	Command   string        `json:"command,omitempty"`
	CPU       time.Duration `json:"cpu"`
	Peak      int64         `json:"peak"`
	Container int64         `json:"container"` // the container's peak memory use in bytes
	Throttled time.Duration `json:"throttled"` // the container's total so far

	Built imagebuild.Result `json:"built,omitzero"`
}

// frameSink is a sink that sends a step's output as frames.
type frameSink struct {
	enc     *remoteexec.Encoder
	midLine bool // the last byte was not a line feed
}

func (s *frameSink) Write(p []byte) {
	if len(p) > 0 {
		s.midLine = p[len(p)-1] != '\n'
		_ = s.enc.Send(frameOutput, p) // on error, the reader is gone
	}
}

func (s *frameSink) Pending() bool { return s.midLine }

func (s *frameSink) Flush() {
	if s.midLine {
		s.midLine = false
		_ = s.enc.Send(frameFlush, nil)
	}
}

func (s *frameSink) FlushPartial() {
	if s.midLine {
		_ = s.enc.Send(framePartial, nil)
	}
}

func (s *frameSink) Command(text string) {
	s.midLine = false
	_ = s.enc.Send(frameCommand, []byte(text))
}

func (s *frameSink) Close() {}
