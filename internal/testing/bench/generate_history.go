package main

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/junit"
)

const (
	historyRepos   = 200
	historyAuthors = 300
	historySpan    = 300 * 24 * time.Hour // within the default retention
)

var commitWords = strings.Fields(`add remove fix update refactor rename document test revert bump handle support avoid
	parser scheduler cache client server config logging metrics timeout retry migration schema endpoint token session
	flaky missing empty invalid stale duplicate slow nested default optional the a for in when after before on with`)

func historyRepo(n int) string { return fmt.Sprintf("acme/service-%d", n) }

// historyCommit returns the commit of build i+1. Repositories with low numbers are the busiest. Half of the builds are
// of main, and the others of short-lived branches and pull requests.
func historyCommit(i int) fsm.Commit {
	random := rand.New(rand.NewPCG(1, uint64(i)))
	repo := historyRepo(min(random.IntN(historyRepos), random.IntN(historyRepos)))
	if i < historyRepos {
		repo = historyRepo(i)
	}
	c := fsm.Commit{
		Repo: repo, CloneURL: "file:///nonexistent/" + repo + ".git", SHA: digest("sha", i)[:40], Ref: "refs/heads/main",
		Event: fsm.EventPush, Author: fmt.Sprintf("Developer %d", random.IntN(historyAuthors)),
	}
	for range 6 {
		c.Message += commitWords[random.IntN(len(commitWords))] + " "
	}
	c.Message += fmt.Sprintf("(PROJ-%d)", i/10)
	switch change := 1 + i/500; random.IntN(4) {
	case 0:
		c.Ref = fmt.Sprintf("refs/heads/feature/change-%d", change)
	case 1:
		c.Ref, c.Event, c.PullRequest, c.Base = fmt.Sprintf("refs/pull/%d/head", change), fsm.EventPullRequest, change, "main"
	}
	return c
}

// The repositories whose builds have test reports: the busiest and the quietest.
var busyRepo, quietRepo = historyRepo(0), historyRepo(historyRepos - 1)

const historyTests = 2000 // in each report

// historyReports returns a report in which all tests pass, and one in which Test0 fails.
var historyReports = sync.OnceValues(func() (passed, failed *fsm.TestReport) {
	report := func(first string) *fsm.TestReport {
		text := []byte(`<testsuite name="suite"><testcase name="Test0" time="1">` + first + `</testcase>`)
		for i := 1; i < historyTests; i++ {
			text = fmt.Appendf(text, `<testcase name="Test%d" time="%.3f"/>`, i, 1/float64(i))
		}
		var reports junit.Reports
		reports.Add("report.xml", bytes.NewReader(append(text, "</testsuite>"...)))
		return reports.Report()
	}
	return report(""), report(`<failure message="got 1, want 2"/>`)
})

// historyReport returns the test report of a build of a repository, or nil.
func historyReport(repo string, hasFailed bool) *fsm.TestReport {
	passed, failed := historyReports()
	switch {
	case repo != busyRepo && repo != quietRepo:
		return nil
	case hasFailed:
		return failed
	}
	return passed
}

// generateHistory returns the state of a cluster that has run the given number of builds, and writes its segments to
// store. The builds of the window are applied as commands. The archived ones are copies of one such build, each with
// its own commit, times and logs.
func generateHistory(ctx context.Context, store *history.Store, builds int) (*fsm.State, error) {
	window := min(builds, history.DefaultWindow)
	archived := builds - window
	sb, err := newStateBuilder(fsm.New(), window)
	if err != nil {
		return nil, err
	}
	sample := *sb
	if sample.build(0, historyCommit(0)); sample.err != nil {
		return nil, sample.err
	}
	first, _ := sample.state.Build(1)
	template := sample.state.Record(first)
	segments := make([]*fsm.Segment, (archived+fsm.MaxSegmentBuilds-1)/fsm.MaxSegmentBuilds)
	writers, ctx := errgroup.WithContext(ctx)
	writers.SetLimit(runtime.GOMAXPROCS(0))
	for n := range segments {
		writers.Go(func() error {
			var w history.Writer
			for i := n * fsm.MaxSegmentBuilds; i < archived && w.Len() < fsm.MaxSegmentBuilds; i++ {
				w.Add(copyRecord(template, i, historySpan/time.Duration(archived)*time.Duration(archived-i)))
			}
			file, written := w.Finish(0)
			segments[n] = &written.Segment
			_, _, err := store.Files().Put(ctx, bytes.NewReader(file), history.MaxSegmentSize)
			return err
		})
	}
	if err := writers.Wait(); err != nil {
		return nil, err
	}
	if sb.state, err = withManifest(sb.state, &fsm.Manifest{Segments: segments}, archived); err != nil {
		return nil, err
	}
	for i := range historyRepos {
		c := historyCommit(i)
		sb.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: c.Repo, CloneURL: c.CloneURL, By: "bench"}})
	}
	for i := archived; i < builds; i++ {
		sb.tests = historyReport(historyCommit(i).Repo, false)
		sb.build(i, historyCommit(i))
	}
	return sb.finish()
}

// copyRecord returns build i+1 as a copy of template that ran the given time earlier. One build in eight has failed.
func copyRecord(template *fsm.BuildRecord, i int, earlier time.Duration) *fsm.BuildRecord {
	shift := func(times ...*time.Time) {
		for _, t := range times {
			*t = t.Add(-earlier)
		}
	}
	r, b := *template, *template.Build
	b.ID, b.Commit = fsm.BuildID(i+1), historyCommit(i)
	b.Key = b.Commit.Key()
	shift(&b.CreatedAt, &b.StartedAt, &b.EndedAt)
	r.Build, r.Jobs = &b, nil
	for _, original := range template.Jobs {
		j, a := *original, original.Attempts[0]
		j.ID.Build, j.Repo = b.ID, b.Commit.Repo
		a.Log = &fsm.Blob{Digest: digest(j.ID.String(), 1), Size: a.Log.Size, Holders: a.Log.Holders}
		a.Steps = slices.Clone(a.Steps)
		shift(&j.QueuedAt, &j.StartedAt, &j.EndedAt, &a.AssignedAt, &a.StartedAt, &a.EndedAt)
		for s := range a.Steps {
			shift(&a.Steps[s].StartedAt, &a.Steps[s].EndedAt)
			if i%8 == 7 {
				b.Status, j.Status, a.Status, a.Steps[s].Status = fsm.Failed, fsm.Failed, fsm.Failed, fsm.Failed
			}
		}
		if j.Kind == fsm.KindRun {
			a.Tests = historyReport(b.Commit.Repo, a.Status == fsm.Failed)
		}
		j.Attempts = []fsm.Attempt{a}
		r.Jobs = append(r.Jobs, &j)
	}
	return &r
}

// withManifest returns a state without builds as it would be after archiving the given number. No command can skip
// build numbers, so it edits the header of a snapshot.
func withManifest(s *fsm.State, m *fsm.Manifest, archived int) (*fsm.State, error) {
	var snapshot bytes.Buffer
	if _, err := s.WriteTo(&snapshot); err != nil {
		return nil, err
	}
	var header map[string]any
	rest, err := cbor.UnmarshalFirst(snapshot.Bytes(), &header)
	if err != nil {
		return nil, err
	}
	header["manifest"], header["next_build"] = m, archived+1
	edited, err := cbor.Marshal(header)
	if err != nil {
		return nil, err
	}
	return fsm.Restore(bytes.NewReader(append(edited, rest...)))
}
