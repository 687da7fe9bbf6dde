package compat

import (
	"bytes"
	"encoding/gob"
	"encoding/json"
	"fmt"
	"maps"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
)

const (
	// minEntries is far below what each source gives.
	minEntries = 1000

	maxDivergences = 5
	maxFields      = 6
)

// TestReplay applies Raft logs with package fsm of each release and of the working tree, at the release's state
// version. The results and the snapshots must be the same after each entry. Otherwise, the nodes of a cluster diverge
// during an upgrade, and an upgraded node reads another state from its own log.
func TestReplay(t *testing.T) {
	t.Parallel()
	for _, source := range logSources {
		t.Run(source.name, func(t *testing.T) {
			t.Parallel()
			recorded := recordLogs(t.Context(), t, source)
			if len(recorded) < minEntries {
				t.Errorf("recorded %d entries, want at least %d; fix the recording", len(recorded), minEntries)
			}
			replayWithReleases(t, recorded)
		})
	}

	t.Run("rare", func(t *testing.T) {
		t.Parallel()
		replayWithReleases(t, writeRareLogs(t))
	})
}

func replayWithReleases(t *testing.T, recorded logTree) {
	for _, released := range releases {
		t.Run(released.commit.Name(), func(t *testing.T) { guardReplay(t, released, recorded) })
	}
}

func guardReplay(t *testing.T, released *version, recorded logTree) {
	logs, err := recorded.forRelease(released.commit)
	must(t, err)

	breaks, accepted := compareReplays(t, replica{released, logs}, replica{current, logs})
	t.Logf("the release accepted %d of %d entries", accepted, len(logs))
	if accepted < len(logs)/4 {
		t.Error("the logs have too little effect; fix forRelease")
	}
	released.reportBreaks(t, breaks,
		`Make the change conditional on the state version, and give a command's new field the tag "since".`)
}

// replica is one side of a comparison.
type replica struct {
	*version
	logs logTree
}

// replayRequest is the input of the program in testdata/replay.
type replayRequest struct {
	Entries   logTree
	Snapshots bool // return whole snapshots instead of their hashes
}

// entryEffect is that program's output for one entry.
type entryEffect struct {
	Results  string // of the commands, or the reason why the entry cannot be applied
	Accepted bool   // at least one command was
	Panicked bool   // at this entry or an earlier one
	State    string // the snapshot or its hash; can be empty if no command was accepted
}

// agreesWith reports whether e continues the effect in a release. A release that has panicked has no state to keep.
func (e entryEffect) agreesWith(old entryEffect) bool {
	return !e.Panicked && (e == old || old.Panicked)
}

func (v *version) replay(t *testing.T, request replayRequest) (effects []entryEffect) {
	t.Helper()
	program, err := filepath.Abs("testdata/replay/main.go")
	must(t, err)
	var input bytes.Buffer
	must(t, gob.NewEncoder(&input).Encode(request))

	cmd := exec.CommandContext(t.Context(), "go", "run", buildTags, program)
	cmd.Dir = get(t, v.tree) // the module that provides fsm
	cmd.Env = goEnvironment()
	cmd.Stdin = &input
	out, err := output(cmd)
	must(t, err)

	must(t, gob.NewDecoder(bytes.NewReader(out)).Decode(&effects))
	return effects
}

// compareReplays describes the first difference in a log of each test, and counts the entries that old has accepted.
func compareReplays(t *testing.T, old, updated replica) (breaks []string, accepted int) {
	t.Helper()
	before := old.replay(t, replayRequest{Entries: old.logs})
	after := updated.replay(t, replayRequest{Entries: updated.logs})

	reported := map[string]bool{}
	diverged := make([]bool, len(old.logs)+1) // by the number of an entry
	for i, e := range old.logs {
		if before[i].Accepted {
			accepted++
		}

		diverged[i+1] = diverged[e.Parent] || !after[i].agreesWith(before[i])
		isFirst := diverged[i+1] && !diverged[e.Parent]
		if isFirst && !reported[e.Test] && len(breaks) < maxDivergences {
			reported[e.Test] = true
			breaks = append(breaks, describeDivergence(t, old, updated, i+1))
		}
	}
	return breaks, accepted
}

