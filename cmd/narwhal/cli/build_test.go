package cli

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func TestShowBuildMarksForks(t *testing.T) {
	for _, fork := range []bool{false, true} {
		var out strings.Builder
		table := terminal.NewTable(terminal.Stream{Writer: &out})
		showBuild(table, api.Build{ID: 4, Fork: fork}, nil)
		if err := table.Flush(); err != nil || strings.Contains(out.String(), "fork") != fork {
			t.Errorf("fork = %v: error %v, output:\n%s", fork, err, out.String())
		}
	}
}
