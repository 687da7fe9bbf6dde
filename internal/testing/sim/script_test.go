package sim

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

var rewrite = flag.Bool("rewrite", false, "update the expected output in testdata")

// TestScripts runs the scripts in testdata/*.txt. A script has comments, a line "run seed=N faults=D [calm]
// [bug=NAME]", timed events (see ParseEvent), "----", and the expected trace. The traces are meant to be read, and
// show the effect of a change to the scheduling logic.
func TestScripts(t *testing.T) {
	eachScript(t, func(t *testing.T, file, head, want string) {
		var out strings.Builder
		opt := parse(t, head)
		opt.Trace = &out
		if _, err := Run(opt); err != nil {
			fmt.Fprintln(&out, strings.SplitN(err.Error(), "\n", 2)[0])
		}
		switch got := out.String(); {
		case *rewrite:
			if err := os.WriteFile(file, []byte(head+"----\n"+got), 0o644); err != nil {
				t.Fatal(err)
			}
		case got != want:
			t.Errorf("%s differs (-rewrite accepts it):\n%s", file, got)
		}
	})
}

// TestScriptsOnOtherSeeds runs each script's events with other seeds. Some seed must find the script's bug, and no
// seed may fail without it.
func TestScriptsOnOtherSeeds(t *testing.T) {
	const others = 30
	eachScript(t, func(t *testing.T, file, head, _ string) {
		opt := parse(t, head)
		opt.Script = filepath.Base(file)
		if len(opt.Events) == 0 {
			return // without events, the script is specific to its seed
		}
		if *seed != 0 {
			opt.Bugs = Bugs{}
			replay(t, opt)
			return
		}
		planted, found := opt.Bugs, []uint64(nil)
		for opt.Seed = *first; opt.Seed < *first+others; opt.Seed++ {
			opt.Bugs = Bugs{}
			if _, err := Run(opt); err != nil {
				t.Error(err)
			}
			opt.Bugs = planted
			if _, err := Run(opt); err != nil {
				found = append(found, opt.Seed)
			}
		}
		if t.Logf("found by seeds %v", found); len(found) == 0 {
			t.Error("no seed found the bug")
		}
	})
}

func eachScript(t *testing.T, do func(t *testing.T, file, head, want string)) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for _, file := range files {
		t.Run(filepath.Base(file), func(t *testing.T) {
			data, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			head, want, _ := strings.Cut(string(data), "----\n")
			do(t, file, head, want)
		})
	}
}

func parse(t *testing.T, head string) (opt Options) {
	t.Helper()
	for line := range strings.Lines(head) {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0 || fields[0] == "#":
		case fields[0] == "run":
			parseRun(t, fields[1:], &opt)
		default:
			e, err := ParseEvent(strings.TrimSpace(line))
			if err != nil {
				t.Fatal(err)
			}
			opt.Events = append(opt.Events, e)
		}
	}
	return opt
}

func parseRun(t *testing.T, fields []string, opt *Options) {
	t.Helper()
	for _, field := range fields {
		k, v, _ := strings.Cut(field, "=")
		var err error
		switch k {
		case "seed":
			_, err = fmt.Sscan(v, &opt.Seed)
		case "faults":
			opt.Faults, err = time.ParseDuration(v)
		case "calm":
			opt.Calm = true
		case "bug":
			plant(&opt.Bugs, v)
		}
		if err != nil {
			t.Fatalf("%s: %v", field, err)
		}
	}
}
