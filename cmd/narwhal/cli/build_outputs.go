package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

// showOutputs prints the outputs and the summaries of a build's jobs.
func showOutputs(w io.Writer, jobs []api.Job) {
	if slices.ContainsFunc(jobs, func(j api.Job) bool { return len(j.Outputs) > 0 }) {
		fmt.Fprintln(w)
		terminal.Row(w, "JOB", "OUTPUT", "VALUE")
	}
	for _, j := range jobs {
		for _, name := range slices.Sorted(maps.Keys(j.Outputs)) {
			value, more, _ := strings.Cut(j.Outputs[name], "\n")
			if more != "" {
				value += fmt.Sprintf(" … (%d lines; see --json)", strings.Count(more, "\n")+2)
			}
			terminal.Row(w, j.Name, name, value)
		}
	}
	for _, j := range jobs {
		if j.Summary == "" {
			continue
		}
		fmt.Fprintf(w, "\nsummary of %s:\n", terminal.Plain(j.Name))
		for line := range strings.SplitSeq(j.Summary, "\n") {
			fmt.Fprintln(w, strings.TrimRight("  "+terminal.Plain(line), " "))
		}
	}
}
