package runner

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/pipeline"
)

// warningsFile holds the warnings that the runner has for an attempt's build, so that they survive a restart of the
// node. It is a sequence of JSON values.
const warningsFile = "warnings.json"

// maxWarnings and maxWarningSize limit the warnings in an outcome. They are above what a build stores.
const (
	maxWarnings    = 16
	maxWarningSize = 1 << 10
)

// warnf writes a warning to the job log, and stores it for the attempt's outcome.
func (at *archiveTransfer) warnf(t executor.Task, logf logFunc, format string, args ...any) {
	message := t.Mask().String(fmt.Sprintf(format, args...))
	logf("warning: %s", message)
	f, err := os.OpenFile(filepath.Join(t.Dir, warningsFile), os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(pipeline.Error{Message: message}), f.Close())
	}
	if err != nil {
		at.log.Warn("cannot store a warning for the build", "attempt", t.Ref.String(), "error", err)
	}
}

// storedWarnings returns the warnings of warnf, up to the first damaged one.
func storedWarnings(t executor.Task) (all pipeline.Errors) {
	f, err := os.Open(filepath.Join(t.Dir, warningsFile))
	if err != nil {
		return nil
	}
	defer func() { _ = f.Close() }() // opened read-only
	for decoder := json.NewDecoder(f); ; {
		var w pipeline.Error
		if decoder.Decode(&w) != nil {
			return all
		}
		all = append(all, w)
	}
}

// truncateWarnings returns the first warnings of a job that runs steps, without duplicates.
func truncateWarnings(all pipeline.Errors) (kept pipeline.Errors) {
	for _, w := range all {
		w = pipeline.Error{Message: display.Truncate(w.Message, maxWarningSize)}
		if len(kept) < maxWarnings && !slices.Contains(kept, w) {
			kept = append(kept, w)
		}
	}
	return kept
}
