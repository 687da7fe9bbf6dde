package apiproxy

// This file sends requests on as the step itself would have sent them.

import (
	"cmp"
	"context"
	"io"
	"log"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"golang.org/x/net/http/httpproxy"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// forward sends a request to the host of target. In a redirect, root replaces the API's host, because a client would
// not send its token to another one.
func (p *Proxy) forward(w http.ResponseWriter, r *http.Request, target *url.URL, root string) {
	hasReleases := p.expectsGitHub(r) && releasesPath.MatchString(r.URL.Path)
	if hasReleases {
		r.Header.Del("Accept-Encoding")
	}

	proxy := httputil.ReverseProxy{
		Transport: p.transport(r.Context()), ErrorLog: log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = target.Scheme
			r.Out.URL.Host = target.Host
			r.Out.URL.RawQuery = r.In.URL.RawQuery
			r.Out.Host = ""
		},
		ModifyResponse: func(response *http.Response) error {
			path, isOwn := strings.CutPrefix(response.Header.Get("Location"), p.apiRoot()+"/")
			if isOwn && response.StatusCode >= http.StatusMultipleChoices {
				response.Header.Set("Location", root+"/"+path)
			}
			if hasReleases {
				return addUploadParameters(response)
			}
			return nil
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, err error) {
			writeResponse(w, channel.APIError(http.StatusBadGateway, "cannot reach %s: %v", target.Host, err))
		},
	}
	proxy.ServeHTTP(w, r)
}

// network holds the variables of a step, and the transport for them.
type network struct {
	env       variables
	once      sync.Once
	transport *http.Transport
}

func (p *Proxy) transport(ctx context.Context) *http.Transport {
	p.mu.Lock()
	n := p.network
	p.mu.Unlock()

	n.once.Do(func() {
		roots := tlstrust.SystemRoots() // a step may have added some since the supervisor has started
		if roots == nil {
			roots = p.FallbackRoots(ctx)
		}
		n.transport = newTransport(n.env, roots)
	})
	return n.transport
}

// newTransport returns a transport with the proxy and the certificates of a step.
func newTransport(env variables, systemRoots []byte) *http.Transport {
	var files []string
	for _, name := range tlstrust.RootVariables() {
		files = append(files, env[name])
	}
	for _, dir := range filepath.SplitList(env["SSL_CERT_DIR"]) {
		inDir, _ := filepath.Glob(filepath.Join(dir, "*")) // an invalid pattern has no files
		files = append(files, inDir...)
	}

	roots := [][]byte{systemRoots}
	for _, file := range slices.Compact(slices.Sorted(slices.Values(files))) {
		if data, err := os.ReadFile(file); err == nil {
			roots = append(roots, data)
		}
	}

	either := func(name string) string { return cmp.Or(env[name], env[strings.ToLower(name)]) }
	settings := httpproxy.Config{HTTPProxy: either("HTTP_PROXY"), HTTPSProxy: either("HTTPS_PROXY"), NoProxy: either("NO_PROXY")}
	proxyFor := settings.ProxyFunc()

	transport := tlstrust.NewTransport(string(tlstrust.Join(roots...)))
	transport.Proxy = func(r *http.Request) (*url.URL, error) { return proxyFor(r.URL) }
	transport.DisableCompression = true
	return transport
}
