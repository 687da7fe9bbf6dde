package client

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/api"
)

// countingTransport returns the same response or error for every request.
type countingTransport struct {
	status           int
	body, retryAfter string
	err              error
	requests         int
}

func (c *countingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	c.requests++
	if c.err != nil {
		return nil, c.err
	}
	return &http.Response{
		Request: r, StatusCode: c.status, Header: http.Header{"Retry-After": {c.retryAfter}},
		Body: io.NopCloser(strings.NewReader(c.body)),
	}, nil
}

func TestOnlyTemporaryErrorsAreRetried(t *testing.T) {
	const problem = `{"detail": "unavailable"}`
	for name, c := range map[string]struct {
		transport countingTransport
		retried   bool
	}{
		"not a narwhal node": {countingTransport{status: 404, body: "<html>"}, false},
		"bad certificate":    {countingTransport{err: &tls.CertificateVerificationError{Err: io.EOF}}, false},
		"oversized event":    {countingTransport{status: 200, body: strings.Repeat("x", maxEvent+1)}, false},
		"long Retry-After":   {countingTransport{status: 503, body: problem, retryAfter: "60"}, false},
		"election":           {countingTransport{status: 503, body: problem, retryAfter: "1"}, true},
		"proxy error":        {countingTransport{status: 502, body: "<html>"}, true},
		"broken connection":  {countingTransport{err: io.ErrUnexpectedEOF}, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, err := New(Config{Addrs: []string{"https://ci.invalid/ci"}, Transport: &c.transport}) // a prefix prevents discovery
			if err != nil {
				t.Fatal(err)
			}
			err = client.FollowBuild(t.Context(), 1, func(api.Build) error { return nil })
			if err == nil || (c.transport.requests > 1) != c.retried {
				t.Errorf("%s: %d requests, error %v", name, c.transport.requests, err)
			}
			c.transport.requests = 0
			if _, err := client.TryInputs(t.Context(), 1); err == nil || c.transport.requests != 1 {
				t.Errorf("%s: TryInputs sent %d requests, error %v", name, c.transport.requests, err)
			}
		})
	}
}
