package web

import "testing"

func TestLongEdgeRunsBetweenRows(t *testing.T) {
	box := func(column int) graphBox { return graphBox{X: column * (boxWidth + columnGap)} }
	var g graph
	g.addEdge(box(0), box(1))
	g.addEdge(box(0), box(2))
	for i, want := range []string{"M190 23C217 23 217 23 244 23", "M190 23C217 23 217 53 244 53H434C461 53 461 23 488 23"} {
		if g.Edges[i] != want {
			t.Errorf("edge %d is %s, want %s", i, g.Edges[i], want)
		}
	}
	if g.Height <= 53 {
		t.Errorf("the height %d cuts off the edge", g.Height)
	}
}
