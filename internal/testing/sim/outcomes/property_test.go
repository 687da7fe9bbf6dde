package outcomes

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var (
	propertyHistories = flag.Uint64("properties", 400, "number of histories that TestProperties checks")
	keepGoing         = flag.Bool("keep-going", false, "TestProperties ignores -failures, and counts all violations")
	shownKinds        = flag.String("show", "", "TestProperties shrinks only the kinds of violation that match this expression")
)

const workflowsSuffix = "-in-workflows"

// TestProperties checks what a user can rely on in generated histories. It shrinks the first violation of each kind.
func TestProperties(t *testing.T) {
	var (
		wg      sync.WaitGroup
		next    atomic.Uint64
		failed  atomic.Int64
		mu      sync.Mutex
		seeds   = map[string][]uint64{} // by the kind of violation
		excused = map[string]int{}
		passes  = map[string]int{} // by role
	)
	record := func(seed uint64, s *propertyScenario, seen *observer) {
		mu.Lock()
		defer mu.Unlock()

		for _, kind := range seen.violations {
			if s.Workflows {
				kind += workflowsSuffix
			}
			seeds[kind] = append(seeds[kind], seed)
			failed.Add(1)
		}
		for _, exception := range seen.excused {
			excused[exception]++
		}
		for _, x := range seen.executions {
			if x.passed() {
				passes[x.job.role()]++
			}
		}
	}

	for range runtime.GOMAXPROCS(0) {
		wg.Go(func() {
			for n := next.Add(1); n <= *propertyHistories && (*keepGoing || failed.Load() < *failures); n = next.Add(1) {
				seed := *first + n - 1
				s, seen := exploreProperties(t.Context(), seed)
				record(seed, s, seen)
			}
		})
	}
	wg.Wait()

	t.Logf("passed commands: %v\nhistories that needed an exception: %v", passes, excused)
	reportViolations(t, seeds)
	for _, role := range []string{roleTest, roleDeploy, rolePreview, roleCleanup, roleExtra} {
		if passes[role] == 0 && !t.Failed() && *propertyHistories >= 400 {
			t.Errorf("no job with the role %s has passed", role)
		}
	}
}

func reportViolations(t *testing.T, seeds map[string][]uint64) {
	var summary strings.Builder
	shown := regexp.MustCompile(*shownKinds)
	for _, kind := range slices.Sorted(maps.Keys(seeds)) {
		sorted := slices.Sorted(slices.Values(seeds[kind]))
		seed := sorted[0]
		fmt.Fprintf(&summary, "%-55s %6d, first with the seeds %v\n", kind, len(sorted), sorted[:min(len(sorted), 10)])
		if !shown.MatchString(kind) {
			continue
		}

		s, _ := exploreProperties(t.Context(), seed)
		s = shrinkProperties(t.Context(), s, strings.TrimSuffix(kind, workflowsSuffix))
		if err := os.WriteFile(filepath.Join(t.ArtifactDir(), kind+".yml"), encodeScenario(s), 0o644); err != nil {
			t.Error(err)
		}
		t.Errorf("seed %d: %s\n%sto keep this scenario as a test, save it in testdata/properties/:\n%s",
			seed, kind, checkProperties(t.Context(), s), encodeScenario(s))
	}

	if len(seeds) > 0 {
		t.Errorf("histories with each kind of violation:\n%s", &summary)
	}
}

