package web

import (
	"net/http"
	"strconv"

	"github.com/codepr/narwhal/api"
)

// maxWorkers limits the workers on the cluster page, which reloads every few seconds.
const maxWorkers = 50

// workersSection is the part of the cluster page that shows the workers.
type workersSection struct {
	*api.WorkerTotals
	Bars []resourceBar
	Rows []nodeCard
	More int // number of workers omitted
}

func (p *Pages) workersSection(r *http.Request, totals *api.WorkerTotals) (*workersSection, error) {
	var page struct {
		Workers []api.Node `json:"workers"`
	}
	call := api.Call{Method: http.MethodGet, Path: prefix + "/workers?limit=" + strconv.Itoa(maxWorkers)}
	if _, err := p.api.Do(r, call, &page); err != nil {
		return nil, err
	}
	v := &workersSection{
		WorkerTotals: totals, Bars: resourceBars(totals.Reserved, totals.Capacity, nil)[:2],
		More: max(0, totals.Total-maxWorkers),
	}
	for _, n := range page.Workers {
		v.Rows = append(v.Rows, newNodeCard(api.StateOf(r.Context()), n))
	}
	return v, nil
}
