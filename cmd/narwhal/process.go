//go:build linux

package main

import (
	"fmt"
	"log/slog"
	"os"
	"runtime/debug"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/term"

	"github.com/codepr/narwhal/internal/node"
)

// thisProcess returns what a node may use of the current process.
func thisProcess() node.Process {
	p := node.Process{
		Stdout:      os.Stdout,
		Interactive: term.IsTerminal(int(os.Stdout.Fd())),
		Kill:        func() error { return syscall.Kill(os.Getpid(), syscall.SIGKILL) },
	}
	if os.Getenv("GOGC") == "" {
		p.SetGCPercent = debug.SetGCPercent
	}
	return p
}

// executable returns the path of this program, which also runs as each job's supervisor.
func executable() (string, error) {
	path, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find the narwhal executable: %w", err)
	}
	return path, nil
}

// These variables are for tests only; see Options in internal/testing/testcluster.
const (
	applyDelayVariable    = "NARWHAL_TEST_APPLY_DELAY"    // makes a follower apply committed entries late
	historyWindowVariable = "NARWHAL_TEST_HISTORY_WINDOW" // makes the leader archive builds early
	drainedLeadsVariable  = "NARWHAL_TEST_DRAINED_LEADS"  // keeps a drained leader from handing over
)

// readTestVariables copies the variables that are set to cfg.
func readTestVariables(cfg *node.ClusterConfig) (err error) {
	cfg.DrainedLeads = os.Getenv(drainedLeadsVariable) != ""

	if text := os.Getenv(applyDelayVariable); text != "" {
		if cfg.ApplyDelay, err = time.ParseDuration(text); err != nil {
			return fmt.Errorf("%s: %w", applyDelayVariable, err)
		}
	}
	if text := os.Getenv(historyWindowVariable); text != "" {
		if cfg.HistoryWindow, err = strconv.Atoi(text); err != nil || cfg.HistoryWindow < 1 {
			return fmt.Errorf("%s is %q: want a number of builds, at least 1", historyWindowVariable, text)
		}
	}
	return nil
}

// nodeNice is the nice value of a node's threads. They run ahead of its jobs, so that a busy host does not lose the
// leadership.
const nodeNice = -5

// raisePriority sets nodeNice on all threads, if the process is permitted to. On Linux each thread has its own priority,
// which new threads inherit.
func raisePriority(log *slog.Logger) {
	tasks, err := os.ReadDir("/proc/self/task")
	if err != nil {
		log.Debug("priority not raised", "reason", err)
		return
	}
	for _, t := range tasks {
		id, err := strconv.Atoi(t.Name())
		if err != nil {
			continue
		}
		if err := syscall.Setpriority(syscall.PRIO_PROCESS, id, nodeNice); err != nil {
			log.Info("priority not raised: builds on this machine may delay elections", "reason", err)
			return
		}
	}
}
