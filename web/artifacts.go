package web

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
)

// artifactFiles is the content of a job's artifacts tab.
type artifactFiles struct {
	api.ArtifactList
	Error string // why the files cannot be listed
}

// artifacts serves /jobs/{id}/artifacts, which is the build view with that tab selected.
func (p *Pages) artifacts(w http.ResponseWriter, r *http.Request) { p.jobTab(w, r, artifactsTab) }

// listArtifacts lists a job's files, or those of the artifact that r names. It fails only if there is no such artifact.
func (p *Pages) listArtifacts(r *http.Request, job *jobCard) (*artifactFiles, error) {
	files := &artifactFiles{}
	query := url.Values{"name": {r.URL.Query().Get("name")}, "attempt": {strconv.Itoa(job.ArtifactsAttempt)}}
	path := prefix + "/jobs/" + job.ID.String() + "/artifacts?" + query.Encode()
	_, err := p.api.Do(r, api.Call{Method: http.MethodGet, Path: path}, &files.ArtifactList)
	if problem, ok := errors.AsType[*api.Problem](err); ok && problem.Status != http.StatusNotFound {
		files.Error, err = problem.Detail, nil
	}
	return files, err
}

// FileURL returns the URL that downloads one file.
func (f *artifactFiles) FileURL(path string) string {
	query := url.Values{"path": {path}, "attempt": {strconv.Itoa(f.Attempt)}}
	return prefix + "/jobs/" + f.Job.String() + "/artifacts/file?" + query.Encode()
}
