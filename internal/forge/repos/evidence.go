package repos

// This file asks a forge whether a repository's old path leads to a new one. Gitea redirects git requests for the old
// path. GitHub and GitLab serve them without a redirect, so only their APIs show the new path.
//
// The forge's ID of the repository is not used, because it comes from a webhook.

import (
	"cmp"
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
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	// confirmTimeout limits the requests to the forge. It leaves time to enqueue the webhook.
	confirmTimeout = 4 * time.Second
	maxRedirects   = 5
	maxAPIResponse = 1 << 20 // bytes
	discoveryPath  = "/info/refs"
)

// forgeQuery asks one forge about one rename.
type forgeQuery struct {
	transport      http.RoundTripper
	base           string // the forge's URL with its path prefix, such as https://example.com/gitlab
	from, to       string // the repository's paths below base
	kind           string // such as "github"
	user, password string // the repository's clone credentials, if any
	api, token     string // from `narwhal forge connect` or `forge set`, if any
}

// confirm returns an error unless the forge reports that r is now at the claimed path.
func (m Mover) confirm(ctx context.Context, s *fsm.State, r *fsm.Repo, claim origin.Claim) error {
	base, from, ok := origin.ForgeLocation(r, claim)
	if !ok {
		return errors.New("the forge's HTTPS address is unknown")
	}
	bundle, _ := settings.For(s, r.Name).Text(settings.CABundle)
	transport := tlstrust.NewTransport(bundle)
	defer transport.CloseIdleConnections()
	q := forgeQuery{transport: transport, base: base, from: from, to: claim.Name, kind: r.Forge}
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	if err := m.addCredentials(ctx, &q, s, r); err != nil {
		return err
	}
	if q.redirects(ctx) {
		return nil
	}
	return q.askAPI(ctx)
}

func (m Mover) addCredentials(ctx context.Context, q *forgeQuery, s *fsm.State, r *fsm.Repo) error {
	if access := s.CloneAccess(r.Name, q.base); access != nil && len(access.Credentials) > 0 {
		plain, err := m.Opener.Open(r.Name, fsm.SealedSetting(settings.CloneCredentials), access.Credentials)
		if err != nil {
			return fmt.Errorf("decrypt the clone credentials: %w", err)
		}
		q.user, q.password, _ = strings.Cut(plain, ":")
	}
	if forge, ok := s.ForgeOf(fsm.Commit{Repo: r.Name, CloneURL: q.base + "/" + q.from}); ok {
		token, err := m.forgeToken(ctx, s.ForgeCredentials(forge), q.to)
		if err != nil {
			return fmt.Errorf("get the token of forge %s: %w", forge.Short(), err)
		}
		q.kind, q.api, q.token = string(forge.Kind), strings.TrimSuffix(forge.URL, "/"), token
	}
	return nil
}

// forgeToken returns a token for the forge's API. The stored secret of a GitHub App is its private key, which must
// never be sent.
func (m Mover) forgeToken(ctx context.Context, forge *fsm.ForgeCredentials, path string) (string, error) {
	if forge.AppID == 0 {
		return m.Opener.Open("", forge.SealedFor(), forge.Sealed)
	}
	if m.AppLogin == nil {
		return "", nil
	}
	login, err := m.AppLogin(ctx, forge, path)
	_, token, _ := strings.Cut(login, ":")
	return token, err
}

// get sends a request, and follows redirects on the same server. visit is called with the target of each one.
func (q forgeQuery) get(ctx context.Context, address string, authorize func(*http.Request), visit func(*url.URL),
) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, address, nil)
	if err != nil {
		return nil, err
	}
	authorize(req)
	client := http.Client{Transport: q.transport, CheckRedirect: func(next *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects || next.URL.Scheme != req.URL.Scheme || !strings.EqualFold(next.URL.Host, req.URL.Host) {
			return http.ErrUseLastResponse
		}
		visit(next.URL)
		return nil
	}}
	return client.Do(req)
}

// redirects reports whether git's first request for the old path is redirected to the same request for the new one. A
// redirect to any other page, such as a sign-in form, does not count.
func (q forgeQuery) redirects(ctx context.Context) (found bool) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout/2)
	defer cancel()
	authorize := func(req *http.Request) {
		if q.password != "" {
			req.SetBasicAuth(q.user, q.password)
		}
	}
	address := q.base + "/" + q.from + ".git" + discoveryPath + "?service=git-upload-pack"
	resp, err := q.get(ctx, address, authorize, func(u *url.URL) {
		path, isGit := strings.CutSuffix(u.Path, discoveryPath)
		found = found || isGit && origin.Same(u.Scheme+"://"+u.Host+path, q.base+"/"+q.to, q.to)
	})
	if err == nil {
		_ = resp.Body.Close()
	}
	return found
}

// apiURL returns the API's URL for the old path.
func (q forgeQuery) apiURL() string {
	switch {
	case q.kind == string(fsm.KindGitLab):
		return cmp.Or(q.api, q.base+"/api/v4") + "/projects/" + url.PathEscape(q.from)
	case q.kind == string(fsm.KindGitea):
		return cmp.Or(q.api, q.base+"/api/v1") + "/repos/" + q.from
	case strings.EqualFold(q.base, "https://github.com"):
		return cmp.Or(q.api, "https://api.github.com") + "/repos/" + q.from
	}
	return cmp.Or(q.api, q.base+"/api/v3") + "/repos/" + q.from
}

// askAPI returns an error unless the API resolves the old path to the new one.
func (q forgeQuery) askAPI(ctx context.Context) error {
	if !strings.Contains(q.from, "/") { // GitLab would read a number as an ID
		return errors.New("the old URL does not redirect to the new one")
	}

	repo, err := q.describe(ctx)
	if err != nil {
		return fmt.Errorf("no redirect, and %w", err)
	}
	if !strings.EqualFold(cmp.Or(repo.Path, repo.FullName), q.to) {
		return errors.New("the old path does not lead to the new one at the forge")
	}
	return nil
}

// describedRepo is a repository in a response of any forge's API.
type describedRepo struct {
	ID       int64  `json:"id"`
	FullName string `json:"full_name"`           // GitHub and Gitea
	Path     string `json:"path_with_namespace"` // GitLab
}

// describe returns the repository to which the API resolves the old path.
func (q forgeQuery) describe(ctx context.Context) (repo describedRepo, _ error) {
	resp, err := q.get(ctx, q.apiURL(), func(req *http.Request) {
		if token := cmp.Or(q.token, q.password); token != "" {
			req.Header.Set("Authorization", "Bearer "+token)
		}
	}, func(*url.URL) {})
	if err != nil {
		return repo, errors.New("the forge's API is unreachable")
	}
	defer func() { _ = resp.Body.Close() }()

	if resp.StatusCode != http.StatusOK {
		return repo, fmt.Errorf("the forge's API returned %d for the old path", resp.StatusCode)
	}
	if err := json.NewDecoder(io.LimitReader(resp.Body, maxAPIResponse)).Decode(&repo); err != nil {
		return repo, errors.New("the forge's API did not describe the old path")
	}
	return repo, nil
}
