package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	layoutPackage = "./" // its tests only read the source
	e2ePackage    = "./e2e"
	enginePackage = "./executor"
	modelPackage  = "./internal/testing/sim/outcomes"
	nodePackage   = "./internal/node"
	simPackage    = "./internal/testing/sim"
	compatPackage = "./internal/testing/compat"
	vmPackage     = "./internal/testing/vmtest"

	// outputDir holds the test binaries and the "go test -json" events of the last run.
	outputDir = "bin/test"
)

// phase is a set of tests that run with the same flags.
type phase struct {
	name   string
	covers func(test) bool
	race   bool

	// isolated runs each test in a process of its own. The -parallel flag cannot limit the number
	// of clusters, because a test gives up its slot, but not its cluster, while its subtests wait.
	isolated bool
	// virtualMachine is set if the tests boot one. They are in neither tier, and run only through "tiers one".
	virtualMachine bool
}

// timeout returns the time after which a test process that hangs ends with a stack dump.
func (p phase) timeout() string {
	if p.virtualMachine {
		return "2h"
	}
	return "20m"
}

// phases run in this order, one at a time.
var phases = []phase{
	{name: "unit", race: true, covers: func(t test) bool {
		return !slices.Contains([]string{layoutPackage, e2ePackage, compatPackage, vmPackage}, t.pkg)
	}},
	// Without the race detector the simulation runs ten times as many seeds, and its planted bugs.
	{name: "norace", covers: func(t test) bool { return t.pkg == simPackage || t.pkg == layoutPackage || t.noRace }},
	{name: "compat", covers: func(t test) bool { return t.pkg == compatPackage }},
	{name: "e2e", isolated: true, covers: func(t test) bool { return t.pkg == e2ePackage }},
	{name: "vm", virtualMachine: true, covers: func(t test) bool { return t.pkg == vmPackage }},
}

// cores is capped because all tests share one Docker engine, which is the limit on large machines.
func cores() int { return min(runtime.GOMAXPROCS(0), 6) }

// maxProcesses is the number of packages or end-to-end tests that run at once. Most tests wait more
// than they compute: with one cluster per core, the CPUs are idle about half of the time.
func maxProcesses() int { return cores() * 3 / 2 }

// parallelFlag limits the parallel tests or subtests within one process.
func parallelFlag() string { return fmt.Sprintf("-test.parallel=%d", 2*cores()) }

// goCommand returns a go command with the phase's build flags.
func (p phase) goCommand(ctx context.Context, verb string, args ...string) *exec.Cmd {
	env := []string{"CGO_ENABLED=0"}
	if p.race {
		args = append([]string{"-race"}, args...)
		// By default the race detector sleeps a second at exit, also in each child process of a test.
		env = []string{"CGO_ENABLED=1", "GORACE=atexit_sleep_ms=0"}
	}
	cmd := exec.CommandContext(ctx, "go", append([]string{verb}, args...)...)
	cmd.Env = append(os.Environ(), env...)
	// test2json and its test ignore SIGINT, so an interrupt is passed on to the group as SIGTERM.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) }
	return cmd
}

// run runs the tests that the request selects and prints the results.
func (p phase) run(ctx context.Context, req request, tests []test) error {
	if err := os.MkdirAll(outputDir, 0o755); err != nil {
		return err
	}
	events, err := os.Create(filepath.Join(outputDir, req.mode+"-"+p.name+".json"))
	if err != nil {
		return err
	}
	defer events.Close()
	selected := slices.DeleteFunc(slices.Clone(tests), func(t test) bool { return !req.selects(t) })
	r := newReport(os.Stdout, events, req.seed)
	r.verbose = req.mode == "one"
	fmt.Printf("--- %s: %d tests, seed %d\n", p.name, len(selected), req.seed)
	start := time.Now()
	if p.isolated {
		err = p.runIsolated(ctx, req, selected, r)
	} else {
		for _, group := range inTurns(req, selected) {
			err = errors.Join(err, r.run(p.goTest(ctx, req, tests, group)))
		}
	}
	err = cmp.Or(ctx.Err(), r.check(selected), err)
	if err == nil && strings.Contains(req.name, "/") && !r.passedSubtests[req.name] {
		err = fmt.Errorf("there is no subtest %s", req.name)
	}
	fmt.Printf("--- %s: %.0f s; slowest: %s\n", p.name, time.Since(start).Seconds(), r.slowest(5))
	if err != nil {
		return fmt.Errorf("%s: %w", p.name, err)
	}
	return nil
}

