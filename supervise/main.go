package supervise

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/codepr/narwhal/fsm"
)

// exitInternal is the exit code of a supervisor that failed and could not record the failure in the journal.
const exitInternal = 125

// Main runs as a container's first process. It runs the task that WriteSpec wrote to dir and returns the exit code,
// which is 0 if the job passed. environ is the environment from the image and the engine; the task's environment
// overrides it. StopSignal cancels the job. A job with secrets uses Await instead.
func Main(ctx context.Context, dir string, environ []string) int {
	task, err := readSpec(dir)
	if err != nil {
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	}
	ctx, stop := withStopSignal(ctx)
	defer stop()
	var reaping sync.WaitGroup // not waited for: it runs until the process exits
	r := newReaper()
	reaping.Go(r.run)
	journal := filepath.Join(dir, JournalFile)
	if task.SecretValues, err = loadSecrets(dir); err != nil {
		o := fsm.Outcome{Status: fsm.Errored, Message: err.Error()}
		return processExitCode(o, AppendRecord(journal, Record{Kind: RecordEnd, Outcome: &o}))
	}
	return processExitCode(supervise(ctx, task, r, environ, filepath.Join(dir, LogFile), journal))
}

// loadSecrets protects this process's memory from the steps, then reads and erases the legacy secrets file.
func loadSecrets(dir string) (map[string]string, error) {
	if err := setNonDumpable(); err != nil {
		return nil, err
	}
	return consumeSecretsFile(dir)
}

func processExitCode(o fsm.Outcome, err error) int {
	switch {
	case err != nil:
		fmt.Fprintln(os.Stderr, "narwhal:", err)
		return exitInternal
	case o.Status == fsm.Passed:
		return 0
	default:
		return max(o.ExitCode, 1)
	}
}
