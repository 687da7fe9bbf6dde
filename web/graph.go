package web

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Graph dimensions, in pixels.
const (
	boxWidth  = 190
	boxHeight = 46
	columnGap = 54
	rowGap    = 14
	margin    = 4
)

// graph is the layout of a build's job dependencies. Jobs without dependencies are in the left column. Every other
// job is one column to the right of its rightmost dependency.
type graph struct {
	Width, Height int
	Boxes         []graphBox
	Edges         []string // SVG path data
}

type graphBox struct {
	Job   api.Job
	X, Y  int
	Label string // the job's name, truncated to fit
	Sub   string // the line below the label
	URL   string
}

// BoxWidth returns the width of a box, in pixels.
func (*graph) BoxWidth() int { return boxWidth }

// BoxHeight returns the height of a box, in pixels.
func (*graph) BoxHeight() int { return boxHeight }

// drawGraph lays out the jobs, omitting the first plan job and the later ones that have passed. narwhal.yml does not
// allow dependency cycles; jobs in one would end up in a single column.
func drawGraph(jobs []api.Job) *graph {
	index := make(map[string]int) // index in list, by job name
	var list []api.Job
	for _, j := range jobs {
		if j.Kind != fsm.KindPlan || j.ID.Seq != 0 && j.Status != fsm.Passed {
			index[j.Name] = len(list)
			list = append(list, j)
		}
	}
	column := make([]int, len(list))
	for range list { // no dependency chain is longer than the list
		moved := false
		for i, j := range list {
			for _, need := range j.Needs {
				if k, ok := index[need]; ok && column[k] >= column[i] && column[k] < len(list) {
					column[i], moved = column[k]+1, true
				}
			}
		}
		if !moved {
			break
		}
	}
	columns := make(map[int][]int)
	for i, c := range column {
		columns[c] = append(columns[c], i)
	}
	g := &graph{}
	row := make([]int, len(list))
	for c := 0; c <= len(list); c++ {
		boxes := columns[c]
		// Place jobs next to their dependencies to reduce edge crossings.
		slices.SortStableFunc(boxes, func(a, b int) int {
			return cmp.Compare(meanNeedsRow(list[a], index, row), meanNeedsRow(list[b], index, row))
		})
		for r, i := range boxes {
			row[i] = r
			b := graphBox{Job: list[i], X: margin + c*(boxWidth+columnGap), Y: margin + r*(boxHeight+rowGap)}
			b.Label, b.Sub, b.URL = truncate(list[i].Name, 20), jobSummary(list[i]), fmt.Sprintf("/jobs/%s/log", list[i].ID)
			g.Boxes = append(g.Boxes, b)
			g.Width, g.Height = max(g.Width, b.X+boxWidth+margin), max(g.Height, b.Y+boxHeight+margin)
		}
	}
	boxByName := make(map[string]graphBox)
	for _, b := range g.Boxes {
		boxByName[b.Job.Name] = b
	}
	for _, b := range g.Boxes {
		for _, need := range b.Job.Needs {
			from, ok := boxByName[need]
			if !ok {
				continue
			}
			x1, y1, x2, y2 := from.X+boxWidth, from.Y+boxHeight/2, b.X, b.Y+boxHeight/2
			bend := columnGap / 2
			g.Edges = append(g.Edges,
				fmt.Sprintf("M%d %dH%dC%d %d %d %d %d %d", x1, y1, x2-columnGap, x2-bend, y1, x2-bend, y2, x2, y2))
		}
	}
	return g
}

// meanNeedsRow returns the mean row of a job's dependencies.
func meanNeedsRow(j api.Job, index map[string]int, row []int) float64 {
	sum, n := 0, 0
	for _, need := range j.Needs {
		if k, ok := index[need]; ok {
			sum, n = sum+row[k], n+1
		}
	}
	if n == 0 {
		return 0
	}
	return float64(sum) / float64(n)
}

// truncate shortens text to n characters.
func truncate(text string, n int) string {
	runes := []rune(text)
	if len(runes) <= n {
		return text
	}
	return string(runes[:n-1]) + "…"
}

// jobSummary returns a job's status and duration as a short text.
func jobSummary(j api.Job) string {
	text := string(j.Status)
	if j.Allowed && (j.Status == fsm.Failed || j.Status == fsm.Errored) {
		text += ", allowed"
	}
	if d := elapsed(j.StartedAt, j.EndedAt); d != "" {
		text += " · " + d
	}
	return text
}
