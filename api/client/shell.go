package client

import (
	"context"
	"errors"
	"io"
	"net/http"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// OpenShell opens a connection for a shell session in a job. Package supervise implements the session's protocol.
func (c *Client) OpenShell(ctx context.Context, job fsm.JobID) (io.ReadWriteCloser, error) {
	r := &request{method: http.MethodPost, path: prefix + "/jobs/" + job.String() + "/shell", header: http.Header{
		"Connection": {"Upgrade"}, "Upgrade": {api.ShellProtocol},
	}}
	resp, err := c.send(ctx, r, 0) //nolint:bodyclose // the body is the returned connection
	if err != nil {
		return nil, err
	}
	conn, ok := resp.Body.(io.ReadWriteCloser)
	if !ok || resp.StatusCode != http.StatusSwitchingProtocols {
		_ = resp.Body.Close()
		return nil, errors.New("the node, or a proxy in front of it, did not upgrade the connection for a shell")
	}
	return conn, nil
}
