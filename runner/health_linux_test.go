package runner

import (
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestProgramOnNoexecDiskIsNotTheCommitsFailure(t *testing.T) {
	for flags, want := range map[uintptr]fsm.Cause{0: fsm.CauseFailure, syscall.MS_NOEXEC: fsm.CauseNodeLost} {
		n, a := newTestNode(t), ref(1, 1, 7)
		n.dir = smallDisk(t)
		if err := syscall.Mount("", n.dir, "", syscall.MS_REMOUNT|flags, ""); err != nil {
			t.Fatal(err)
		}
		withProbe(n, func() error { return nil })
		n.start()
		n.leader.assign(job(a))
		n.exec.awaitRun(t, a)

		n.exec.exit(a, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: exitNotExecutable})

		if o := n.leader.awaitOutcome(t, a); o.Cause != want || strings.Contains(o.Message, "noexec") != (flags != 0) {
			t.Errorf("flags %d: outcome = %+v, want the cause %s", flags, o, want)
		}
		if hello, beat := n.r.hello(), n.r.heartbeat(); hello.NoExec != (flags != 0) || beat.Load.NoExec != (flags != 0) {
			t.Errorf("flags %d: NoExec is %t in the hello, and %t in the heartbeat", flags, hello.NoExec, beat.Load.NoExec)
		}
		n.shutdown()
	}
}
