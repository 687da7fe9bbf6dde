package supervise

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// StopSignal makes a supervisor stop its job, like a request on the control socket. It is the container's stop
// signal, so the engine sends it. systemd uses the same signal when it runs as a container's first process.
const (
	StopSignal     = syscall.Signal(37)
	StopSignalName = "SIGRTMIN+3"
)

// withStopSignal returns a context that ends on StopSignal. No other catchable signal ends the process, because the
// steps run as the same user and can send any of them. The signals are not set to ignored, because child processes
// would inherit that. The binary's ctx ends on SIGTERM and SIGINT, so that no further step starts while the host shuts
// down. The supervisor cannot tell whether a step or the engine sent a signal; the executor asks the engine.
func withStopSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	signal.Notify(make(chan os.Signal, 1)) // never read: signals are dropped once it is full
	return signal.NotifyContext(ctx, StopSignal)
}
