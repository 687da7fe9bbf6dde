package outcomes

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"go.yaml.in/yaml/v3"
)

var (
	histories = flag.Uint64("histories", 1300, "number of histories that TestHistories checks")
	first     = flag.Uint64("first", 1, "the seed of the first history")
	failures  = flag.Int64("failures", 3, "stop after this many differences")
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(1000) // a history has a small heap and allocates a lot
	os.Exit(m.Run())
}

// TestHistories compares narwhal with the model on generated scenarios. It prints each difference as a small file.
func TestHistories(t *testing.T) {
	var (
		wg                   sync.WaitGroup
		next                 atomic.Uint64
		failed, events, jobs atomic.Int64
		activities           sync.Map // the events of those builds that have run a job
	)
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for n := next.Add(1); n <= *histories && failed.Load() < *failures; n = next.Add(1) {
				seed := *first + n - 1
				s, m, err := explore(t.Context(), seed)
				events.Add(int64(len(s.Events)))
				for _, b := range m.builds {
					jobs.Add(int64(len(b.jobs)))
					if b.activity != nil && b.has(func(j *job) bool { return j.began }) {
						activities.Store(b.event, true)
					}
				}
				if err != nil {
					failed.Add(1)
					t.Errorf("seed %d: %s", seed, report(t, seed, s))
				}
			}
		})
	}
	wg.Wait()
	t.Logf("%d events, %d jobs", events.Load(), jobs.Load())
	for _, event := range []string{doPullRequest, doComment, doRelease, workflowRun} {
		if _, ok := activities.Load(event); !ok && !t.Failed() && *histories >= 1000 {
			t.Errorf("no activity with the event %s has run a job", event)
		}
	}
}

// report shrinks a scenario that has a difference, and describes it.
func report(t *testing.T, seed uint64, s *scenario) string {
	if err := valid(t.Context(), s); err != nil {
		return fmt.Sprintf("the generator wrote an invalid pipeline: %v\n%s", err, s.encode())
	}
	s = shrink(t.Context(), s)
	path := filepath.Join(t.ArtifactDir(), fmt.Sprintf("seed-%d.yml", seed))
	if err := os.WriteFile(path, s.encode(), 0o644); err != nil {
		t.Error(err)
	}
	return fmt.Sprintf("%v\nto keep this scenario as a test, save it in testdata/:\n%s", check(t.Context(), s), s.encode())
}

// TestSavedScenarios runs the scenarios that have shown a fault. Each file starts with the rule that it checks.
func TestSavedScenarios(t *testing.T) {
	paths, err := filepath.Glob("testdata/*.yml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".yml"), func(t *testing.T) {
			s := readScenario[scenario](t, path)
			if err := valid(t.Context(), s); err != nil {
				t.Fatal(err)
			}
			c := newComparison(t.Context(), s)
			for i, e := range s.Events {
				if !c.possible(&e) {
					t.Fatalf("event %d cannot occur", i+1)
				}
				if err := c.step(e); err != nil {
					t.Fatalf("after event %d: %v", i+1, err)
				}
			}
			if err := c.cluster.state.Verify(); err != nil {
				t.Error(err)
			}
		})
	}
}

func readScenario[S anyScenario](t *testing.T, path string) *S {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	s, decoder := new(S), yaml.NewDecoder(bytes.NewReader(data))
	decoder.KnownFields(true)
	if err := decoder.Decode(s); err != nil {
		t.Fatal(err)
	}
	return s
}
