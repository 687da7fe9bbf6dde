//go:build linux

package main

import (
	"strings"
	"testing"
)

func TestInvalidJoinURLs(t *testing.T) {
	for value, want := range map[string]string{
		"192.0.2.1:9797":                     "with a scheme",
		"ci.example.com:9797":                "with a scheme",
		"https://ci.example.com/builds":      "without a path",
		"https://ci:swordfish@example.com":   "without credentials",
		"https://ci:swordfish%@example.com/": "without credentials",
	} {
		_, err := parseJoinURLs([]string{value})
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "swordfish") {
			t.Errorf("%s: got %v, want an error with %q and without the password", value, err, want)
		}
	}
}
