package apiproxy

// This file passes the requests for runs to the node.

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// maxBody keeps a request within channel.MaxRequestSize, in base64.
const maxBody = 40 << 10

// collections lists the paths below /actions/ that can concern narwhal's runs. Others, such as secrets, are the forge's.
var collections = []string{"runs", "jobs", "artifacts", "workflows"}

func (p *Proxy) apiRoot() string { return p.API.Scheme + "://" + p.API.Host }

func (p *Proxy) actionsPath() string {
	return strings.TrimSuffix(p.API.EscapedPath(), "/") + "/repos/" + p.Repository + "/actions/"
}

// pathForNode returns the APIRequest.Path of a request, or "" if only the forge can serve it.
func (p *Proxy) pathForNode(r *http.Request) string {
	path, prefix := r.URL.EscapedPath(), p.actionsPath()
	if len(path) < len(prefix) || !strings.EqualFold(path[:len(prefix)], prefix) {
		return ""
	}

	path = path[len(prefix):]
	if collection, _, _ := strings.Cut(path, "/"); !slices.Contains(collections, collection) {
		return ""
	}
	return path
}

// serveAPI serves a request for the API's host. root is the URL under which the client knows that host.
func (p *Proxy) serveAPI(w http.ResponseWriter, r *http.Request, root string) {
	readsAsGitHub := r.Method == http.MethodGet && p.expectsGitHub(r)
	if readsAsGitHub && pullFilesPath.MatchString(r.URL.Path) {
		p.servePullFiles(w, r, root)
		return
	}
	if readsAsGitHub && issuesPath.MatchString(r.URL.Path) {
		p.serveIssues(w, r, root)
		return
	}

	var response channel.APIResponse
	if path := p.pathForNode(r); path != "" {
		var err error
		if response, err = p.askNode(w, r, path); err != nil {
			response = channel.APIError(http.StatusServiceUnavailable, "%v", err)
		}
	}

	if response.Status == 0 {
		if response.Path != "" {
			r.URL.RawPath = p.actionsPath() + response.Path
			r.URL.Path, _ = url.PathUnescape(r.URL.RawPath) // the leader has escaped it
		}
		p.replaceMerge(r)
		p.forward(w, r, p.API, root)
		return
	}

	links := strings.NewReplacer(p.apiRoot()+p.actionsPath(), root+p.actionsPath())
	response.Body = []byte(links.Replace(string(response.Body)))
	response.Link = links.Replace(response.Link)
	writeResponse(w, response)
}

// askNode returns the node's response, and sets the location of a download. It leaves the request's body readable.
func (p *Proxy) askNode(w http.ResponseWriter, r *http.Request, path string) (channel.APIResponse, error) {
	request := channel.APIRequest{
		Method: r.Method, Path: path, Query: withoutTokens(r.URL.Query()), URL: p.apiRoot() + p.actionsPath(),
		RunID: p.RunID, Build: p.listedBuild(path),
	}

	if strings.HasSuffix(path, "/dispatches") {
		body, err := io.ReadAll(io.LimitReader(r.Body, maxBody))
		if err != nil {
			return channel.APIResponse{}, err
		}

		r.Body = io.NopCloser(io.MultiReader(bytes.NewReader(body), r.Body))
		request.Body, request.HasSecret = p.withoutSecrets(body)
	}

	response, err := p.Call(r.Context(), request)
	if err != nil {
		return channel.APIResponse{}, err
	}

	p.record(response.API)
	if response.API.Download != nil {
		err = p.setLocation(r.Context(), w, response)
	}
	return response.API, err
}

// withoutSecrets returns the body of a dispatch, or nil if it is invalid or has a secret among its inputs.
func (p *Proxy) withoutSecrets(body []byte) (_ []byte, hasSecret bool) {
	var dispatch struct{ Inputs map[string]json.RawMessage }
	if json.Unmarshal(body, &dispatch) != nil {
		return nil, false
	}

	for _, value := range dispatch.Inputs {
		text := string(value)
		_ = json.Unmarshal(value, &text) // other values stay JSON
		if p.Mask.String(text) != text {
			return nil, true
		}
	}
	return body, false
}

// listedBuild returns the APIRequest.Build for a path.
func (p *Proxy) listedBuild(path string) uint64 {
	name, _, _ := strings.Cut(strings.TrimPrefix(path, "artifacts/"), "/")
	id, _ := strconv.ParseUint(name, 10, 64) // no artifact has the ID 0

	p.mu.Lock()
	defer p.mu.Unlock()
	return p.builds[id]
}

func (p *Proxy) record(response channel.APIResponse) {
	p.mu.Lock()
	defer p.mu.Unlock()

	maps.Copy(p.builds, response.Builds)
	if response.Notice != "" && response.Notice != p.notice {
		p.notice = response.Notice
		p.Printf("%s", response.Notice)
	}
}

func (p *Proxy) setLocation(ctx context.Context, w http.ResponseWriter, response channel.Response) error {
	location, err := p.DownloadURL(ctx, *response.API.Download, response.File)
	if err != nil {
		return err
	}
	u, err := url.Parse(location)
	if err != nil {
		return err
	}
	w.Header().Set("Location", location)

	p.mu.Lock()
	defer p.mu.Unlock()
	p.downloads = u.Host
	return nil
}

func writeResponse(w http.ResponseWriter, response channel.APIResponse) {
	if response.Link != "" {
		w.Header().Set("Link", response.Link)
	}
	if len(response.Body) > 0 {
		w.Header().Set("Content-Type", "application/json; charset=utf-8")
	}

	w.WriteHeader(response.Status)
	_, _ = w.Write(response.Body) // it fails only if the client has disconnected
}

// withoutTokens encodes a query without the parameters in which Gitea accepts a token.
func withoutTokens(query url.Values) string {
	query.Del("token")
	query.Del("access_token")
	return query.Encode()
}