// TestSavedProperties runs the scenarios that have violated a property.
func TestSavedProperties(t *testing.T) {
	paths, err := filepath.Glob("testdata/properties/*.yml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}

	for _, path := range paths {
		t.Run(strings.TrimSuffix(filepath.Base(path), ".yml"), func(t *testing.T) {
			seen := checkProperties(t.Context(), readScenario[propertyScenario](t, path))
			t.Logf("\n%s", seen)
			if len(seen.violations) > 0 || len(seen.builds) == 0 {
				t.Errorf("%d builds, with the violations %v", len(seen.builds), seen.violations)
			}
		})
	}
}

// The properties would also accept a red badge here.
func TestDispatchOfAJobThatPushesSkipLeavesTheBadge(t *testing.T) {
	for name, decisions := range map[string][]propertyEvent{"held": nil, "rejected": {{Do: doReject}}} {
		t.Run(name, func(t *testing.T) {
			w := newPropertyWorld(t.Context(), &propertyScenario{Workflows: true, Jobs: []propertyJob{
				{Name: "lint"}, {Name: "prepare-b"}, {Name: "review-b", Gate: gateEnvironment},
				{Name: "test-b", Needs: []string{"prepare-b", "review-b"}},
			}})
			w.bug = func(j *pipeline.Job, c fsm.Commit) {
				if keyOf(j.Name).name == "prepare-b" && c.Event == fsm.EventPush {
					j.Skip = "only for dispatches"
				}
			}

			push := []propertyEvent{{Do: doPush, Touch: "b", Break: true}, {Do: doRun}}
			dispatch := []propertyEvent{{Do: doStart, Job: "test-b"}, {Do: doApprove}}
			for _, e := range slices.Concat(push, decisions, dispatch) {
				w.step(e)
			}

			seen := w.end()
			if last := seen.executions[len(seen.executions)-1]; last.exit != exitFail || seen.badges[refNamed("main")].color != green {
				t.Errorf("want a failed dispatch and a green badge:\n%s", seen)
			}
		})
	}
}

// The test may be a deployment, so it is held. The commit must not pass without it.
func TestBranchDoesNotPassWithoutAFailedTestThatHasASecret(t *testing.T) {
	for _, workflows := range []bool{false, true} {
		seen := checkProperties(t.Context(), &propertyScenario{
			Workflows: workflows,
			Jobs:      []propertyJob{{Name: "lint"}, {Name: "test-a", Filter: true, Secret: true}},
			Events: []propertyEvent{
				{Do: doPush, Touch: "a", Break: true}, {Do: doRun}, {Do: doPush, Ref: "dev", Touch: "b"},
			},
		})

		isGreen := func(s *indicator) bool { return s.job.name != "lint" && s.color == green }
		if len(seen.held) != 1 || slices.ContainsFunc(seen.statuses, isGreen) || seen.badges[refNamed("dev")].color == green {
			t.Errorf("want a held test, and no green commit or badge:\n%s", seen)
		}
	}
}

// The properties would also accept a badge that stays red for ever, and a run without a deployment.
func TestFailureThatPushesSkip(t *testing.T) {
	docs, run := propertyEvent{Do: doPush, Touch: "c"}, propertyEvent{Do: doRun}
	for name, tt := range map[string]struct {
		next []propertyEvent
		want color
	}{
		"unrelated push": {[]propertyEvent{docs}, red},
		"new branch":     {[]propertyEvent{{Do: doPush, Ref: "dev", Touch: "c"}}, red},
		"renamed":        {[]propertyEvent{{Do: doPush, Touch: "c", Rename: "smoke-a"}, run, docs, run, docs}, red},
		"removed":        {[]propertyEvent{{Do: doPush, Touch: "c", Remove: "smoke-a"}}, green},
		"repaired":       {[]propertyEvent{{Do: doPush, Touch: "a"}}, green},
	} {
		for _, workflows := range []bool{false, true} {
			seen := checkProperties(t.Context(), &propertyScenario{
				Workflows: workflows,
				Jobs: []propertyJob{
					{Name: "lint"}, {Name: "detect-a"}, {Name: "deploy-a", For: forPushes, Filter: true},
					{Name: "smoke-a", Needs: []string{"deploy-a", "detect-a"}, Selected: true},
				},
				Events: append([]propertyEvent{{Do: doPush, Touch: "a", BreakSmoke: true}, run, docs, run, docs, run}, tt.next...),
			})

			isNeedless := func(x *execution) bool {
				isFiltered := x.key.name == "deploy-a" || workflows && x.key.name == "detect-a"
				hasSameFiles := x.build.commit.version("a") == seen.builds[0].commit.version("a")

				// An edit starts the workflow, and a renamed job is new, so it gets its dependencies.
				followsEdit := tt.next[0].Rename != "" || tt.next[0].Remove != "" && x.key.name != "deploy-a"
				isExpected := x.build.id <= 2 || x.build.id == 4 && workflows && followsEdit
				return isFiltered && hasSameFiles && !isExpected
			}

			got := seen.badges[refNamed("main")].color
			if got != tt.want || len(seen.violations)+len(seen.held) > 0 || slices.ContainsFunc(seen.executions, isNeedless) {
				t.Errorf("%s, workflows %t: want a %s badge, and no needless job:\n%s", name, workflows, tt.want, seen)
			}
		}
	}
}
