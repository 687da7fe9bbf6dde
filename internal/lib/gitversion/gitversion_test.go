package gitversion

import (
	"errors"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for output, want := range map[string]Git{
		"git version 2.30.0":                 {"git", 2, 30},
		"git version 2.39.3 (Apple Git-146)": {"git", 2, 39},
		"git version 2.50.0.rc1.12.gabcdef":  {"git", 2, 50},
		"git version 3.0.0":                  {"git", 3, 0},
	} {
		if got, err := parse("git", output); err != nil || got != want {
			t.Errorf("%q: got %v, %v", output, got, err)
		}
	}
	for _, output := range []string{"git version 2.29.3", "git version 1.99.0"} {
		_, err := parse("git", output)
		if !errors.Is(err, ErrTooOld) || !strings.Contains(err.Error(), output) || !strings.Contains(err.Error(), "2.30") {
			t.Errorf("%q: want ErrTooOld with both versions, got %v", output, err)
		}
	}
	if got, err := parse("git", "usage: git"); err == nil {
		t.Errorf("output without a version: got %v", got)
	}
}
