package pullcache

// This file passes requests on with the job's own credentials, and reports errors.

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strconv"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/codepr/narwhal/internal/job/registry"
)

// forward passes a request and its response on.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request) {
	target, err := p.target(r)
	if err != nil {
		p.fail(w, r, err)
		return
	}

	proxy := &httputil.ReverseProxy{
		Transport: p.others, ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(out *httputil.ProxyRequest) { out.Out.URL = target },
		ModifyResponse: func(resp *http.Response) error {
			// The engine sends its credentials for an upload only with the scheme that it began with.
			rest, ok := strings.CutPrefix(resp.Header.Get("Location"), "http://"+target.Host+"/")
			if ok && target.Scheme != r.URL.Scheme {
				resp.Header.Set("Location", "https://"+target.Host+"/"+rest)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) { p.fail(w, r, err) },
	}
	proxy.ServeHTTP(w, r)
}

// target returns the request's URL, with the scheme http if it is for an insecure registry that has no TLS.
func (p *Proxy) target(r *http.Request) (*url.URL, error) {
	target := *r.URL
	if target.Scheme != "https" || !strings.HasPrefix(target.Path, "/v2/") || !p.mayLackTLS(target.Host) {
		return &target, nil
	}

	plain, known := p.plain.Load(target.Host)
	if !known {
		client := p.clientFor(target.Host)
		name, err := client.Registry(target.Host)
		if err != nil {
			return nil, err
		}
		answer, err := transport.Ping(r.Context(), name, client)
		if err != nil {
			return nil, err
		}
		plain = answer.Insecure
		p.plain.Store(target.Host, plain)
	}

	if plain == true {
		target.Scheme = "http"
	}
	return &target, nil
}

// fetchAsJob sends a GET request with the job's own Authorization header, and follows redirects.
func (p *Proxy) fetchAsJob(r *http.Request, header http.Header) (*http.Response, error) {
	target, err := p.target(r)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(r.Context(), http.MethodGet, target.String(), nil)
	if err != nil {
		return nil, err
	}
	req.Header = header.Clone()
	req.Header["Authorization"] = r.Header["Authorization"]

	client := &http.Client{Transport: p.remote, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		const maxRedirects = 10
		if len(via) >= maxRedirects {
			return errors.New("too many redirects")
		}
		if next.URL.Host != target.Host { // net/http keeps it for another port and for a subdomain
			next.Header.Del("Authorization")
		}
		return nil
	}}
	return client.Do(req)
}

// fail reports that the request's server could not be reached, or has refused the proxy.
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request, err error) {
	writeFailure(w, r, registry.StatusOf(err), p.explain(r.URL.Host, true, err))
}

func (p *Proxy) explain(host string, hasLogin bool, err error) string {
	if failed, ok := errors.AsType[*url.Error](err); ok && registry.StatusOf(err) == http.StatusBadGateway {
		// The query of a redirect can have a token.
		if address, _, found := strings.Cut(failed.URL, "?"); found {
			err = fmt.Errorf("%s: %w", address, failed.Err)
		}
	}
	return p.cfg.Explain(registry.NameOf(host), hasLogin, err).Error()
}

// writeFailure sends an error of the distribution protocol. The message is also the reason phrase, because BuildKit and
// containerd show only the status line. net/http has no other way to set that.
func writeFailure(w http.ResponseWriter, r *http.Request, status int, message string) {
	const code = "UNKNOWN"
	conn, _, err := http.NewResponseController(w).Hijack()
	if err != nil {
		registry.WriteError(w, status, code, message)
		return
	}
	defer func() { _ = conn.Close() }()

	body := registry.ErrorBody(code, message)
	resp := &http.Response{
		StatusCode: status, Status: strconv.Itoa(status) + " " + strings.Join(strings.Fields(message), " "),
		ProtoMajor: 1, ProtoMinor: 1, Request: r, Close: true, Header: http.Header{"Content-Type": {"application/json"}},
		ContentLength: int64(len(body)), Body: io.NopCloser(bytes.NewReader(body)),
	}
	_ = resp.Write(conn)
}
