package supervise

import (
	"context"
	"os"
	"os/signal"
	"syscall"
)

// StopSignal makes a supervisor stop its job, like a request on the control socket. It is the container's stop
// signal, so the engine sends it. systemd uses the same signal when it runs as a container's first process. Ordinary
// scripts send SIGTERM, but not this signal.
const (
	StopSignal     = syscall.Signal(37)
	StopSignalName = "SIGRTMIN+3"
)

// withStopSignal returns a context that ends on StopSignal. It also catches and discards every other catchable
// signal, because the steps run as the same user and can send any of them. The signals are not set to ignored,
// because child processes would inherit that. The supervisor cannot tell whether a step or the engine sent
// StopSignal; the executor asks the engine.
func withStopSignal(ctx context.Context) (context.Context, context.CancelFunc) {
	signal.Notify(make(chan os.Signal, 1)) // never read: signals are dropped once it is full
	return signal.NotifyContext(ctx, StopSignal)
}
