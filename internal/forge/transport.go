package forge

import (
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

const (
	userAgent      = "narwhal"
	requestTimeout = 30 * time.Second
	// maxBodyBytes limits a successful response. A page of 100 repositories on GitHub has about 600 KB.
	maxBodyBytes = 32 << 20
)

// apiPaths gives the API path of each kind of self-hosted forge.
var apiPaths = map[fsm.TargetKind]string{fsm.KindGitHub: "/api/v3", fsm.KindGitLab: "/api/v4", fsm.KindGitea: "/api/v1"}

// transport sends the requests of all three libraries.
//
// The libraries address the standard API path on the API's host, because two of them accept no other path. The
// transport replaces it with the configured one.
//
// It returns every response other than 2xx as an *Error. So no library follows a redirect, and no library drops the
// headers and the body that the retry rules need. See redirect.go for the redirects that it follows itself.
type transport struct {
	api      *url.URL
	standard string // the standard API path
	next     http.RoundTripper
}

func newTransport(cfg Config) (*transport, error) {
	api, err := url.Parse(strings.TrimRight(cfg.APIURL, "/"))
	if err != nil || api.Host == "" {
		return nil, fmt.Errorf("invalid API URL %.200q", cfg.APIURL)
	}
	return &transport{api: api, standard: apiPaths[cfg.Kind], next: orDefault(cfg.Transport)}, nil
}

// orDefault returns next, or a transport that keeps no idle connections if next is nil.
func orDefault(next http.RoundTripper) http.RoundTripper {
	if next != nil {
		return next
	}
	t := tlstrust.NewTransport("")
	t.DisableKeepAlives = true
	return t
}

// origin returns the scheme and host of the API.
func (t *transport) origin() string { return t.api.Scheme + "://" + t.api.Host }

// baseURL returns the API URL to give to a library.
func (t *transport) baseURL() string { return t.origin() + t.standard }

func (t *transport) client() *http.Client { return &http.Client{Transport: t, Timeout: requestTimeout} }

// RoundTrip implements http.RoundTripper.
func (t *transport) RoundTrip(req *http.Request) (*http.Response, error) {
	req = req.Clone(req.Context())
	req.URL.Scheme, req.URL.Host, req.Host = t.api.Scheme, t.api.Host, ""
	req.URL.RawPath = t.api.EscapedPath() + strings.TrimPrefix(req.URL.EscapedPath(), t.standard)
	req.URL.Path = t.api.Path + strings.TrimPrefix(req.URL.Path, t.standard)
	req.URL.RawQuery = strings.Trim(t.api.RawQuery+"&"+req.URL.RawQuery, "&")
	req.Header.Set("User-Agent", userAgent)
	resp, err := t.send(req)
	if err != nil {
		return nil, err
	}
	checkQuota(req.Context(), resp.Header)
	if resp.StatusCode/100 != 2 {
		defer func() { _ = resp.Body.Close() }()
		return nil, ReadError(resp, credentialOf(req.Header))
	}
	resp.Body = limitedBody{io.LimitReader(resp.Body, maxBodyBytes), resp.Body}
	return resp, nil
}

type limitedBody struct {
	io.Reader
	io.Closer
}

// credentialOf returns the token in a request's headers.
func credentialOf(header http.Header) string {
	if _, token, ok := strings.Cut(header.Get("Authorization"), " "); ok {
		return token
	}
	return header.Get("Private-Token")
}
