package statustext

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// WorkflowName returns the name of a run's workflow, or else that of its file.
func WorkflowName(r fsm.WorkflowRun) string {
	if r.Name == "" || r.Name == r.File {
		return path.Base(r.File)
	}
	return r.Name
}

// RunLabel returns the workflow and the number of a run, such as "CI #12".
func RunLabel(r fsm.WorkflowRun) string { return fmt.Sprintf("%s #%d", WorkflowName(r), r.Number) }

// ListedRuns returns the runs that a list shows for a build: those that it has not only copied. If the list is of one
// workflow, it returns only those of that workflow.
func ListedRuns(runs []fsm.WorkflowRun, workflow string) []fsm.WorkflowRun {
	return slices.DeleteFunc(slices.Clone(runs), func(r fsm.WorkflowRun) bool {
		return r.Reused || workflow != "" && !slices.Contains(r.Names(), strings.ToLower(workflow))
	})
}

// BuildTitle returns the run-name of a build with one run, and otherwise the message of its commit.
func BuildTitle(runs []fsm.WorkflowRun, message string) string {
	if len(runs) == 1 && runs[0].Title != "" {
		return runs[0].Title
	}
	return message
}

// JobTitle returns the title of a workflow's job without the workflow's name. It is empty if it only repeats the job's
// name. Pages, commands and messages call a job by its name, and show the title only beside it.
func JobTitle(name, fullTitle string) string {
	_, title, _ := strings.Cut(fullTitle, " / ")
	if title == "" || strings.HasSuffix(name, "/"+strings.ReplaceAll(title, " / ", "/")) {
		return ""
	}
	return title
}
