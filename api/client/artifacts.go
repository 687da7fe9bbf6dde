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

// Tests is what a build's JUnit reports say.
func (c *Client) Tests(ctx context.Context, id fsm.BuildID) (api.BuildTests, error) {
	return get[api.BuildTests](ctx, c, "/builds/"+formatID(id)+"/tests", nil)
}

// Artifacts lists the files that a job left; attempt 0 is the newest that left
// something.
func (c *Client) Artifacts(ctx context.Context, job fsm.JobID, attempt int) (api.ArtifactList, error) {
	return get[api.ArtifactList](ctx, c, "/jobs/"+job.String()+"/artifacts", attemptQuery(attempt))
}

// Download is bytes that come. One that ends early is an error, since its length is known.
type Download struct {
	io.ReadCloser
	Size int64 // in all; 0 where the node has not said
}

// Archive opens all that a job left, as tar under zstd. The caller closes it.
func (c *Client) Archive(ctx context.Context, job fsm.JobID, attempt int) (Download, error) {
	return c.download(ctx, "/jobs/"+job.String()+"/artifacts/archive", attemptQuery(attempt))
}

// Artifact opens one file that a job left, by its path in the list. The caller
// closes it.
func (c *Client) Artifact(ctx context.Context, job fsm.JobID, attempt int, path string) (Download, error) {
	q := attemptQuery(attempt)
	q.Set("path", path)
	return c.download(ctx, "/jobs/"+job.String()+"/artifacts/file", q)
}

func attemptQuery(n int) url.Values {
	q := url.Values{}
	if n > 0 {
		q.Set("attempt", strconv.Itoa(n))
	}
	return q
}

// open sends a request whose answer is bytes.
func (c *Client) download(ctx context.Context, path string, query url.Values) (Download, error) {
	resp, err := c.send(ctx, &request{method: http.MethodGet, path: prefix + path, query: query}, 0) //nolint:bodyclose // Download has it
	if err != nil {
		return Download{}, fmt.Errorf("download: %w", err)
	}
	return Download{resp.Body, max(0, resp.ContentLength)}, nil
}
