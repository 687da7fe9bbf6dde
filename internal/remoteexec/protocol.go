// Package remoteexec defines the protocol of `narwhal shell`, which runs a user's shell or command inside a job, and
// implements its client. The server is in package supervise, which compiles only for Linux. The supervisor's
// stream to a step container uses the same frames.
//
// Start reading at Run.
package remoteexec

// Frame kinds. The first four go from the client to the job, and the others from the job to the client.
const (
	FrameExec     = 'c' // a Request; always the first frame
	FrameStdin    = 'i' // keyboard input or standard input
	FrameStdinEOF = 'd' // end of standard input
	FrameSize     = 'w' // the new Size of the client's terminal

	FrameStdout = 'o' // standard output
	FrameStderr = 'e' // standard error; not used with a terminal, which has one stream
	FrameExit   = 'x' // an Exit; always the last frame
)

// Request is a command that a user runs in a job's environment.
type Request struct {
	// Command is executed directly, without a shell. If it is empty, a shell is started.
	Command []string `json:"command,omitempty"`
	// Terminal is the value of TERM. It is empty if the client has no terminal.
	Terminal string `json:"terminal,omitempty"`
	Size     Size   `json:"size"`
}

// Size is the size of a terminal, in characters.
type Size struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// Exit is the result of a Request.
type Exit struct {
	Status  int    `json:"status"` // as a shell reports it
	Message string `json:"message,omitempty"`
}
