package runner

import (
	"context"
	"errors"
	"io"
	"io/fs"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/junit"
)

// reportLimits limit the unpacked test reports of one job.
var reportLimits = archive.Limits{Bytes: 256 << 20, Entries: 10_000}

// summarizeTests summarizes the job's JUnit reports, with its secrets masked. It returns nil if there are none.
// Unreadable reports are listed in the summary. For a parallel job, it also returns the durations of the tests.
func (at *archiveTransfer) summarizeTests(ctx context.Context, t executor.Task) (*fsm.TestReport, fsm.DurationTable) {
	f, err := openOutput(t, executor.JUnitFile, at.limits.withDefaults().Reports)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	shards := t.Work.Spec.Shard.Total
	summary := junit.Reports{Secrets: t.Mask(), RecordDurations: shards > 0}
	if err == nil {
		err = archive.Each(ctx, f, reportLimits, func(e archive.Entry, r io.Reader) error {
			if e.Mode.IsRegular() {
				summary.Add(e.Path, r)
			}
			return nil
		})
		err = errors.Join(err, f.Close())
	}
	if err != nil {
		summary.Broken("test reports", err)
	}
	r := summary.Report()
	if !t.SecretsKnown() {
		r = r.CountsOnly("test details were omitted because the job's secrets could not be decrypted to mask them")
	}
	return r, summary.Durations(fsm.MaxDurations / max(shards, 1))
}
