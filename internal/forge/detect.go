package forge

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Server identifies the software of a forge, and where its API is.
type Server struct {
	Kind    fsm.TargetKind
	Product string // "GitHub", "GitLab", "Gitea" or "Forgejo"
	APIURL  string
}

// ErrUnknownServer is returned by Detect if a server responds, but not like a forge.
var ErrUnknownServer = errors.New("no API of GitHub, GitLab, Gitea or Forgejo found")

var products = map[fsm.TargetKind]string{fsm.KindGitHub: "GitHub", fsm.KindGitLab: "GitLab", fsm.KindGitea: "Gitea"}

// ServerOf returns the Server of a known kind whose start page is at web.
func ServerOf(kind fsm.TargetKind, web *url.URL) Server {
	s := Server{Kind: kind, Product: products[kind], APIURL: strings.TrimRight(web.String(), "/") + apiPaths[kind]}
	if host := strings.ToLower(web.Host); kind == fsm.KindGitHub && isGitHubCloud(host) {
		s.APIURL = "https://api." + host
	}
	return s
}

func isGitHubCloud(host string) bool {
	return host == "github.com" || strings.HasSuffix(host, ".ghe.com")
}

// signature is a request that only one kind of forge responds to in a certain way, even without credentials.
type signature struct {
	kind          fsm.TargetKind
	product, path string
	matches       func(code int, header http.Header, body versionBody) bool
}

type versionBody struct{ Version, Message string }

// signatures lists Forgejo before Gitea, because it also has Gitea's API.
var signatures = []signature{
	{fsm.KindGitHub, "GitHub", "/api/v3/meta", func(_ int, header http.Header, _ versionBody) bool {
		return header.Get("X-GitHub-Enterprise-Version") != "" || header.Get("X-GitHub-Request-Id") != ""
	}},
	{fsm.KindGitLab, "GitLab", "/api/v4/version", func(code int, _ http.Header, body versionBody) bool {
		return code == http.StatusUnauthorized && body.Message == "401 Unauthorized"
	}},
	{fsm.KindGitea, "Forgejo", "/api/forgejo/v1/version", isGiteaVersion},
	{fsm.KindGitea, "Gitea", "/api/v1/version", isGiteaVersion},
}

// isGiteaVersion also accepts the response of an instance that requires sign-in for all pages.
func isGiteaVersion(code int, _ http.Header, body versionBody) bool {
	return code == http.StatusOK && body.Version != "" ||
		code == http.StatusForbidden && strings.Contains(body.Message, "Only signed in user")
}

// PublicServer returns the Server of a well-known host.
func PublicServer(web *url.URL) (s Server, ok bool) {
	switch host := strings.ToLower(web.Host); {
	case isGitHubCloud(host):
		s = ServerOf(fsm.KindGitHub, web)
	case host == "gitlab.com":
		s = ServerOf(fsm.KindGitLab, web)
	case host == "codeberg.org":
		s = ServerOf(fsm.KindGitea, web)
		s.Product = "Forgejo"
	}
	return s, s.Kind != ""
}

const detectTimeout = 10 * time.Second

// Detect finds out which forge has its start page at web. It sends no credentials, and no request at all for the
// public forges. transport may be nil.
func Detect(ctx context.Context, web *url.URL, transport http.RoundTripper) (Server, error) {
	if s, ok := PublicServer(web); ok {
		return s, nil
	}
	ctx, cancel := context.WithTimeout(ctx, detectTimeout)
	defer cancel()
	client := &http.Client{
		Transport:     orDefault(transport),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	unknown := ErrUnknownServer
	for _, sig := range signatures {
		matched, redirect, err := sig.probe(ctx, client, web)
		switch {
		case err != nil:
			return Server{}, err
		case matched:
			s := ServerOf(sig.kind, web)
			s.Product = sig.product
			return s, nil
		case redirect != "":
			unknown = fmt.Errorf("%w: the server redirects to %.200q", ErrUnknownServer, redirect)
		}
	}
	return Server{}, unknown
}

func (sig signature) probe(ctx context.Context, client *http.Client, web *url.URL) (ok bool, redirect string, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, web.JoinPath(sig.path).String(), nil)
	if err != nil {
		return false, "", err
	}
	req.Header.Set("User-Agent", userAgent)
	resp, err := client.Do(req)
	if err != nil {
		return false, "", err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode/100 == 3 {
		return false, resp.Header.Get("Location"), nil
	}
	var body versionBody
	_ = json.NewDecoder(io.LimitReader(resp.Body, maxErrorBytes)).Decode(&body) // other servers send other formats
	return sig.matches(resp.StatusCode, resp.Header, body), "", nil
}
