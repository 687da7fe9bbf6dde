package supervise

import (
	"os/exec"
	"slices"
	"syscall"
	"testing"
)

func TestPIDCounterDelimits(t *testing.T) {
	start := pidCounter{last: 1000, forks: 50_000}
	for name, c := range map[string]struct {
		from, to pidCounter
		want     bool
	}{
		"no fork":           {start, start, true},
		"a few forks":       {start, pidCounter{1010, 50_010}, true},
		"PIDs wrapped":      {start, pidCounter{400, 50_100}, false},
		"a whole PID cycle": {start, pidCounter{1010, 82_500}, false},
		"too many PIDs":     {start, pidCounter{9000, 50_010}, false},
		"unknown start":     {pidCounter{}, pidCounter{10, 10}, false},
		"unknown end":       {start, pidCounter{}, false},
	} {
		if got := c.from.delimits(c.to); got != c.want {
			t.Errorf("%s: delimits = %v, want %v", name, got, c.want)
		}
	}
}

func TestNewProcesses(t *testing.T) {
	sleep := func() int {
		cmd := exec.CommandContext(t.Context(), "sleep", "600")
		cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() })
		return cmd.Process.Pid
	}
	lists := func(c pidCounter, pid int) bool {
		procs, err := c.newProcesses()
		if err != nil {
			t.Fatal(err)
		}
		return slices.ContainsFunc(procs, func(p Proc) bool { return p.Pid == pid })
	}
	older, counter, newer := sleep(), readPIDCounter(), sleep()
	if counter.last == 0 || counter.forks == 0 {
		t.Fatalf("counter = %+v", counter)
	}
	if !lists(counter, newer) {
		t.Error("a new process is not listed")
	}
	if lists(counter, older) && counter.delimits(readPIDCounter()) { // the host's PIDs can wrap during the test
		t.Error("an older process is listed")
	}
	if !lists(pidCounter{}, older) {
		t.Error("without a counter, an older process is not listed")
	}
}
