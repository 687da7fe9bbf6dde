package main

import (
	"io"
	"strings"
	"testing"
)

// TestReport runs real tests that pass, fail, skip and crash.
func TestReport(t *testing.T) {
	const pkg = "./internal/testing/tiers/testdata/sample"
	tests, err := testsInFile(pkg, "testdata/sample/sample_test.go")
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	r := newReport(&out, io.Discard, 42)
	cmd := phase{}.goTest(t.Context(), request{mode: "all"}, tests, tests)
	cmd.Dir = root
	if r.run(cmd) == nil {
		t.Error("the failed command was not reported")
	}
	for text, want := range map[string]bool{"output of a pass": false, "seeds 42 42": true, "output before the exit": true} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("want %q printed: %t; got:\n%s", text, want, &out)
		}
	}
	err = r.check(tests)
	if err == nil {
		t.Fatal("the run passed")
	}
	if !strings.Contains(err.Error(), "seeds 42 42") {
		t.Errorf("the error lacks the message of the failed test:\n%v", err)
	}
	for _, test := range tests {
		command := "make test-one PKG=" + pkg + " TEST=" + test.name + " SEED=42"
		if want := test.name != "TestPasses"; strings.Contains(err.Error(), command) != want {
			t.Errorf("want %q listed: %t; got:\n%v", command, want, err)
		}
	}
}

func TestSeedOfARequest(t *testing.T) {
	seed := func(mode, variable string) uint64 {
		req, _ := parseRequest([]string{mode}, variable)
		return req.seed
	}
	if got := seed("gate", ""); got != 1 {
		t.Errorf("the gate's seed is %d, want 1", got)
	}
	if got := seed("full", "7"); got != 7 {
		t.Errorf("with SEED=7 the seed is %d", got)
	}
	if first := seed("full", ""); first == seed("full", "") && first == seed("all", "") {
		t.Errorf("the full tier's seed is always %d", first)
	}
	if _, err := parseRequest([]string{"gate"}, "0"); err == nil {
		t.Error("SEED=0 was accepted")
	}
}
