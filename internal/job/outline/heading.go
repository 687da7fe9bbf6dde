package outline

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// SkippedSuffix follows the heading of a workflow's step that does not run.
const SkippedSuffix = " skipped"

// Heading describes a step, as narwhal's line in the log announces it. The steps of a workflow get their titles when
// they are reached, so only the log has those of a running job.
type Heading struct {
	Title   string
	Skipped bool
}

// StepHeading returns the line that announces the step with the given index.
func StepHeading(title string, index, total int) string {
	return fmt.Sprintf("step %s (%d of %d)", title, index+1, total)
}

var headingPattern = lazyregexp.New(`^step (.{1,300}) \((\d{1,4}) of \d+\)(` + SkippedSuffix + `\b.*)?$`)

// addHeading records a line of narwhal if it announces the next step.
func (b *Builder) addHeading(text string) {
	if !strings.HasPrefix(text, "step ") {
		return
	}
	if m := headingPattern.FindStringSubmatch(text); m != nil && m[2] == strconv.Itoa(len(b.Headings)+1) {
		b.Headings = append(b.Headings, Heading{Title: strings.Clone(m[1]), Skipped: m[3] != ""})
		b.textBytes += len(m[1])
	}
}
