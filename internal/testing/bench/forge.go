package main

import (
	"bytes"
	"cmp"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	webhookSecret = "the benchmark's webhook secret"
	forgeToken    = "bench-token"
)

// forge is a minimal GitHub. It serves repositories by smart HTTP, sends signed webhooks and receives commit statuses.
type forge struct {
	bench  *bench
	root   string // holds the repositories, as NAME.git
	server *httptest.Server

	gitRequests, gitBytes atomic.Int64 // totals of the smart HTTP responses
	apiReads              atomic.Int64 // requests for branches, trees and blobs

	gitOutage, apiOutage outage

	mu      sync.Mutex
	waiting map[string]chan commitStatus // by NAME@SHA
}

// commitStatus is the body of a status request.
type commitStatus struct{ State, Description string }

// push is an update of a branch. The default is main.
type push struct{ repo, branch, before, after string }

// withForge returns a benchmark function that starts a forge and a cluster that is connected to it, and then calls run.
func withForge(run func(context.Context, *bench, *forge) error) func(context.Context, *bench) error {
	return withForgeAndExecutor("process", run)
}

func withForgeAndExecutor(
	executor string, run func(context.Context, *bench, *forge) error,
) func(context.Context, *bench) error {
	return func(ctx context.Context, b *bench) (err error) {
		f, err := startForge(b)
		if err != nil {
			return err
		}
		defer f.server.Close()
		logf("building narwhal")
		if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
			return err
		}
		host := f.server.Listener.Addr().String()
		stop, err := b.start(ctx, "nodes", executor,
			[]string{"--allow-protocol", "http", "--github-host", host, "--webhook-secret", webhookSecret})
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, stop()) }()
		err = b.client.SetForge(ctx, host, api.NewForge{Kind: "github", URL: f.server.URL + "/api/v3", Token: forgeToken})
		if err != nil {
			return err
		}
		return run(ctx, b, f)
	}
}

func startForge(b *bench) (*forge, error) {
	execPath, err := exec.Command("git", "--exec-path").Output()
	if err != nil {
		return nil, fmt.Errorf("git --exec-path: %w", err)
	}
	f := &forge{bench: b, root: filepath.Join(b.dir, "forge"), waiting: map[string]chan commitStatus{}}
	backend := &cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(string(execPath)), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + f.root, "GIT_HTTP_EXPORT_ALL=1", "GIT_CONFIG_NOSYSTEM=1"},
		// It reports each repository that is added before it exists. The clients report other errors.
		Stderr: io.Discard,
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /api/v3/repos/{owner}/{name}/statuses/{sha}", f.receiveStatus)
	f.handleReads(mux)
	mux.HandleFunc("/bench/", func(w http.ResponseWriter, r *http.Request) {
		f.gitRequests.Add(1)
		backend.ServeHTTP(countingWriter{w, &f.gitBytes}, r)
	})

	root := http.NewServeMux()
	root.Handle("/bench/", f.gitOutage.wrap(mux))
	root.Handle("/", f.apiOutage.wrap(mux))
	f.server = httptest.NewServer(root)
	return f, nil
}

// countingWriter adds the size of a response body to a total. It sends each write at once, as a git server does.
type countingWriter struct {
	http.ResponseWriter
	total *atomic.Int64
}

func (w countingWriter) Write(p []byte) (int, error) {
	w.total.Add(int64(len(p)))
	n, err := w.ResponseWriter.Write(p)
	return n, errors.Join(err, http.NewResponseController(w.ResponseWriter).Flush())
}

// dir returns the directory of a repository, whose name must start with "bench/".
func (f *forge) dir(name string) string { return filepath.Join(f.root, name+".git") }

func (f *forge) cloneURL(name string) string { return f.server.URL + "/" + name + ".git" }

// add registers a repository with the cluster, like "narwhal repo add". Its builds are then verified with the forge.
func (f *forge) add(ctx context.Context, name string) error {
	options := api.RepoOptions{RegisterWebhook: new(false)} // sendWebhook uses the cluster's secret
	_, err := f.bench.client.AddRepo(ctx, api.NewRepo{Name: name, CloneURL: f.cloneURL(name), RepoOptions: options})
	return err
}

func (f *forge) receiveStatus(w http.ResponseWriter, r *http.Request) {
	var status commitStatus
	if err := json.NewDecoder(r.Body).Decode(&status); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	key := r.PathValue("owner") + "/" + r.PathValue("name") + "@" + r.PathValue("sha")
	f.mu.Lock()
	if final := f.waiting[key]; final != nil && status.State != "pending" {
		final <- status
		delete(f.waiting, key)
	}
	f.mu.Unlock()
	w.WriteHeader(http.StatusCreated)
	fmt.Fprint(w, "{}")
}

// build sends the webhook of a push, and returns the time until the forge has received the status "success".
func (f *forge) build(ctx context.Context, p push) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 15*time.Minute)
	defer cancel()
	final := make(chan commitStatus, 1)
	f.mu.Lock()
	f.waiting[p.repo+"@"+p.after] = final
	f.mu.Unlock()
	start := time.Now()
	if err := f.sendWebhook(ctx, p); err != nil {
		return 0, err
	}
	select {
	case status := <-final:
		if status.State != "success" {
			return 0, fmt.Errorf("%s of %s: %s: %s", p.after, p.repo, status.State, status.Description)
		}
		return time.Since(start), nil
	case <-ctx.Done():
		return 0, fmt.Errorf("wait for the status of %s of %s: %w", p.after, p.repo, ctx.Err())
	}
}

func (f *forge) sendWebhook(ctx context.Context, p push) error {
	body := fmt.Appendf(nil, `{"ref": %q, "before": %q, "after": %q,
		"head_commit": {"id": %[3]q, "message": "change", "author": {"name": "bench"}},
		"repository": {"id": %d, "full_name": %q, "clone_url": %q}}`,
		"refs/heads/"+cmp.Or(p.branch, "main"), p.before, p.after, repoID(p.repo), p.repo, f.cloneURL(p.repo))
	url := f.bench.cluster.Nodes[0].API + "/hooks/github"
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return err
	}
	mac := hmac.New(sha256.New, []byte(webhookSecret))
	mac.Write(body)
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-GitHub-Event", "push")
	req.Header.Set("X-GitHub-Delivery", rand.Text())
	req.Header.Set("X-Hub-Signature-256", "sha256="+hex.EncodeToString(mac.Sum(nil)))
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode/100 != 2 {
		err = fmt.Errorf("send webhook: %s: %s", resp.Status, text)
	}
	return err
}