// ownTurns are the packages that run alone, outside the gate.
var ownTurns = []string{
	enginePackage, // starts hundreds of containers, and reaches its time limit if it shares the engine and the cores
	modelPackage,  // uses all cores for minutes with the race detector, so it and others would reach their time limit
	nodePackage,   // runs several clusters at once, which lose their leaders if they get too little CPU time
}

// inTurns splits tests into groups that run one after the other.
func inTurns(req request, tests []test) [][]test {
	if req.mode == "gate" {
		return [][]test{tests}
	}

	turns := make([][]test, 1+len(ownTurns))
	for _, t := range tests {
		turn := 1 + slices.Index(ownTurns, t.pkg) // 0 for all other packages
		turns[turn] = append(turns[turn], t)
	}
	return slices.DeleteFunc(turns, func(group []test) bool { return len(group) == 0 })
}

// goTest returns the command that runs the selected tests of all packages.
func (p phase) goTest(ctx context.Context, req request, all, selected []test) *exec.Cmd {
	// "make check" runs vet. Running it here too would analyze every dependency a second time.
	args := []string{"-json", "-count=1", "-vet=off", "-timeout=" + p.timeout(), fmt.Sprint("-p=", maxProcesses()), parallelFlag()}
	if p.race && req.mode == "gate" {
		args = append(args, "-skip="+pattern(req, slices.DeleteFunc(slices.Clone(all), req.selects)))
	} else {
		args = append(args, "-run="+pattern(req, selected))
	}
	var packages []string
	for _, t := range selected {
		packages = append(packages, t.pkg)
	}
	return p.goCommand(ctx, "test", append(args, slices.Compact(packages)...)...)
}

// pattern returns the value of -run that matches the tests, or the request's subtest.
func pattern(req request, tests []test) string {
	if req.mode == "one" {
		return "^" + strings.ReplaceAll(regexp.QuoteMeta(req.name), "/", "$/^") + "$"
	}
	var names []string
	for _, t := range tests {
		names = append(names, t.name)
	}
	return "^(" + strings.Join(names, "|") + ")$"
}

// runIsolated links narwhal and the tests once, then runs maxProcesses test processes at a time.
func (p phase) runIsolated(ctx context.Context, req request, tests []test, r *report) error {
	dir, err := filepath.Abs(outputDir)
	if err != nil {
		return err
	}
	pkg, narwhal, binary := tests[0].pkg, filepath.Join(dir, "narwhal"), filepath.Join(dir, p.name+".test")
	if err := testcluster.Build(ctx, ".", narwhal); err != nil {
		return err
	}
	if out, err := p.goCommand(ctx, "test", "-c", "-vet=off", "-o", binary, pkg).CombinedOutput(); err != nil {
		return fmt.Errorf("compile %s: %w\n%s", pkg, err, out)
	}
	batches := batch(tests)
	errs := make([]error, len(batches))
	var group errgroup.Group
	group.SetLimit(maxProcesses())
	for i, b := range batches {
		cmd := p.goCommand(ctx, "tool", "test2json", "-t", "-p", module+pkg[1:], binary, "-test.v=test2json",
			"-test.paniconexit0", "-test.timeout="+p.timeout(), parallelFlag(), "-test.run="+pattern(req, b))
		cmd.Dir, cmd.Env = pkg, append(cmd.Env, "NARWHAL_TEST_BINARY="+narwhal)
		group.Go(func() error {
			errs[i] = r.run(cmd)
			return nil
		})
	}
	return errors.Join(group.Wait(), errors.Join(errs...))
}

// batch groups tests into processes, longest first. The tests of the shared cluster are one
// process, and every other test is alone.
func batch(tests []test) [][]test {
	var batches [][]test
	var shared []test
	for _, t := range tests {
		if t.shared {
			shared = append(shared, t)
		} else {
			batches = append(batches, []test{t})
		}
	}
	if len(shared) > 0 {
		batches = append(batches, shared)
	}
	seconds := func(b []test) (sum int) {
		for _, t := range b {
			sum += t.seconds
		}
		return sum
	}
	slices.SortStableFunc(batches, func(a, b []test) int { return cmp.Compare(seconds(b), seconds(a)) })
	return batches
}
