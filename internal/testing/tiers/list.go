package main

import (
	_ "embed"
	"fmt"
	"strconv"
	"strings"
)

//go:embed tiers.txt
var tierList string

// testID identifies a top-level test.
type testID struct {
	pkg  string // relative to the module, such as ./e2e; the root package is ./
	name string
}

// entry is a line of tiers.txt. The zero value describes an unlisted test.
type entry struct {
	fullOnly bool
	seconds  int  // measured duration
	shared   bool // the test uses the shared end-to-end cluster
	noRace   bool // the gate runs the test without the race detector, and the full tier with it
}

func parseList(text string) (map[testID]entry, error) {
	entries := make(map[testID]entry)
	for i, line := range strings.Split(text, "\n") {
		line, _, _ = strings.Cut(line, "#")
		fields := strings.Fields(line)
		if len(fields) == 0 {
			continue
		}
		id, e, ok := parseEntry(fields)
		if !ok {
			return nil, fmt.Errorf(`tiers.txt:%d: want "gate|full PACKAGE TEST SECONDS [shared|norace]"`, i+1)
		}
		if _, listed := entries[id]; listed {
			return nil, fmt.Errorf("tiers.txt:%d: %s is listed twice; delete one line", i+1, id.name)
		}
		entries[id] = e
	}
	return entries, nil
}

func parseEntry(fields []string) (id testID, e entry, ok bool) {
	e.shared = len(fields) == 5 && fields[4] == "shared"
	e.noRace = len(fields) == 5 && fields[4] == "norace"
	if len(fields) != 4 && !e.shared && !e.noRace {
		return id, e, false
	}
	var err error
	e.seconds, err = strconv.Atoi(fields[3])
	e.fullOnly = fields[0] == "full"
	return testID{fields[1], fields[2]}, e, err == nil && (e.fullOnly || fields[0] == "gate")
}
