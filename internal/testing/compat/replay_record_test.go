package compat

// This file obtains the Raft logs that TestReplay uses.

import (
	"bytes"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/release"
	"github.com/codepr/narwhal/pipeline"
)

// logSource is a set of tests whose calls of fsm.Apply are recorded.
type logSource struct{ name, dir, flags string }

var logSources = []logSource{
	{"simulation", "internal/testing/sim", "-run=^TestSeeds$ -seeds=20"},
	{"models", "internal/testing/sim/outcomes",
		"-run=^Test(Histories|SavedScenarios|WorkflowHistories|Trust|TrustWithWorker)$ " +
			"-histories=80 -workflows=20 -scenarios=20"},
	// These reach rules that no model has. The skipped tests are slow, and reach their limits after a log is cut off.
	{"fsm", "fsm", "-skip=AreBounded$|AreNotEvicted$|^TestFullCluster -rapid.checks=100"},
}

// logEntry is an entry of a Raft log.
type logEntry struct {
	Parent      int // the number of the previous entry, or 0
	Index, Term uint64
	Version     uint   // the state version after the entry, when it was recorded
	Test        string // the function that wrote it
	Data        []byte
}

// logTree has many logs, which share their common beginnings. An entry's number is its position plus one.
type logTree []logEntry

// logUpTo returns the one log that ends with an entry.
func (tree logTree) logUpTo(number int) (log logTree) {
	for ; number > 0; number = tree[number-1].Parent {
		log = append(log, tree[number-1])
	}

	slices.Reverse(log)
	for i := range log {
		log[i].Parent = i
	}
	return log
}

// recordLogs runs the tests of a source. A build overlay adds the recorder, so the tests need no hook.
func recordLogs(ctx context.Context, t *testing.T, source logSource) (logs logTree) {
	t.Helper()
	dir := filepath.Join(get(t, current.tree), source.dir)
	file := filepath.Join(t.TempDir(), "logs")

	args := []string{"test", buildTags, "-overlay", recordingOverlay(t, dir), "-vet=off", "-count=1", "-cpu=1", "."}
	cmd := exec.CommandContext(ctx, "go", append(args, strings.Fields(source.flags)...)...)
	cmd.Dir = dir
	cmd.Env = append(goEnvironment(), "NARWHAL_TEST_RAFT_LOGS="+file)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("run the tests of %s with testdata/record: %v\n%s", source.dir, err, out)
	}

	data, err := os.ReadFile(file)
	must(t, err)
	decoder := gob.NewDecoder(bytes.NewReader(data))
	for {
		var e logEntry
		err := decoder.Decode(&e)
		if errors.Is(err, io.EOF) {
			return logs
		}
		must(t, err)
		logs = append(logs, e)
	}
}

var applyCall = regexp.MustCompile(`= (fsm\.)?Apply\(`)

// recordingOverlay returns an overlay with which the package in dir calls recordApply instead of fsm.Apply.
func recordingOverlay(t *testing.T, dir string) string {
	t.Helper()
	copies := t.TempDir()
	replaced := map[string]string{}
	replace := func(name, text string) {
		replaced[filepath.Join(dir, name)] = filepath.Join(copies, name)
		must(t, os.WriteFile(filepath.Join(copies, name), []byte(text), 0o600))
	}

	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	must(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		must(t, err)
		if applyCall.Match(text) {
			replace(filepath.Base(file), applyCall.ReplaceAllString(string(text), "= recordApply("))
		}
	}

	recorder, err := os.ReadFile("testdata/record/record.go")
	must(t, err)
	edits := []string{"package record", "package " + path.Base(dir)}
	if path.Base(dir) == "fsm" {
		edits = append(edits, strconv.Quote(modulePath+"/fsm"), "", "fsm.", "")
	}
	replace("record_apply_test.go", strings.NewReplacer(edits...).Replace(string(recorder)))

	overlay, err := writeOverlay(replaced)
	must(t, err)
	return overlay
}

