package book

import (
	"iter"

	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/joblog"
)

// addToOutline passes the line that was just added to the outline.
func (idx *Index) addToOutline(l joblog.Line) {
	if l.Step >= maxSteps {
		l.Step, l.Text = maxSteps, "" // it only ends the group of another step
	}
	idx.outline.Add(outline.Line{N: idx.lines, Step: l.Step, Text: l.Text, Echo: l.Command}, l.Partial)
}

// Outline returns the annotations and groups that the steps printed as workflow commands.
func (idx *Index) Outline() *outline.Outline { return &idx.outline.Outline }

// ReadText is like Read, but yields the lines as they were printed.
func (idx *Index) ReadText(from, to int) iter.Seq[outline.Line] {
	return func(yield func(outline.Line) bool) {
		for i := idx.leafOf(from); i <= len(idx.leaves); i++ {
			for n, r := range idx.leaf(i).all() {
				if n > to || n >= from && !yield(outline.Line{N: n, Step: r.step, Text: r.text, Echo: r.command}) {
					return
				}
			}
		}
	}
}
