package localcluster

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// startThread returns a channel whose functions run on a thread that never exits. Linux sends the parent-death signal
// when the thread that started a child exits, even if the parent process is still running.
var startThread = sync.OnceValue(func() chan<- func() {
	requests := make(chan func())
	var forever sync.WaitGroup
	forever.Go(func() {
		runtime.LockOSThread()
		for start := range requests {
			start()
		}
	})
	return requests
})

// startProcess starts cmd in a new session. In the session of a shell that has exited, Linux would send it SIGHUP as
// soon as it is stopped with SIGSTOP. Unless keep is set, the child receives SIGTERM when this process exits.
func startProcess(cmd *exec.Cmd, keep bool) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if !keep {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	}
	started := make(chan error)
	startThread() <- func() { started <- cmd.Start() }
	return <-started
}
