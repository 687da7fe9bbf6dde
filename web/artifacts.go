package web

import (
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
)

// artifacts serves the page that lists a job's artifacts.
func (p *Pages) artifacts(w http.ResponseWriter, r *http.Request) {
	var list api.ArtifactList
	path := prefix + r.URL.Path + "?" + url.Values{"name": {r.URL.Query().Get("name")}}.Encode()
	if _, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: path}, &list); err != nil {
		p.fail(w, r, err)
		return
	}
	type file struct {
		api.Artifact
		URL string
	}
	v := struct {
		api.ArtifactList
		Rows []file
	}{ArtifactList: list}
	for _, f := range list.Files {
		q := url.Values{"path": {f.Path}, "attempt": {strconv.Itoa(list.Attempt)}}
		v.Rows = append(v.Rows, file{f, prefix + r.URL.Path + "/file?" + q.Encode()})
	}
	p.page(w, r, "artifacts", "Artifacts of "+list.Name, v)
}
