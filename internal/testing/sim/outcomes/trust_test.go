package outcomes

import (
	"flag"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
)

const gateScenarios = 500

var scenarios = flag.Uint64("scenarios", gateScenarios, "number of scenarios that TestTrust checks")

// TestTrust checks non-interference on the saved scenarios and on generated ones.
func TestTrust(t *testing.T) {
	needs.Time(t)
	var seen sync.Map // the union of world.seen
	checkSavedScenarios(t, &seen)
	checkGeneratedScenarios(t, &seen, generateTrust, *scenarios)
	if !t.Failed() && *scenarios >= gateScenarios {
		checkCoverage(t, &seen)
	}
}

// TestTrustWithWorker is like TestTrust, for a third as many scenarios with a compromised worker.
func TestTrustWithWorker(t *testing.T) {
	var seen sync.Map
	checkGeneratedScenarios(t, &seen, generateWorkerTrust, (*scenarios+2)/3)
	if t.Failed() || *scenarios < gateScenarios {
		return
	}
	effects := append(slices.Clone(workerEffects), forkHadEngine)
	for kind := range workerTokens {
		effects = append(effects, "a job on "+string(kind))
	}
	for _, e := range workerExceptions {
		effects = append(effects, e.rule)
	}
	for _, name := range effects {
		if _, ok := seen.Load(name); !ok {
			t.Errorf("no scenario has had %q", name)
		}
	}
}

// checkGeneratedScenarios prints each violation with a small scenario.
func checkGeneratedScenarios(t *testing.T, seen *sync.Map, generate func(seed uint64) *trustScenario, count uint64) {
	var (
		wg     sync.WaitGroup
		next   atomic.Uint64
		failed atomic.Int64
	)
	for range runtime.GOMAXPROCS(0) {
		node := newAPINode(t)
		wg.Go(func() {
			for n := next.Add(1); n <= count && failed.Load() < *failures; n = next.Add(1) {
				seed := *first + n - 1
				w, err := checkTrust(t.Context(), node, generate(seed))
				addSeen(seen, w)
				if err != nil {
					failed.Add(1)
					s := shrinkTrust(t.Context(), node, w.scenario)
					_, err = checkTrust(t.Context(), node, s)
					t.Errorf("seed %d: %v\nto keep this scenario as a test, save it in testdata/trust/:\n%s",
						seed, err, encodeScenario(s))
				}
			}
		})
	}
	wg.Wait()
}

// checkCoverage fails if the scenarios have passed only because they do too little, or if an exception is obsolete.
func checkCoverage(t *testing.T, seen *sync.Map) {
	for _, name := range slices.Sorted(maps.Keys(assets)) {
		if _, ok := seen.Load(name); !ok {
			t.Errorf("no job has used %s", name)
		}
	}
	for _, name := range slices.Concat([]string{groupWait, otherArtifacts, dispatchOfMain}, allWorkflows, workflowOrigins, activityLevels, botEffects,
		missedEffects, outageNames, badJobNames) {
		if _, ok := seen.Load(name); !ok {
			t.Errorf("no scenario has had %s", name)
		}
	}
	for do, effect := range map[string]string{
		doCatchUp: "found a push", doPoll: "found a push", doMove: "been followed by a commit status",
	} {
		if _, ok := seen.Load(do); !ok {
			t.Errorf("no action %q has %s", do, effect)
		}
	}
	for _, e := range exceptions {
		if _, ok := seen.Load(e.rule); !ok {
			t.Errorf("no scenario has needed the exception %q", e.rule)
		}
	}
}

// checkSavedScenarios runs the scenarios that have shown a fault. Each file starts with the rule that it checks.
func checkSavedScenarios(t *testing.T, seen *sync.Map) {
	paths, err := filepath.Glob("testdata/trust/*.yml")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	node := newAPINode(t)
	for _, path := range paths {
		w, err := checkTrust(t.Context(), node, readScenario[trustScenario](t, path))
		if err != nil {
			t.Errorf("%s: %v", path, err)
		}
		addSeen(seen, w)
	}
}

func addSeen(seen *sync.Map, w *world) {
	for name := range w.seen {
		seen.Store(name, true)
	}
}

// sessionRoutes write only the caller's own session.
var sessionRoutes = splitRoutes("POST /login, POST /ticket, POST /logout, DELETE ~/sessions/{id}")

// TestGeneratorHasEveryRoute compares the generator with the table of routes, which TestAccessTable keeps complete.
func TestGeneratorHasEveryRoute(t *testing.T) {
	table, err := os.ReadFile("../../../../api/testdata/access.txt")
	if err != nil {
		t.Fatal(err)
	}
	known := slices.Concat(clusterRoutes, sessionRoutes)
	for _, r := range routes {
		known = append(known, r.pattern)
	}
	exists := map[string]bool{}
	for line := range strings.Lines(string(table)) {
		row := strings.Fields(line)
		if len(row) == 0 || row[0][0] == '#' || row[0] == "GET" || row[0] == "ANY" {
			continue
		}
		pattern := splitRoutes(row[0] + " " + row[1])[0]
		exists[pattern] = true
		switch forCluster := strings.HasSuffix(row[2], "/cluster") || row[2] == "person"; {
		case !slices.Contains(known, pattern):
			t.Errorf("the trust model does not generate %s; add it to trust_routes.go", pattern)
		case slices.Contains(clusterRoutes, pattern) && !forCluster:
			t.Errorf("%s has the rule %s; move it from clusterRoutes to routes", pattern, row[2])
		}
	}
	for _, pattern := range known {
		if !exists[pattern] {
			t.Errorf("the route %s no longer exists; remove it from the trust model", pattern)
		}
	}
}

// TestGeneratedRequestsAreValid checks that narwhal accepts each route's request from a user who has the role. A
// malformed request would test nothing.
func TestGeneratedRequestsAreValid(t *testing.T) {
	node := newAPINode(t)
	for _, r := range routes {
		accepted := func(last action) bool {
			last.Do = r.pattern
			w, _ := checkTrust(t.Context(), node, &trustScenario{
				Restricted: r.pattern != rerunRoute, Unadded: true, App: r.pattern == rerunRoute, Main: []string{"manual"},
				Events: []action{{Do: doPush, Name: owner}, {Do: doFinish, Name: owner}, last},
			})
			return w.seen[r.pattern]
		}
		if !slices.ContainsFunc([]action{
			{Name: repoAdmin, Change: "default-image"}, {Name: developer, Ref: developer},
			{Name: otherAdmin, Repo: otherRepo}, {Name: owner, Repo: downstreamRepo},
		}, accepted) {
			t.Errorf("narwhal accepts no generated request for %s", r.pattern)
		}
	}
}
