package jobspec

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
)

// RunID is github.run_id. It consists of the build in which a workflow's run began, and the run's position there.
type RunID uint64

const (
	// firstRunID is above every build's number, which is the run_id of narwhal.yml and of earlier releases.
	firstRunID = 1_000_000_000_000
	// runsPerBuild exceeds the number of workflows that a repository can have.
	runsPerBuild = 1000

	maxFirstNumber = 1_000_000_000_000
	// maxCounters limits Counters.Files, to which each commit can add.
	maxCounters = 600
)

// Build returns the build in which the run began, or 0 if id is not that of a run.
func (id RunID) Build() uint64 {
	if id < firstRunID {
		return 0
	}
	return uint64(id-firstRunID) / runsPerBuild
}

// WorkflowID derives a workflow's ID from the name of its file. It has at most 15 digits, like the numbers in expressions.
func WorkflowID(file string) uint64 {
	sum := sha256.Sum256([]byte(path.Base(file)))
	return firstRunID + binary.BigEndian.Uint64(sum[:])>>16
}

// Identity identifies one attempt of a run.
type Identity struct {
	ID      RunID  `json:"id,omitempty"`
	Number  uint64 `json:"number"`
	Attempt int    `json:"attempt"`
}

// Numbering holds what a build's plan needs to identify its runs. It is replicated state.
type Numbering struct {
	// Reserved has the number of each workflow's run, in case the build starts it.
	Reserved Counters `json:"reserved,omitzero"`
	// Retried has the next attempts of the retried build's runs, by path. ID is 0 if a release planned that build.
	Retried map[string]Identity `json:"retried,omitempty"`
}

// Identify returns the identity of the run of a file, which is the workflow with the given index in the build's commit.
// In a build of only one workflow, the index is 0, so that the ID is known before the plan. It returns the zero value if
// n is nil.
func (n *Numbering) Identify(build uint64, index int, file string) Identity {
	if n == nil {
		return Identity{}
	}

	run, ok := n.Retried[file]
	if !ok {
		run = Identity{Number: n.Reserved.Of(file), Attempt: 1}
	}
	run.ID = cmp.Or(run.ID, RunID(firstRunID+build*runsPerBuild+uint64(index)+1))
	return run
}

// Counters holds a run number for every workflow of a repository. Values are immutable.
type Counters struct {
	Floor uint64            `json:"floor,omitempty"` // the lowest number of any workflow
	Files map[string]uint64 `json:"files,omitempty"` // by file name, without the directory
}

// Of returns the number of a workflow's file.
func (c Counters) Of(file string) uint64 { return max(c.Floor, c.Files[path.Base(file)]) }

// Next returns c with the number of a file increased by one, or with all numbers if file is empty.
func (c Counters) Next(file string) Counters {
	if file != "" {
		return c.Max(Counters{Files: map[string]uint64{path.Base(file): c.Of(file) + 1}})
	}

	next := Counters{Floor: c.Floor + 1, Files: maps.Clone(c.Files)}
	for name := range next.Files {
		next.Files[name]++
	}
	return next
}

// Max returns the higher number of each workflow. If there are too many files, it raises the lowest numbers to a
// common floor, so that no number is repeated.
func (c Counters) Max(other Counters) Counters {
	next := Counters{Floor: max(c.Floor, other.Floor), Files: make(map[string]uint64, len(c.Files))}
	maps.Copy(next.Files, c.Files)
	for name, number := range other.Files {
		next.Files[name] = max(next.Files[name], number)
	}

	if excess := len(next.Files) - maxCounters; excess > 0 {
		next.Floor = max(next.Floor, slices.Sorted(maps.Values(next.Files))[excess-1])
	}
	maps.DeleteFunc(next.Files, func(_ string, number uint64) bool { return number <= next.Floor })
	if len(next.Files) == 0 {
		next.Files = nil
	}
	return next
}

// ParseFirstNumbers parses the setting first-run-number, and returns the numbers that precede the first ones.
func ParseFirstNumbers(list string) (Counters, error) {
	c := Counters{Files: make(map[string]uint64)}
	for entry := range strings.FieldsSeq(strings.ReplaceAll(list, ",", " ")) {
		file, text, named := strings.Cut(entry, "=")
		if !named {
			text = file
		}

		number, err := strconv.ParseUint(text, 10, 64)
		isFileName := path.Ext(file) == ".yml" || path.Ext(file) == ".yaml"
		switch {
		case err != nil || number == 0 || number > maxFirstNumber:
			return Counters{}, fmt.Errorf("%q: want NUMBER or FILE=NUMBER with a number from 1 to 10^12, "+
				"such as release.yml=120", entry)
		case !named:
			c.Floor = number - 1
		case !isFileName || strings.ContainsAny(file, "/*"):
			return Counters{}, fmt.Errorf("%q: want one workflow's file name without its directory, "+
				"such as release.yml=120", entry)
		default:
			c.Files[file] = number - 1
		}
	}
	return c, nil
}
