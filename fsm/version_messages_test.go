package fsm

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Nodes of two releases must store the same text until the state version is raised.
func TestMessagesChangeWithTheStateVersion(t *testing.T) {
	for version, want := range map[uint]string{
		stateversion.Repos - 1: `"it needs a, which did not pass (failed)"`,
		stateversion.Repos:     `"dependency a did not pass (failed)"`,
	} {
		env := &scriptEnv{t: t, state: New()}
		env.state.version = version
		got := env.block("node n1\npush r aaaa\nassign 1.0 n1\nfinish 1.0 passed jobs=a,b:a\nassign 1.1 n1\nfinish 1.1 failed")
		if !strings.Contains(got, want) {
			t.Errorf("version %d: want %s in:\n%s", version, want, got)
		}
	}
}
