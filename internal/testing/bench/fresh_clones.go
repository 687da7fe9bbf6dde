package main

// This file compares builds that ask for less than the default clone with those that have it.

import "context"

// The lines of the pipeline files.
const (
	defaultClone = ""
	depthClone   = "clone: {depth: 1}\n"
	skippedClone = "clone: {skip: true}\n"
)

// cloneSeries is the measurements of one clone setting, which has a repository of its own.
type cloneSeries struct {
	key      string
	branches []*freshRepo
	samples  []float64

	gitRequests, apiReads int64 // during the samples
}

// alternate measures each clone setting once in each round. The first freshWarmUp rounds do not count. The order
// rotates, because the cleanup after a build can delay the next one.
func alternate(f *forge, all []*cloneSeries, rounds int, measure func(*cloneSeries) (float64, error)) error {
	for round := range freshWarmUp + rounds {
		for i := range all {
			s, gitRequests, apiReads := all[(round+i)%len(all)], f.gitRequests.Load(), f.apiReads.Load()
			sample, err := measure(s)
			if err != nil {
				return err
			}
			if round >= freshWarmUp {
				s.samples = append(s.samples, sample)
				s.gitRequests += f.gitRequests.Load() - gitRequests
				s.apiReads += f.apiReads.Load() - apiReads
			}
		}
	}
	return nil
}

// newCloneSeries returns the series of the default clone, of depth 1 and of no clone. Their repositories are added
// before they exist, so a node has a clone only if a job has needed one. With a clone, depth 1 fetches like the
// default.
func newCloneSeries(ctx context.Context, f *forge, prefix string, branches, pushes int) ([]*cloneSeries, error) {
	var all []*cloneSeries
	for _, setting := range [][2]string{{"clone", defaultClone}, {"depth", depthClone}, {"skip", skippedClone}} {
		key := prefix + setting[0]
		if err := f.add(ctx, "bench/"+key); err != nil {
			return nil, err
		}
		created, err := newFreshBranches(f, "bench/"+key, setting[1], branches, pushes)
		if err != nil {
			return nil, err
		}
		all = append(all, &cloneSeries{key: key, branches: created})
	}
	return all, nil
}

// printCloneSeries prints the medians, and their ratios to that of the first series.
func printCloneSeries(all []*cloneSeries, unit string, builds int) {
	for i, s := range all {
		printMetric(s.key+unit, percentile(s.samples, 50))
		printMetric(s.key+"_git_requests_per_build", float64(s.gitRequests)/float64(builds))
		printMetric(s.key+"_api_reads_per_build", float64(s.apiReads)/float64(builds))
		if i > 0 {
			printMetric(s.key+"_ratio", percentile(s.samples, 50)/percentile(all[0].samples, 50))
		}
	}
}

// freshClones builds N commits with each clone setting, one at a time.
func freshClones(ctx context.Context, f *forge) error {
	n := envInt("N", 100)
	all, err := newCloneSeries(ctx, f, "", 1, freshWarmUp+n)
	if err != nil {
		return err
	}
	logf("building %d new commits each with the default clone, with depth 1 and without a clone, alternating", n)
	err = alternate(f, all, n, func(s *cloneSeries) (float64, error) {
		took, err := s.branches[0].buildNext(ctx, f)
		return milliseconds(took), err
	})
	if err == nil {
		printCloneSeries(all, "_p50_ms", n)
	}
	return err
}

// freshFlood pushes to BRANCHES branches of one repository at once. Each gets PUSHES commits, one after the other has
// its status. Each clone setting has ROUNDS rounds.
func freshFlood(ctx context.Context, f *forge) error {
	branches, pushes, rounds := envInt("BRANCHES", 16), envInt("PUSHES", 10), envInt("ROUNDS", 3)
	all, err := newCloneSeries(ctx, f, "flood_", branches, (freshWarmUp+rounds)*pushes)
	if err != nil {
		return err
	}
	logf("building %d rounds of %d new commits on each of %d branches, with each clone setting", rounds, pushes, branches)
	err = alternate(f, all, rounds, func(s *cloneSeries) (float64, error) { return buildRate(ctx, f, s.branches, pushes) })
	if err == nil {
		printCloneSeries(all, "_builds_per_s", rounds*pushes*branches)
	}
	return err
}
