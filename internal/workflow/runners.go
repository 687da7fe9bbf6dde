package workflow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

var foreignLabel = lazyregexp.New(`(?i)(^|[-_])(?:(windows)|(macos|osx))($|[-_\d])`)

// ForeignRunner explains why a job with a label of runs-on cannot run. It returns "" unless the label names Windows or
// macOS.
func ForeignRunner(label string) (message string) {
	m := foreignLabel.FindStringSubmatch(label)
	if m == nil {
		return ""
	}
	system := "macOS"
	if m[2] != "" {
		system = "Windows"
	}
	return fmt.Sprintf("%.60q is a %s runner, and narwhal runs jobs only on Linux", label, system)
}

// ForeignRunnerEffect says what happens by default to a job with a label for Windows or macOS.
func ForeignRunnerEffect(label string) string {
	return ForeignRunner(strings.ToLower(label)) + ", so the job is not run here"
}

// ForeignRunners returns a warning for each label that names Windows or macOS, unless hasRule accepts it.
func (w *Workflow) ForeignRunners(hasRule func(label string) bool) pipeline.Errors {
	r := &report{path: w.Path}
	for i := range w.Jobs {
		if w.Jobs[i].Uses == "" {
			r.foreignRunners(w.Jobs[i].source, hasRule)
		}
	}
	return Sorted(r.warnings)
}

// foreignRunners reports the labels of a job, and the values of its matrix that runs-on reads.
func (r *report) foreignRunners(job *node, hasRule func(label string) bool) {
	runsOn, matrix := job.get("runs-on"), job.get("strategy", "matrix")
	labels := slices.Concat(runsOn.items(), runsOn.get("labels").items())
	const maxFollowed = 16 // each reference costs a pass over the matrix
	refs := expr.ReferencesIn(runsOn.value())
	for _, ref := range refs[:min(len(refs), maxFollowed)] {
		if ref[0] != "matrix" || len(ref) < 2 {
			continue
		}
		for _, value := range matrix.get(ref[1]).items() {
			labels = append(labels, value.get(ref[2:]...).items()...)
		}
		for _, entry := range matrix.get("include").items() {
			labels = append(labels, entry.get(ref[1:]...).items()...)
		}
	}
	for _, label := range labels {
		for _, text := range possibleLabels(label) {
			if ForeignRunner(text) != "" && !hasRule(text) {
				r.warnf(label.pos, "runs-on: %s", ForeignRunnerEffect(text))
			}
		}
	}
}

// chosenText matches a string after && or ||.
var chosenText = lazyregexp.New(`(?:&&|\|\|)\s*'([^']*)'`)

// possibleLabels returns a label, or the strings among which its expression chooses.
func possibleLabels(label *node) (texts []string) {
	if label.isLiteral() {
		return []string{label.text()}
	}
	for _, m := range chosenText.FindAllStringSubmatch(label.text(), -1) {
		texts = append(texts, m[1])
	}
	return texts
}
