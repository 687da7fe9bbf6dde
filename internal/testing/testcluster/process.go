package testcluster

import (
	"os/exec"
	"runtime"
	"sync"
	"syscall"
)

// starts runs what it is sent on a thread that lives as long as this process: Linux takes
// the end of the thread that has started a process for the end of its parent.
var starts = sync.OnceValue(func() chan<- func() {
	todo := make(chan func())
	var forever sync.WaitGroup
	forever.Go(func() {
		runtime.LockOSThread()
		for start := range todo {
			start()
		}
	})
	return todo
})

// begin starts a process in a session of its own: in that of a shell which has gone, Linux
// would hang up on it once it is frozen. With this process it is told to end, unless it is
// to be kept.
func begin(cmd *exec.Cmd, keep bool) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if !keep {
		cmd.SysProcAttr.Pdeathsig = syscall.SIGTERM
	}
	started := make(chan error)
	starts() <- func() { started <- cmd.Start() }
	return <-started
}
