package supervise

import (
	"fmt"
	"os"
	"strconv"
	"syscall"
)

// lowerPriority gives a new session's processes a lower CPU priority than this one, and makes its leader a preferred
// target of the OOM killer. Changes that are not permitted are skipped.
func (t *Task) lowerPriority(leader int) {
	if t.Nice != 0 {
		if current, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0); err == nil {
			current = 20 - current // the system call returns 20 minus the nice value
			_ = syscall.Setpriority(syscall.PRIO_PGRP, leader, min(current+t.Nice, 19))
		}
	}
	if t.OOMScore != 0 {
		_ = os.WriteFile("/proc/"+strconv.Itoa(leader)+"/oom_score_adj", []byte(strconv.Itoa(t.OOMScore)), 0o644)
	}
}

// oomScoreCommand returns shell code that sets the shell's own OOM score. A shell can fork before lowerPriority runs.
// Its child would then keep this process's lower score, and the kernel would kill other steps in its place.
func (t *Task) oomScoreCommand() string {
	if t.OOMScore == 0 {
		return ""
	}
	return fmt.Sprintf("echo %d 2>/dev/null >/proc/self/oom_score_adj || :; ", t.OOMScore)
}
