package sim

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

var (
	seeds = flag.Int("seeds", defaultSeeds, "number of seeds that TestSeeds runs")
	first = flag.Uint64("first", 1, "the first seed")
	seed  = flag.Uint64("seed", 0, "run only this seed and print its trace")
	bug   = flag.String("bug", "", "with -seed: the field of Bugs to enable")
)

// maxFailedSeeds is the number of failures after which TestSeeds stops.
const maxFailedSeeds = 5

func TestMain(m *testing.M) {
	flag.Parse()
	debug.SetGCPercent(400) // a run has a small heap and allocates a lot
	os.Exit(m.Run())
}

// TestSeeds runs whole clusters through random faults. A failure names its seed, and -seed replays it with a trace.
func TestSeeds(t *testing.T) {
	needs.Time(t)
	if *seed != 0 {
		replay(t, Options{})
		return
	}
	sum := run(t)
	t.Logf("%+v", sum)
	for name, n := range map[string]int{"builds": sum.Builds, "losses": sum.Losses,
		"inherited losses": sum.InheritedLosses, "restart probes": sum.RestartProbes, "requeued": sum.Requeued,
		"stale": sum.Stale, "fenced": sum.Fenced, "quarantined": sum.Quarantined, "retried": sum.Retried,
		"held": sum.Held, "skipped": sum.Skipped, "replaced": sum.Replaced, "timed out": sum.TimedOut, "fired": sum.Fired,
		"split sets": sum.SplitSets, "awaiting approval": sum.AwaitingApproval, "rollbacks": sum.Rollbacks, "superseded": sum.Superseded} {
		if *seeds >= 200 && n == 0 {
			t.Errorf("no run covered %q", name)
		}
	}
}

// run runs all seeds on all available cores.
func run(t *testing.T) (sum Result) {
	var (
		wg     sync.WaitGroup
		next   atomic.Uint64
		failed atomic.Int64
		mu     sync.Mutex // guards sum
	)
	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for failed.Load() < maxFailedSeeds {
				n := next.Add(1) - 1
				if n >= uint64(*seeds) {
					return
				}
				r, err := Run(Options{Seed: *first + n})
				if err != nil {
					failed.Add(1)
					t.Error(err)
				}
				mu.Lock()
				sum.add(r)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	return sum
}

// replay runs opt with the seed of the -seed flag, and prints the trace.
func replay(t *testing.T, opt Options) {
	opt.Seed, opt.Trace = *seed, os.Stdout
	if *bug != "" {
		plant(&opt.Bugs, *bug)
	}
	r, err := Run(opt)
	t.Logf("%+v", r)
	if err != nil {
		t.Fatal(err)
	}
}

// TestSameSeedSameRun checks that runs are deterministic, which replays depend on.
func TestSameSeedSameRun(t *testing.T) {
	for s := uint64(1); s <= 5; s++ {
		a, errA := Run(Options{Seed: s})
		b, errB := Run(Options{Seed: s})
		if a != b || (errA == nil) != (errB == nil) {
			t.Errorf("seed %d: %+v, then %+v", s, a, b)
		}
	}
}

// A failure includes a command with its seed, and that seed reproduces the failure.
func TestFailureIncludesReplayCommand(t *testing.T) {
	bugs := Bugs{SnapshotAheadOfLog: true}
	var found *Failure
	for s := *first; s < *first+maxSeedsToFind && found == nil; s++ {
		_, err := Run(Options{Seed: s, Bugs: bugs})
		errors.As(err, &found)
	}
	if found == nil {
		t.Fatalf("not found within %d seeds", maxSeedsToFind)
	}
	if want := fmt.Sprintf("\nreplay: go test ./internal/testing/sim -run TestSeeds -seed %d -v",
		found.Seed); !strings.HasSuffix(found.Error(), want) {
		t.Errorf("got %q, want the suffix%s", found, want)
	}
	var again *Failure
	_, err := Run(Options{Seed: found.Seed, Bugs: bugs})
	if !errors.As(err, &again) || *again != *found {
		t.Errorf("the first run failed with %v\nbut the replay with %v", found, err)
	}
}

// A script has its own faults, so TestSeeds does not repeat its failure.
func TestScriptFailureNamesScript(t *testing.T) {
	w := &world{opt: Options{Seed: 7, Script: "story.txt"}}
	w.fail("an invariant does not hold")
	const want = "\nreplay: go test ./internal/testing/sim -run 'TestScriptsOnOtherSeeds/^story.txt$' -seed 7 -v"
	if got := w.failure.Error(); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the suffix %q", got, want)
	}
}

type panickingWriter struct{}

func (panickingWriter) Write([]byte) (int, error) { panic("planted panic") }

func TestPanicIncludesReplayCommand(t *testing.T) {
	defer func() {
		const want = "seed 7: planted panic\nreplay: go test ./internal/testing/sim -run TestSeeds -seed 7 -v"
		if got := recover(); got != want {
			t.Errorf("got the panic %q, want %q", got, want)
		}
	}()
	_, err := Run(Options{Seed: 7, Trace: panickingWriter{}})
	t.Errorf("Run returned %v", err)
}
