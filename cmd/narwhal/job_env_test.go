//go:build linux

package main

import (
	"slices"
	"strings"
	"testing"
)

func TestReadJobEnv(t *testing.T) {
	t.Setenv("TOOL_HOME", "/opt/a,b")
	if env, err := readJobEnv([]string{"TOOL_HOME"}, "process"); err != nil || !slices.Equal(env, []string{"TOOL_HOME=/opt/a,b"}) {
		t.Errorf("got %q, %v", env, err)
	}

	for _, tt := range []struct{ name, executor, want string }{
		{"TOOL_HOME", "docker", "needs --executor process"},
		{"TOOL_HOME=hunter22", "process", "only the name"},
		{"", "process", "only the name"},
		{"NO_SUCH_VARIABLE", "process", "not set"},
	} {
		_, err := readJobEnv([]string{tt.name}, tt.executor)
		if err == nil || !strings.Contains(err.Error(), tt.want) || strings.Contains(err.Error(), "hunter22") {
			t.Errorf("%q: got %v, want %q", tt.name, err, tt.want)
		}
	}
}
