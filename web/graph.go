package web

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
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

// graphBox is a job or a folded matrix.
type graphBox struct {
	Jobs  jobGroup
	X, Y  int
	Label string // the name, truncated to fit
}

// BoxWidth returns the width of a box, in pixels.
func (*graph) BoxWidth() int { return boxWidth }

// BoxHeight returns the height of a box, in pixels.
func (*graph) BoxHeight() int { return boxHeight }

// drawGraph lays out the jobs, omitting the first plan job and the later ones that have passed.
func drawGraph(jobs []*jobCard) *graph {
	groups := foldMatrices(slices.DeleteFunc(slices.Clone(jobs), func(c *jobCard) bool {
		return c.Kind == fsm.KindPlan && (c.ID.Seq == 0 || c.Status == fsm.Passed)
	}))
	needs := groupNeeds(groups)
	g, boxes, row := &graph{}, make([]graphBox, len(groups)), make([]int, len(groups))
	for c, column := range graphColumns(needs) {
		// Place jobs next to their dependencies to reduce edge crossings.
		slices.SortStableFunc(column, func(a, b int) int {
			return cmp.Compare(meanRow(needs[a], row), meanRow(needs[b], row))
		})
		for r, i := range column {
			b := graphBox{groups[i], margin + c*(boxWidth+columnGap), margin + r*(boxHeight+rowGap),
				display.TruncateChars(groups[i].Name(), 20)}
			boxes[i], row[i], g.Boxes = b, r, append(g.Boxes, b)
			g.Width, g.Height = max(g.Width, b.X+boxWidth+margin), max(g.Height, b.Y+boxHeight+margin)
		}
	}
	for i, to := range boxes {
		for _, need := range needs[i] {
			g.addEdge(boxes[need], to)
		}
	}
	return g
}

// addEdge connects two boxes. An edge that skips a column runs between the rows, because behind a box it would seem to
// end there.
func (g *graph) addEdge(from, to graphBox) {
	x, y := from.X+boxWidth, from.Y+boxHeight/2
	path := fmt.Sprintf("M%d %d", x, y)
	curveTo := func(toY int) {
		path += fmt.Sprintf("C%d %d %[1]d %[3]d %[4]d %[3]d", x+columnGap/2, y, toY, x+columnGap)
		y = toY
	}
	if to.X-x > columnGap {
		curveTo(from.Y + boxHeight + rowGap/2)
		x = to.X - columnGap
		path += fmt.Sprintf("H%d", x)
		g.Height = max(g.Height, y+margin)
	}
	curveTo(to.Y + boxHeight/2)
	g.Edges = append(g.Edges, path)
}

// groupNeeds returns, for each group, the indexes of the other groups that it depends on.
func groupNeeds(groups []jobGroup) [][]int {
	index := make(map[string]int) // by job name
	for i, group := range groups {
		for _, c := range group {
			index[c.Name] = i
		}
	}
	needs := make([][]int, len(groups))
	for i, group := range groups {
		for _, c := range group {
			for _, name := range c.Needs {
				if k, ok := index[name]; ok && k != i && !slices.Contains(needs[i], k) {
					needs[i] = append(needs[i], k)
				}
			}
		}
	}
	return needs
}

// graphColumns returns the indexes of the groups in each column. narwhal.yml does not allow dependency cycles; groups
// in one would end up in the last columns.
func graphColumns(needs [][]int) (columns [][]int) {
	column := make([]int, len(needs))
	for moved := true; moved; {
		moved = false
		for i := range needs {
			for _, k := range needs[i] {
				if column[k] >= column[i] && column[k] < len(needs) { // no chain is longer than the list
					column[i], moved = column[k]+1, true
				}
			}
		}
	}
	for i, c := range column {
		for len(columns) <= c {
			columns = append(columns, nil)
		}
		columns[c] = append(columns[c], i)
	}
	return columns
}

// meanRow returns the mean row of some groups, or 0 if there are none.
func meanRow(groups, row []int) float64 {
	sum := 0
	for _, i := range groups {
		sum += row[i]
	}
	return float64(sum) / float64(max(len(groups), 1))
}
