package client

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Tests returns the results from a build's JUnit reports.
func (c *Client) Tests(ctx context.Context, id fsm.BuildID) (api.BuildTests, error) {
	return get[api.BuildTests](ctx, c, "/builds/"+formatID(id)+"/tests", nil)
}

// Artifacts lists a job's artifacts. Attempt 0 selects the latest attempt that has artifacts.
func (c *Client) Artifacts(ctx context.Context, job fsm.JobID, attempt int) (api.ArtifactList, error) {
	return c.NamedArtifact(ctx, job, attempt, "")
}

// NamedArtifact is like Artifacts, but lists only the files of the artifact with a name. An empty name selects all.
func (c *Client) NamedArtifact(ctx context.Context, job fsm.JobID, attempt int, name string) (api.ArtifactList, error) {
	return get[api.ArtifactList](ctx, c, "/jobs/"+job.String()+"/artifacts", nameQuery(attempt, name))
}

// Download is a response body. Reading returns an error if the body is truncated.
type Download struct {
	io.ReadCloser
	Size int64 // total bytes; 0 if the node sent no length
}

// Archive downloads all artifacts of a job as a zstd-compressed tar archive. The caller must close it.
func (c *Client) Archive(ctx context.Context, job fsm.JobID, attempt int) (Download, error) {
	return c.NamedArchive(ctx, job, attempt, "")
}

// NamedArchive is like Archive, but downloads only the artifact with a name. An empty name selects all.
func (c *Client) NamedArchive(ctx context.Context, job fsm.JobID, attempt int, name string) (Download, error) {
	return c.download(ctx, "/jobs/"+job.String()+"/artifacts/archive", nameQuery(attempt, name))
}

// Artifact downloads one artifact of a job, by the path that Artifacts lists. The caller must close it.
func (c *Client) Artifact(ctx context.Context, job fsm.JobID, attempt int, path string) (Download, error) {
	q := attemptQuery(attempt)
	q.Set("path", path)
	return c.download(ctx, "/jobs/"+job.String()+"/artifacts/file", q)
}

func nameQuery(attempt int, name string) url.Values {
	q := attemptQuery(attempt)
	if name != "" {
		q.Set("name", name)
	}
	return q
}

func attemptQuery(n int) url.Values {
	q := url.Values{}
	if n > 0 {
		q.Set("attempt", strconv.Itoa(n))
	}
	return q
}

// download sends a GET request and returns the response body.
func (c *Client) download(ctx context.Context, path string, query url.Values) (Download, error) {
	r := &request{method: http.MethodGet, path: prefix + path, query: query}
	resp, err := c.send(ctx, r, 0) //nolint:bodyclose // the caller closes the Download
	if err != nil {
		return Download{}, fmt.Errorf("download: %w", err)
	}
	return Download{resp.Body, max(0, resp.ContentLength)}, nil
}
