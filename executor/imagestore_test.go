package executor

import "testing"

// TestNamed: the engine shortens the names that it was asked for, and what somebody else
// has named is not narwhal's to remove.
func TestCandidateHasName(t *testing.T) {
	c := candidate{imageRecord: imageRecord{Names: []string{"docker.io/library/python:3.13-slim", "alpine"}}}
	for tag, want := range map[string]bool{
		"python:3.13-slim": true, "alpine:latest": true,
		"python:3.13": false, "python:latest": false, "example.org/alpine:latest": false,
	} {
		if got := c.hasName(tag); got != want {
			t.Errorf("%s: %t", tag, got)
		}
	}
}
