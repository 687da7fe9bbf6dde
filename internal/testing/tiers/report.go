package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"
)

// event is a line of "go test -json".
type event struct {
	Action  string
	Package string
	Test    string // empty for an event of the whole package
	Output  string
	Time    time.Time
}

// report collects the results of a phase and prints the output of failed tests.
// Several test processes may feed it at once.
type report struct {
	out     io.Writer
	events  io.Writer // receives the events unchanged
	seed    uint64
	verbose bool // print all output as it arrives

	mu      sync.Mutex
	started map[testID]time.Time
	passed  map[testID]float64 // duration in seconds
	skipped map[testID]bool    // the test or one of its subtests was skipped
	failed  map[testID]string  // the last messages of a failed test

	passedSubtests map[string]bool // by full name
}

func newReport(out, events io.Writer, seed uint64) *report {
	return &report{
		out: out, events: events, seed: seed,
		started: map[testID]time.Time{}, passed: map[testID]float64{},
		skipped: map[testID]bool{}, failed: map[testID]string{}, passedSubtests: map[string]bool{},
	}
}

// run runs a command that writes test events, with the report's seed in its environment.
func (r *report) run(cmd *exec.Cmd) error {
	cmd.Env = append(cmd.Env, fmt.Sprint("RAPID_SEED=", r.seed), fmt.Sprint("NARWHAL_TEST_SEED=", r.seed),
		"RAPID_NOFAILFILE=true") // a saved failure would be replayed before the seed
	cmd.Stderr = os.Stderr
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	return errors.Join(r.read(stdout), cmd.Wait())
}

// read consumes the events of one command.
func (r *report) read(stream io.Reader) error {
	pending := make(map[testID][]string) // output of the tests and packages that have not ended
	lines := bufio.NewReader(stream)
	for {
		line, err := lines.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		var e event
		if json.Unmarshal(line, &e) != nil {
			e = event{Action: "build-output", Output: string(line)}
		}
		r.mu.Lock()
		_, _ = r.events.Write(line) // the copy is for later analysis and does not affect the result
		r.record(e, pending)
		r.mu.Unlock()
	}
}

func (r *report) record(e event, pending map[testID][]string) {
	top, _, subtest := strings.Cut(e.Test, "/")
	id := testID{relative(e.Package), top}
	switch {
	case e.Action == "build-output", e.Action == "output" && r.verbose:
		fmt.Fprint(r.out, e.Output)
	case e.Action == "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			pending[id] = append(pending[id], e.Output)
		}
	case e.Action == "skip":
		r.skipped[id] = true
	case subtest:
		r.passedSubtests[e.Test] = e.Action == "pass"
	case e.Action == "run", e.Action == "cont":
		r.started[id] = e.Time
	case e.Action == "pass":
		delete(pending, id)
		if top != "" {
			r.passed[id] = e.Time.Sub(r.started[id]).Seconds() // Elapsed would omit parallel subtests
		}
	case e.Action == "fail":
		// After a panic or a timeout the package fails while tests with the stack dump are unfinished.
		for other, output := range pending {
			if other == id || top == "" && other.pkg == id.pkg {
				fmt.Fprint(r.out, strings.Join(output, ""))
				r.failed[other] = lastMessages(output)
				delete(pending, other)
			}
		}
	}
}

var messagePattern = regexp.MustCompile(`^\s+\w+\.go:\d+: `)

// lastMessages returns the first line of each of a test's last messages. In the full output, the logs of a cluster's
// nodes put the cause of a failure thousands of lines before the end.
func lastMessages(output []string) string {
	messages := slices.DeleteFunc(slices.Clone(output), func(line string) bool { return !messagePattern.MatchString(line) })
	var text strings.Builder
	for _, line := range messages[max(0, len(messages)-5):] {
		fmt.Fprintf(&text, "\n      %.300s", strings.TrimSpace(line))
	}
	return text.String()
}

// check returns an error unless every test passed without a skip. The error has the command that
// repeats each of the others, and their last messages.
func (r *report) check(tests []test) error {
	var commands []string
	for _, t := range tests {
		command := fmt.Sprintf("make test-one PKG=%s TEST=%s SEED=%d", t.pkg, t.name, r.seed)
		if r.skipped[t.testID] {
			commands = append(commands, command+"  # skipped, which is not allowed: use tiers.txt")
		} else if _, ok := r.passed[t.testID]; !ok {
			commands = append(commands, command+r.failed[t.testID])
		}
	}
	if len(commands) == 0 {
		return nil
	}
	return fmt.Errorf("%d of %d tests did not pass with seed %d. Repeat them with:\n  %s",
		len(commands), len(tests), r.seed, strings.Join(commands, "\n  "))
}

// slowest lists the n passed tests that took longest.
func (r *report) slowest(n int) string {
	ids := slices.SortedFunc(maps.Keys(r.passed), func(a, b testID) int { return cmp.Compare(r.passed[b], r.passed[a]) })
	var parts []string
	for _, id := range ids[:min(n, len(ids))] {
		parts = append(parts, fmt.Sprintf("%s %.0f s", id.name, r.passed[id]))
	}
	return strings.Join(parts, ", ")
}
