package executor

import "testing"

// TestCandidateHasName checks that the engine's shortened names match, and other tags do not. Tidy must not remove
// an image that someone else has tagged.
func TestCandidateHasName(t *testing.T) {
	c := candidate{imageRecord: imageRecord{Names: []string{"docker.io/library/python:3.13-slim", "alpine"}}}
	for tag, want := range map[string]bool{
		"python:3.13-slim": true, "alpine:latest": true,
		"python:3.13": false, "python:latest": false, "example.org/alpine:latest": false,
	} {
		if got := c.hasName(tag); got != want {
			t.Errorf("hasName(%s) = %t", tag, got)
		}
	}
}
