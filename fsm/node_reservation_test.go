package fsm

import "testing"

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
