package workflow

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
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
	return fmt.Sprintf("runs-on: %.60q is a %s runner, and narwhal runs jobs only on Linux; to skip such jobs, "+
		"add the rule %.70q to the setting runs-on", label, system, label+" skip")
}

// foreignRunners reports the labels of a job, and the values of its matrix that runs-on reads.
func (r *report) foreignRunners(job *node) {
	runsOn, matrix := job.get("runs-on"), job.get("strategy", "matrix")
	if runsOn != nil && job.get("uses") != nil {
		r.warnf(runsOn.keyPos, "runs-on: the key has no effect beside \"uses\"; set it in the jobs of the called workflow")
		return
	}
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
			if message := ForeignRunner(text); message != "" {
				r.errorf(label.pos, "%s", message)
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
