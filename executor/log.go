package executor

import (
	"log/slog"
	"maps"
	"os"
	"slices"

	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/joblog/mask"
)

// Mask hides the attempt's secrets in what is told of it; nil where there is nothing to
// hide.
func (t Task) Mask() *mask.Set { return mask.New(slices.Collect(maps.Values(t.Secrets))) }

// SecretsKnown reports whether Mask hides all that the steps were given. It may not where
// an attempt was adopted by a start of narwhal that can't open its secrets.
func (t Task) SecretsKnown() bool {
	return t.Work.Commit.Fork || !slices.ContainsFunc(t.Work.Spec.SecretNames(), func(name string) bool { // a fork's are given none
		_, known := t.Secrets[name]
		return !known
	})
}

// say writes narwhal's own words into the attempt's log. A log that can't be
// written shows when the attempt runs.
func (t Task) logf(limit int64, format string, args ...any) {
	log, err := joblog.Create(t.log(), limit)
	if err != nil {
		return
	}
	log.Mask(t.Mask())
	log.Printf(format, args...)
	_ = log.Close()
}

// endLog cuts a log that the job has made longer than limit by writing to the file
// itself, and gives its length in bytes. It is for when nothing of the job runs any
// more. What can't be cut, such as on a disk that fails, keeps no job from its end.
func (t Task) finishLog(limit int64, log *slog.Logger) int64 {
	if err := joblog.Bound(t.log(), limit); err != nil {
		log.Warn("leave a log that is longer than its limit", "attempt", t.Ref.String(), "error", err)
	}
	info, err := os.Stat(t.log())
	if err != nil {
		return 0
	}
	return info.Size()
}
