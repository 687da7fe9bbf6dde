package main

import (
	"fmt"
	"log/slog"
	"testing"

	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// BenchmarkTestHistory measures the queries of package testhistory on BUILDS generated builds, without a cluster.
func BenchmarkTestHistory(b *testing.B) {
	builds := envInt("BUILDS", 50_000)
	store, err := history.Open(b.TempDir(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	state, err := generateHistory(b.Context(), store, builds)
	if err != nil {
		b.Fatal(err)
	}
	const mainRef = "refs/heads/main"
	failed := failedBuildWithTests(builds - history.DefaultWindow - 1)
	results := func(repo, ref, name string) func(testhistory.Reader) int {
		return func(r testhistory.Reader) int {
			return len(r.Read(repo, ref, 0).Results(testresult.New("suite", name)))
		}
	}
	for _, c := range []struct {
		name  string
		found bool
		query func(testhistory.Reader) int
	}{
		{"test", true, results(busyRepo, mainRef, "Test7")},
		{"all branches", true, results(busyRepo, "", "Test7")},
		{"quiet repository", true, results(quietRepo, "", "Test7")},
		{"unknown branch", false, results(busyRepo, "refs/heads/unknown", "Test7")},
		{"unknown test", false, results(busyRepo, mainRef, "Unknown")},
		{"lists", true, func(r testhistory.Reader) int {
			w := r.Read(busyRepo, mainRef, 0)
			failing, _ := w.Failing(func(testresult.Test) bool { return true }, 50)
			return len(failing) + len(w.Flaky()) + len(w.Slow())
		}},
		{"marks", true, func(r testhistory.Reader) int {
			r.State = r.View.StateWith(failed)
			build, _ := r.State.Build(failed)
			return len(r.Marks(build))
		}},
	} {
		b.Run(fmt.Sprintf("%d/%s", builds, c.name), func(b *testing.B) {
			run := func() {
				view := store.View(b.Context(), state)
				if n := c.query(testhistory.Reader{State: state, View: view}); n > 0 != c.found || view.Err() != nil {
					b.Fatalf("%d results, error %v", n, view.Err())
				}
			}
			run() // loads the indexes, which a node keeps in memory
			for b.Loop() {
				run()
			}
		})
	}
}