// forRelease returns the logs as a cluster could have written them while it had a node of a release. They start at the
// release's state version. A log that was recorded at the version of an earlier release starts at that, so that the
// migrations are compared too.
func (tree logTree) forRelease(c release.Commit) (logs logTree, err error) {
	starts := map[uint]int{}
	for _, earlier := range release.All[:slices.Index(release.All, c)+1] {
		data, err := encodeEntry(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: earlier.StateVersion()}})
		if err != nil {
			return nil, err
		}
		logs = append(logs, logEntry{Data: data})
		starts[earlier.StateVersion()] = len(logs)
	}

	for _, e := range tree {
		switch {
		case e.Parent > 0:
			e.Parent += len(starts)
		case starts[e.Version] > 0:
			e.Parent = starts[e.Version]
		default:
			e.Parent = starts[c.StateVersion()]
		}

		if e.Data, err = limitEntry(e.Data, c.StateVersion()); err != nil {
			return nil, fmt.Errorf("entry %d of %s: %w", e.Index, e.Test, err)
		}
		logs = append(logs, e)
	}
	return logs, nil
}

// limitEntry removes the commands and fields that are newer than a state version. Unlike fsm.Downgrade, it also removes
// the required fields: without the command, the rest of its log would have no effect.
func limitEntry(data []byte, version uint) ([]byte, error) {
	commands, err := fsm.DecodeEntry(data)
	if err != nil {
		return nil, err
	}

	for i := range commands {
		c := &commands[i]
		if fsm.MinStateVersion(*c) > version {
			clearNewerFields(reflect.ValueOf(c), version)
		}
		if c.RaiseVersion != nil {
			c.RaiseVersion.Version = min(c.RaiseVersion.Version, version)
		}
	}

	if version == release.First.StateVersion() {
		commands = slices.DeleteFunc(commands, hasSeveralBuildGroups)
	}
	return encodeEntry(slices.DeleteFunc(commands, func(c fsm.Command) bool { return !canOccur(c, version) })...)
}

// hasSeveralBuildGroups reports whether a command has a plan on which the releases conflict at state version 5.
// 9c40280 applies cancel_in_progress only to the first build-level group, and the later releases to each.
func hasSeveralBuildGroups(c fsm.Command) bool {
	if c.FinishAttempt == nil || c.FinishAttempt.Outcome.Plan == nil {
		return false
	}

	groups := map[pipeline.Concurrency]bool{}
	for _, j := range c.FinishAttempt.Outcome.Plan.Jobs {
		if j.Concurrency != nil && j.Concurrency.PerBuild {
			groups[*j.Concurrency] = true
		}
	}
	return len(groups) > 1
}

// canOccur reports whether a leader can propose a command, whose newer fields are cleared, at a state version. Some
// commands have no tag, because they refer to something that only a tagged command creates.
func canOccur(c fsm.Command, version uint) bool {
	switch {
	case c.RehomeBlob != nil && c.RehomeBlob.Ref.Kind == fsm.BlobCheckpoint:
		return version >= release.Second.StateVersion()
	case c.UpsertNode != nil && c.UpsertNode.Node.ID.IsWorker(),
		c.RemoveDeadNode != nil && c.RemoveDeadNode.Node.IsWorker(),
		c.FinishAttempt != nil && c.FinishAttempt.Outcome.NoPipeline && c.FinishAttempt.Outcome.Plan != nil, // workflows
		c.Reseal != nil && (c.Reseal.Kind == "issuer" || c.Reseal.Kind == "job_token"):
		return version >= release.Third.StateVersion()
	}
	return c != fsm.Command{At: c.At}
}

func clearNewerFields(v reflect.Value, version uint) {
	switch v.Kind() {
	case reflect.Pointer:
		clearNewerFields(v.Elem(), version)
	case reflect.Slice:
		for i := range v.Len() {
			clearNewerFields(v.Index(i), version)
		}
	case reflect.Map:
		for key, value := range v.Seq2() {
			element := reflect.New(value.Type()).Elem()
			element.Set(value)
			clearNewerFields(element, version)
			v.SetMapIndex(key, element)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !field.IsExported() || value.IsZero() {
				continue
			}
			if since, err := strconv.Atoi(field.Tag.Get("since")); err == nil && uint(since) > version {
				value.SetZero()
			}
			clearNewerFields(value, version)
		}
	}
}

func encodeEntry(commands ...fsm.Command) (data []byte, err error) {
	encoded := make([][]byte, len(commands))
	for i, c := range commands {
		if encoded[i], err = fsm.EncodeCommand(c); err != nil {
			return nil, err
		}
	}
	return fsm.JoinEntry(encoded)
}
