package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestCheckReservation(t *testing.T) {
	for _, pattern := range []string{"acme/api", "api", "acme/**", "acme/web-*", "**", "acme/api:production", "**:eu.prod"} {
		if err := CheckReservation(pattern); err != nil {
			t.Errorf("%q: %v", pattern, err)
		}
	}
	for _, pattern := range []string{
		"", "*", "*:production", ":production", "env:production", "acme/api:", "acme/api:prod*", "acme/api:a:b", "acme/[",
		"acme/", "acme/api acme/web", "https://example.org/acme/api", "acme/{api", "acme/\x00",
	} {
		if CheckReservation(pattern) == nil {
			t.Errorf("%q was accepted", pattern)
		}
	}
}

// Each reader of a job sees the refusal, but only a reader of all repositories may list the nodes.
func TestRefusalHidesReservationsOfOtherRepositories(t *testing.T) {
	env := newSizingEnv(t)
	j, _ := env.Job(env.queueJob(TrustProtected, pipeline.Job{Name: "test"}))
	own := j.Repo + ":production"
	for want, reserved := range map[string][]string{j.Repo: {"hidden/api"}, own: {"hidden/**", own}} {
		_, refusal := env.Reservation(&Node{ReservedFor: reserved}, j)
		if !strings.Contains(refusal, want) || strings.Contains(refusal, "hidden") {
			t.Errorf("%q: got %q, want it to name only %s", reserved, refusal, want)
		}
	}
}
