package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// TestFieldVersions compares the fields of all commands with a golden file. A new field must have a "since" tag, so
// that it is never sent to an older node.
func TestFieldVersions(t *testing.T) {
	const path = "testdata/fields.golden"
	current := make(map[string]uint)
	fields(reflect.TypeFor[Command](), 1, current, make(map[reflect.Type]uint))
	text, err := os.ReadFile(path)
	if err != nil && !*rewrite {
		t.Fatal(err)
	}
	known := make(map[string]string)
	for line := range strings.Lines(string(text)) {
		name, version, _ := strings.Cut(strings.TrimSpace(line), " ")
		known[name] = version
	}
	for _, name := range slices.Sorted(maps.Keys(current)) {
		version, ok := known[name]
		switch {
		case current[name] > StateVersion:
			t.Errorf("%s has since:%d: raise StateVersion", name, current[name])
		case !ok && len(known) > 0 && current[name] == 1:
			t.Errorf("%s is new, and older nodes cannot read it: raise StateVersion if it was not raised since the last release, "+
				"and tag the field since:\"%d\"", name, max(2, StateVersion))
		case !ok && !*rewrite:
			t.Errorf("%s is not in %s: -rewrite adds it", name, path)
		case ok && version != fmt.Sprint(current[name]):
			t.Errorf("%s changed from version %s to %d: a field's version must not change", name, version, current[name])
		}
	}
	for name := range known {
		if _, ok := current[name]; !ok {
			t.Errorf("%s was removed, but existing Raft logs may contain it", name)
		}
	}
	if *rewrite && !t.Failed() {
		var out strings.Builder
		for _, name := range slices.Sorted(maps.Keys(current)) {
			fmt.Fprintf(&out, "%s %d\n", name, current[name])
		}
		if err := os.WriteFile(path, []byte(out.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// fields maps each encoded field, as PACKAGE.TYPE.FIELD=NAME, to the version that introduced it. A nested field is
// at least as new as the field that contains it.
func fields(t reflect.Type, version uint, out map[string]uint, seen map[reflect.Type]uint) {
	if prev, ok := seen[t]; ok && prev <= version {
		return
	}
	seen[t] = version
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		fields(t.Elem(), version, out, seen)
	case reflect.Struct:
		if t.PkgPath() == "time" {
			return
		}
		for i := range t.NumField() {
			f := t.Field(i)
			name, _, _ := strings.Cut(f.Tag.Get("cbor"), ",")
			if name == "" {
				name, _, _ = strings.Cut(f.Tag.Get("json"), ",")
			}
			if !f.IsExported() || name == "-" {
				continue
			}
			out[fmt.Sprintf("%s.%s=%s", t.String(), f.Name, name)] = max(version, since(f))
			fields(f.Type, max(version, since(f)), out, seen)
		}
	}
}

// newCurrentState returns an empty state with the current state version.
func newCurrentState() *State {
	s := New()
	s.version = StateVersion
	return s
}

// TestVersionIsRaised checks that new behavior starts with the RaiseVersion entry, and not earlier or on restoring
// an older snapshot. An unsupported version must stop the node.
func TestVersionIsRaised(t *testing.T) {
	s := New()
	do := func(c Command) {
		t.Helper()
		var results []Result
		if s, results = Apply(s, s.Index()+1, 1, []Command{c}); results[0].Err != nil {
			t.Fatal(results[0].Err)
		}
	}
	push := func(sha string) {
		t.Helper()
		c := Commit{Repo: "acme/api", CloneURL: "git://acme/api", SHA: sha, Ref: "refs/heads/main", Event: EventPush}
		do(Command{AddBuild: &AddBuild{Key: c.Key(), Commit: c}})
	}
	restore := func(version uint) {
		t.Helper()
		var b bytes.Buffer
		if _, err := s.WriteTo(&b); err != nil {
			t.Fatal(err)
		}
		var h snapshotHeader
		if err := decMode.NewDecoder(bytes.NewReader(b.Bytes())).Decode(&h); err != nil || h.Version != version {
			t.Errorf("written as version %d, want %d: %v", h.Version, version, err)
		}
		before, err := s.Hash()
		if err != nil {
			t.Fatal(err)
		}
		if s, err = Restore(&b); err != nil {
			t.Fatal(err)
		}
		if after, err := s.Hash(); err != nil || after != before {
			t.Errorf("the restored state has a different hash: %v", err)
		}
	}
	// unscheduled drops the branch's schedules and reports whether that marked the newest build.
	unscheduled := func() bool {
		do(Command{DropSchedules: &DropSchedules{Repo: "acme/api", Branch: "main"}})
		for b := range s.Builds(0) {
			return b.Unscheduled
		}
		t.Fatal("there is no build")
		return false
	}
	push("1")
	if unscheduled() {
		t.Error("version 1 marked an unplanned build as Unscheduled")
	}
	restore(3)
	if _, ok := s.Remote("acme/api"); ok || s.Version() != 1 {
		t.Errorf("version %d recorded a remote", s.Version())
	}
	do(Command{RaiseVersion: &RaiseVersion{Version: 2}})
	do(Command{RaiseVersion: &RaiseVersion{Version: 1}})
	push("2")
	if !unscheduled() {
		t.Error("version 2 did not mark an unplanned build as Unscheduled")
	}
	restore(4)
	if _, ok := s.Remote("acme/api"); !ok || s.Version() != 2 {
		t.Errorf("version %d did not record the remote", s.Version())
	}
	do(Command{RaiseVersion: &RaiseVersion{Version: 3}})
	restore(5)
	do(Command{RaiseVersion: &RaiseVersion{Version: 4}})
	restore(6)
	do(Command{RaiseVersion: &RaiseVersion{Version: 6}})
	restore(7)
	do(Command{RaiseVersion: &RaiseVersion{Version: 7}})
	restore(8)
	do(Command{RaiseVersion: &RaiseVersion{Version: 8}})
	restore(9)
	do(Command{RaiseVersion: &RaiseVersion{Version: 9}})
	restore(10)
	do(Command{RaiseVersion: &RaiseVersion{Version: 10}})
	restore(11)
	do(Command{RaiseVersion: &RaiseVersion{Version: 11}})
	restore(12)
	do(Command{RaiseVersion: &RaiseVersion{Version: 12}})
	restore(snapshotVersion)
	data, err := EncodeCommand(Command{RaiseVersion: &RaiseVersion{Version: StateVersion + 1}})
	if err != nil {
		t.Fatal(err)
	}
	entry, err := JoinEntry([][]byte{data})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := DecodeEntry(entry); !errors.Is(err, ErrUpgrade) {
		t.Errorf("unsupported state version: got %v, want ErrUpgrade", err)
	}
}

type versionedOuter struct {
	Old   string
	New   int `since:"2"`
	Deep  *versionedInner
	Many  []versionedInner
	Named map[string]versionedInner
	Self  *versionedOuter
	None  struct{ Old string }
}

type versionedInner struct {
	Old   string
	Newer bool `since:"3"`
}

// TestMinStateVersion checks that only non-zero fields raise the required version, at any depth.
func TestMinStateVersion(t *testing.T) {
	vt := newVersionedTypes(reflect.TypeFor[versionedOuter]())
	for want, all := range map[uint][]versionedOuter{
		1: {{}, {Old: "x", Deep: &versionedInner{Old: "x"}, Many: []versionedInner{{}}, Self: &versionedOuter{Old: "x"}}},
		2: {{New: 1}, {Self: &versionedOuter{Self: &versionedOuter{New: 1}}}},
		3: {{Deep: &versionedInner{Newer: true}}, {Many: []versionedInner{{}, {Newer: true}}},
			{Named: map[string]versionedInner{"x": {Newer: true}}},
			{New: 1, Self: &versionedOuter{Many: []versionedInner{{Newer: true}}}}},
	} {
		for i, v := range all {
			if got := vt.minVersion(reflect.ValueOf(v)); got != want {
				t.Errorf("value %d needs %d, want %d", i, got, want)
			}
		}
	}
	if vt.tagged[reflect.TypeFor[struct{ Old string }]()] {
		t.Error("a type without tags is marked as versioned")
	}
	for want, c := range map[uint]Command{1: {AddBuild: &AddBuild{}}, 2: {AddBuild: &AddBuild{Missed: true}}} {
		if got := MinStateVersion(c); got != want {
			t.Errorf("a command of version %d needs version %d", want, got)
		}
	}
}
