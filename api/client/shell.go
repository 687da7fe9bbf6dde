package client

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// Enter opens a way in among the steps of a job that runs, for package supervise's Visit.
func (c *Client) OpenShell(ctx context.Context, job fsm.JobID) (io.ReadWriteCloser, error) {
	r := &request{method: http.MethodPost, path: prefix + "/jobs/" + job.String() + "/shell", header: http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {api.ShellProtocol},
	}}
	resp, err := c.send(ctx, r, 0) //nolint:bodyclose // it is what is returned
	if err != nil {
		return nil, err
	}
	conn, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || resp.StatusCode != http.StatusSwitchingProtocols {
		_ = resp.Body.Close()
		return nil, errors.New("the node, or a proxy in front of it, lets no shell through")
	}
	return conn, nil
}
