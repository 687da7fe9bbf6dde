package main

import (
	"runtime/debug"
	"testing"
)

func TestVersionOf(t *testing.T) {
	for module, want := range map[string]string{
		"v1.2.3":                                   "v1.2.3",
		"v1.2.3-rc.1+dirty":                        "v1.2.3-rc.1-dirty",
		"v0.0.0-20260102030405-0123456789ab":       "0123456789ab",
		"v1.2.4-0.20260102030405-0123456789ab":     "0123456789ab",
		"v0.0.0-20260102030405-0123456789ab+dirty": "0123456789ab-dirty",
		"(devel)": "dev",
		"":        "dev",
	} {
		if got := versionOf(&debug.BuildInfo{Main: debug.Module{Version: module}}); got != want {
			t.Errorf("version of %q = %q, want %q", module, got, want)
		}
	}
}
