package junit

// A test is identified by its class, its name and its scope, which is its file and its enclosing suites. The scope is
// stored only if another test of the attempt has the same class and name. Any other test keeps its history when its file
// or suite is renamed.
//
// A suite's hostname is no part of the identity, because most tools write that of the container. Playwright writes the
// browser there, so a pass on one host never makes a failure on another flaky.

import (
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/reportformat"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/internal/lib/display"
)

var seed = maphash.MakeSeed()

// testIndex holds what is known about each test of an attempt. It keeps no names, so that it stays small.
type testIndex struct {
	tests  map[testID]*testState
	scopes map[uint64]int // the number of tests, by testID.name
}

// testID holds hashes of a test's class and name, and of its scope.
type testID struct{ name, scope uint64 }

// testState combines the runs of one test.
type testState struct {
	id               testID
	hash, scopedHash uint32 // see testresult.Hash
	host             uint64 // a hash of the first run's host
	severalHosts     bool

	passedIn     int           // the number of the first report with a pass, or 0
	time         time.Duration // of the longest pass
	failed       bool
	failingHosts int // hosts on which it has failed, and has not passed afterwards

	lastPassIn suiteElement // see revokePass
}

// add returns the state of the test of which c is a run.
func (x *testIndex) add(c *testCase) *testState {
	if x.tests == nil {
		x.tests = make(map[testID]*testState)
		x.scopes = make(map[uint64]int)
	}

	id := testID{maphash.Comparable(seed, [2]string{c.Suite, c.Name}), maphash.String(seed, c.scope)}
	host := maphash.String(seed, c.host)
	if t := x.tests[id]; t != nil {
		t.severalHosts = t.severalHosts || t.host != host
		return t
	}

	x.scopes[id.name]++
	x.tests[id] = &testState{
		id: id, host: host, hash: testresult.Hash(c.Suite, c.Name), scopedHash: testresult.Hash(c.scopedSuite(), c.Name),
	}
	return x.tests[id]
}

func (x *testIndex) needsScope(t *testState) bool { return x.scopes[t.id.name] > 1 }

// passes returns the duration of each test that has passed and never failed, by hash.
func (x *testIndex) passes() map[uint32]time.Duration {
	passes := make(map[uint32]time.Duration)
	for _, t := range x.tests {
		switch {
		case t.passedIn == 0 || t.failed:
		case x.needsScope(t):
			passes[t.scopedHash] = t.time
		default:
			passes[t.hash] = t.time
		}
	}
	return passes
}

// stored returns the form in which the summary lists runs.
func (x *testIndex) stored(runs []testCase) (list []fsm.TestCase) {
	for _, c := range runs {
		if x.needsScope(c.state) {
			c.Suite = c.scopedSuite()
		}
		if c.state.severalHosts && c.host != "" && c.Text != "" {
			c.Text = display.Truncate("on "+c.host+": "+c.Text, fsm.MaxFailureText)
		}
		list = append(list, c.TestCase)
	}
	return list
}

func (c *testCase) scopedSuite() string { return shorten(testresult.WithScope(c.Suite, c.scope)) }

// joinScope joins the names of files and suites, from the outermost to the innermost.
func joinScope(names ...string) string {
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" })
	return shorten(strings.Join(slices.Compact(names), " › "))
}

// scopeName returns the name of a file or a suite without the workspace, which may differ in each run.
func scopeName(name string) string {
	if strings.HasPrefix(name, "/") {
		name, _ = reportformat.SourcePath(name)
		name = strings.TrimPrefix(name, "/")
	}
	return shorten(oneLine(name))
}

// shorten limits a name to maxName bytes. Different names stay different.
func shorten(name string) string {
	if len(name) <= maxName {
		return name
	}
	hash := fmt.Sprintf("%08x", testresult.Hash(name, ""))
	return display.Truncate(name, maxName-len(hash)) + hash
}
