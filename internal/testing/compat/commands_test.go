package compat

import (
	"fmt"
	"maps"
	"testing"
)

type command struct {
	Flags     map[string]commandFlag
	ArgCounts []int // accepted numbers of positional arguments, from 0 to 3
}

type commandFlag struct {
	Shorthand string
	Type      string
	Variable  string // the environment variable that was observed to set the flag
	Required  bool
}

func TestCommands(t *testing.T) { forEachRelease(t, guardCommands) }

func guardCommands(t *testing.T, released *version) {
	old := get(t, released.probe).Commands
	flags, variables := 0, 0
	for _, c := range old {
		for _, f := range c.Flags {
			flags++
			if f.Variable != "" {
				variables++
			}
		}
	}
	released.requireCount(t, "commands", len(old))
	released.requireCount(t, "flags", flags)
	released.requireCount(t, "flags with an environment variable", variables)
	released.reportBreaks(t, compareCommands(old, get(t, current.probe).Commands),
		"Keep the old command as an alias, and the old flag as a hidden flag that reads the same variable.")
}

// compareCommands treats an alias like a command, so a command may be renamed if its old name becomes an alias.
func compareCommands(old, updated map[string]command) (breaks []string) {
	for path, before := range old {
		after, ok := updated[path]
		if !ok {
			breaks = append(breaks, path+": command removed")
			continue
		}
		for _, n := range missing(before.ArgCounts, after.ArgCounts) {
			breaks = append(breaks, fmt.Sprintf("%s: no longer accepts %d arguments", path, n))
		}
		for _, change := range compareFlags(before.Flags, after.Flags) {
			breaks = append(breaks, path+" "+change)
		}
	}
	return breaks
}

func compareFlags(old, updated map[string]commandFlag) (breaks []string) {
	for name, before := range old {
		after, ok := updated[name]
		if !ok {
			breaks = append(breaks, fmt.Sprintf("--%s: flag removed", name))
			continue
		}
		if before.Shorthand != "" && before.Shorthand != after.Shorthand {
			breaks = append(breaks, fmt.Sprintf("--%s: shorthand -%s removed", name, before.Shorthand))
		}
		if before.Type != after.Type {
			breaks = append(breaks, fmt.Sprintf("--%s: type changed from %s to %s", name, before.Type, after.Type))
		}
		if before.Variable != "" && before.Variable != after.Variable {
			breaks = append(breaks, fmt.Sprintf("--%s: no longer read from %s", name, before.Variable))
		}
	}
	for name, after := range updated {
		if after.Required && !old[name].Required {
			breaks = append(breaks, fmt.Sprintf("--%s: now required", name))
		}
	}
	return breaks
}

func TestCommandsDetectsBreaks(t *testing.T) {
	t.Parallel()
	released := releases[0]
	old := get(t, released.probe).Commands
	broken := map[string]command{"narwhal added": {}}
	for path, c := range old {
		broken[path] = command{Flags: maps.Clone(c.Flags), ArgCounts: c.ArgCounts}
	}
	delete(broken, "narwhal secret set")
	delete(broken["narwhal supervise"].Flags, "warm")
	broken["narwhal lint"] = command{Flags: old["narwhal lint"].Flags, ArgCounts: []int{1, 2}}
	broken["narwhal init"].Flags["directory"] = commandFlag{Type: "string"}
	broken["narwhal init"].Flags["force"] = commandFlag{Type: "int"}
	broken["narwhal init"].Flags["optional"] = commandFlag{Type: "string"}
	broken["narwhal init"].Flags["language"] = commandFlag{Type: "string", Required: true}
	broken["narwhal node"].Flags["data-dir"] = commandFlag{Type: "string"}
	broken["narwhal status"].Flags["token"] = commandFlag{Type: "string"}
	wantBreaks(t, compareCommands(old, broken),
		"narwhal secret set: command removed",
		"narwhal supervise --warm: flag removed",
		"narwhal lint: no longer accepts 0 arguments",
		"narwhal init --directory: shorthand -C removed",
		"narwhal init --force: type changed from bool to int",
		"narwhal init --language: now required",
		"narwhal node --data-dir: no longer read from NARWHAL_DATA_DIR",
		"narwhal status --token: no longer read from NARWHAL_TOKEN",
	)
}
