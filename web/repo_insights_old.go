package web

import "net/http"

func (p *Pages) repoInsights(w http.ResponseWriter, r *http.Request, head repoHead) {
	p.page(w, r, "repo_insights", head.title(), struct {
		Head  repoHead
		Chart *trend
	}{head, drawTrend(head.Trend)})
}
