package fsm

import "bytes"

// trimReport returns the part of an attempt's test report that fits in the build's budget, MaxBuildReports. Data
// about passing tests may use only half of the budget, so that many passing jobs leave room for a failing one.
func (tx *txn) trimReport(j *Job, r *TestReport) *TestReport {
	if r == nil {
		return nil
	}
	if r.Size() > MaxReport {
		return r.CountsOnly(msgReportTooLarge.format(tx.version, r.Size(), MaxReport))
	}
	used, _ := tx.reportBytes(j.ID.Build)
	kept, budget := *r, MaxBuildReports-used
	kept.Slowest, kept.Passes, kept.PassTimes = nil, nil, nil
	if kept.Size() > budget {
		return r.CountsOnly(msgReportsTooLarge.format(tx.version, MaxBuildReports>>10))
	}
	remaining := budget - MaxBuildReports/2 - kept.Size()
	if n := sizeOf(r.Slowest); n <= remaining {
		kept.Slowest = r.Slowest
		remaining -= n
	}
	if n := min(len(r.Passes), remaining) / 4 * 4; n > 0 {
		kept.Passes = bytes.Clone(r.Passes[:n])
	}
	// A duration is worth less than the knowledge that a test passed.
	if n := len(kept.Passes) / 4; n > 0 && n <= len(r.PassTimes) && n <= remaining-len(kept.Passes) {
		kept.PassTimes = bytes.Clone(r.PassTimes[:n])
	}
	return &kept
}

// trimCoverage returns an attempt's coverage, without its lines if they exceed the build's budget.
func (tx *txn) trimCoverage(j *Job, c *Coverage) *Coverage {
	if c.size() == 0 { // as in every command before stateversion.SafeDefaults
		return c
	}
	if _, used := tx.reportBytes(j.ID.Build); used+c.size() <= maxBuildCoverage {
		return c
	}

	kept := *c
	kept.Lines = nil
	return &kept
}

// reportBytes returns the total sizes of a build's test reports and of its coverage.
func (tx *txn) reportBytes(build BuildID) (tests, coverage int) {
	it := tx.jobs.Root().Iterator()
	it.SeekPrefix(build.key())
	for _, j, ok := it.Next(); ok; _, j, ok = it.Next() {
		for i := range j.Attempts {
			if r := j.Attempts[i].Tests; r != nil {
				tests += r.Size()
			}
			coverage += j.Attempts[i].Coverage.size()
		}
	}
	return tests, coverage
}