var unsetOperation = regexp.MustCompile(`,"\w+":null`)

// describeDivergence replays the log that ends with an entry, and names its first differing entry and fields.
func describeDivergence(t *testing.T, old, updated replica, number int) string {
	t.Helper()
	log := old.logs.logUpTo(number)
	before := old.replay(t, replayRequest{Entries: log, Snapshots: true})
	after := updated.replay(t, replayRequest{Entries: updated.logs.logUpTo(number), Snapshots: true})

	for i, e := range log {
		if after[i].agreesWith(before[i]) {
			continue
		}

		commands, err := fsm.DecodeEntry(e.Data)
		must(t, err)
		text, err := json.Marshal(commands)
		must(t, err)

		lines := []string{after[i].Results}
		if !after[i].Panicked {
			lines = changedFields(before[i].fields(t), after[i].fields(t))
		}
		return fmt.Sprintf("%s, entry %d: %.1000s\n\t\t%s", e.Test, e.Index, unsetOperation.ReplaceAll(text, nil),
			strings.Join(lines[:min(len(lines), maxFields)], "\n\t\t"))
	}
	return log[len(log)-1].Test + ": a difference did not repeat, so fsm.Apply is not deterministic"
}

// snapshotSections are the counts in a snapshot's header, in the order in which their items follow it.
const snapshotSections = `nodes builds jobs outbox secrets caches schedules timelines deeds remotes heads grants
	listeners notices repos settings results worker_tokens`

// fields returns the results and the content of the snapshot.
func (e entryEffect) fields(t *testing.T) fieldSet {
	t.Helper()
	decoder := cbor.NewDecoder(strings.NewReader(e.State))

	var header map[string]any
	must(t, decoder.Decode(&header))
	fields := fieldSet{"(results)": e.Results}
	fields.add("header", header)

	for section := range strings.FieldsSeq(snapshotSections) {
		count, _ := header[section].(uint64)
		for i := range count {
			var item any
			must(t, decoder.Decode(&item))
			fields.add(fmt.Sprintf("%s[%d]", section, i), item)
		}
	}

	fields.add("other sections", []byte(e.State[decoder.NumBytesRead():]))
	return fields
}

// changedFields describes the fields that were added, removed or changed.
func changedFields(old, updated fieldSet) (lines []string) {
	all := maps.Clone(old)
	maps.Copy(all, updated)
	for _, path := range slices.Sorted(maps.Keys(all)) {
		if old[path] != updated[path] {
			lines = append(lines, describeChange(path, old, updated))
		}
	}
	return lines
}

func TestReplayDetectsBreaks(t *testing.T) {
	t.Parallel()
	log := func(commands ...fsm.Command) (log logTree) {
		for i, c := range commands {
			data, err := encodeEntry(c)
			must(t, err)
			log = append(log, logEntry{Parent: i, Index: uint64(i + 1), Test: "planted", Data: data})
		}
		return log
	}
	node := func(name string) fsm.Command {
		return fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Name: name}}}
	}
	want := func(old, updated logTree, pattern string) {
		t.Helper()
		breaks, _ := compareReplays(t, replica{releases[0], old}, replica{current, updated})
		if got := sortedLines(breaks); !regexp.MustCompile(pattern).MatchString(got) {
			t.Errorf("got breaks:\n\t%s\nwant a match for %s", got, pattern)
		}
	}

	// The last entry makes the states equal again.
	want(log(node("a"), node("b"), node("c")), log(node("a"), node("x"), node("c")),
		`^planted, entry 2: .*UpsertNode.*\s+nodes\[0\].name: changed from "b" to "x"$`)

	// This also shows that the release's own code runs.
	tooNew := log(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: release.Second.StateVersion()}})
	want(tooNew, tooNew, `header.state_version: changed from nothing to 10`)
}
