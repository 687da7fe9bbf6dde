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
// Unreadable reports are listed in the summary.
func (at *archiveTransfer) summarizeTests(ctx context.Context, t executor.Task) *fsm.TestReport {
	f, err := openOutput(t, executor.JUnitFile, at.limits.withDefaults().Reports)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	summary := junit.Reports{Secrets: t.Mask()}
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
		return r.CountsOnly("test details were omitted because the job's secrets could not be decrypted to mask them")
	}
	return r
}
