package apiproxy

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/joblog/mask"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// job is a proxy whose forge and node describe each request in their responses.
type job struct {
	*Proxy
	t   *testing.T
	env []string
}

func newJob(t *testing.T, temp string) job {
	forge := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/api/v3/old" {
			http.Redirect(w, r, "https://"+r.Host+"/api/v3/new", http.StatusMovedPermanently)
			return
		}
		body, _ := io.ReadAll(r.Body)
		fmt.Fprintf(w, "forge %s %s %s", r.RequestURI, r.Header.Get("Authorization"), body)
	}))
	t.Cleanup(forge.Close)

	ca := filepath.Join(t.TempDir(), "ca.pem")
	must(t, os.WriteFile(ca, []byte(tlstrust.Encode(forge.Certificate().Raw)), 0o600))

	api, _ := url.Parse(forge.URL + "/api/v3")
	p := New(Config{
		API: api, Repository: "acme/api", Temp: temp, Mask: new(mask.Set), Printf: t.Logf,
		FallbackRoots: func(context.Context) []byte { return nil },
		IsToken:       func(value string) bool { return value == "job-token" },
		Call: func(_ context.Context, r channel.APIRequest) (channel.Response, error) {
			if r.Path == "workflows/7/dispatches" {
				return channel.Response{API: channel.APIResponse{Path: "workflows/codeql.yml/dispatches"}}, nil
			}
			body := fmt.Appendf(nil, "node %s%s %s %v", r.URL, r.Path, r.Body, r.HasSecret)
			return channel.Response{API: channel.APIResponse{Status: http.StatusOK, Body: body}}, nil
		},
	})
	p.Mask.Add("pass<word>")
	t.Cleanup(p.Close)
	return job{p, t, []string{"GITHUB_API_URL=" + api.String(), "NODE_EXTRA_CA_CERTS=" + ca, "HOME=" + t.TempDir()}}
}

// start returns the variables that the proxy sets for a step.
func (j job) start(command string, env ...string) variables {
	extra, err := j.Env(j.t.Context(), Step{Command: command, Env: append(env, j.env...)})
	must(j.t, err)
	return parseVariables(extra)
}

func (j job) want(client *http.Client, url, body, want string) {
	j.t.Helper()
	request, _ := http.NewRequest(http.MethodPost, url, strings.NewReader(body))
	request.Header.Set("Authorization", "own")
	response, err := client.Do(request)
	must(j.t, err)

	if got, _ := io.ReadAll(response.Body); !strings.Contains(string(got), want) {
		j.t.Errorf("%s: got %q, want %q", url, got, want)
	}
}

func TestOnlyRequestsForRunsGoToTheNode(t *testing.T) {
	j := newJob(t, t.TempDir())
	api := j.start("actions/download-artifact@v4")["GITHUB_API_URL"]
	actions := api + "/repos/acme/api/actions/"

	for _, path := range []string{"/repos/acme/api/git/ref/a%2Fb?q=a;b", "/repos/acme/api/actions/secrets", "/repos/acme/web/actions/runs"} {
		j.want(http.DefaultClient, api+path, "data", "forge /api/v3"+path+" own data")
	}
	for _, c := range [][3]string{
		{strings.TrimSuffix(api, "v3") + "graphql", "", "forge /api/graphql own"},
		{api + "/old", "", "forge /api/v3/new own"},
		{api + "/repos/Acme/API/actions/runs", "", "node " + actions + "runs"},
		{actions + "workflows/7/dispatches", "{}", "workflows/codeql.yml/dispatches own {}"},
		{actions + "workflows/8/dispatches", `{"inputs": {"a": 1}}`, `{"a": 1}} false`},
		{actions + "workflows/8/dispatches", `{"inputs": {"a": "pass\u003cword>"}}`, "dispatches  true"},
		{j.port.URL() + "/api/v3/repos/acme/api/actions/runs", "", "GITHUB_API_URL"},
	} {
		j.want(http.DefaultClient, c[0], c[1], c[2])
	}
}

func TestStepsThatGetTheProxy(t *testing.T) {
	const request = "curl $GITHUB_API_URL/repos/$GITHUB_REPOSITORY/actions/runs"
	j := newJob(t, t.TempDir())
	for _, c := range []struct {
		command, env   string
		allSteps, want bool
	}{
		{request, "", false, true},
		{"actions/github-script@v7", "INPUT_SCRIPT=github.rest.actions.listWorkflowRuns({})", false, true},
		{"nrwl/nx-set-shas@v4", "", false, true},
		{"./release.sh", "", true, true},
		{"./release.sh", "", false, false},
		{"./release.sh", "DOCKER_HOST=unix:///engine", true, false},
		{"docker run -e GITHUB_API_URL app " + request, "", true, false},
		{"acme/chat@v1", "INPUT_TEXT=https://forge.test/acme/api/actions/runs/1", false, false},
	} {
		j.AllSteps = c.allSteps
		if got := j.start(c.command, c.env)["GITHUB_API_URL"] != ""; got != c.want {
			t.Errorf("%+v: got %v", c, got)
		}
	}

	if j.start("actions/download-artifact@v4", "INPUT_RUN-ID=7")["INPUT_GITHUB-TOKEN"] == "" {
		t.Error("without a token, the action would download from its own run")
	}
}

func TestGHSocket(t *testing.T) {
	for _, temp := range []string{t.TempDir(), filepath.Join(t.TempDir(), strings.Repeat("long", 30))} {
		j := newJob(t, temp)
		j.start("first step")
		must(t, os.RemoveAll(temp))

		usual := t.TempDir()
		must(t, os.Mkdir(usual+"/gh", 0o700))
		must(t, os.WriteFile(usual+"/gh/config.yml", []byte("http_unix_socket:\ngit_protocol: ssh"), 0o600))
		data, err := os.ReadFile(j.start("gh run list", "XDG_CONFIG_HOME="+usual)[ghConfigVariable] + "/config.yml")
		must(t, err)

		var config map[string]string
		if err := yaml.Unmarshal(data, &config); err != nil || config["git_protocol"] != "ssh" {
			t.Fatalf("%v:\n%s", err, data)
		}

		dial := func(context.Context, string, string) (net.Conn, error) {
			return net.Dial("unix", config["http_unix_socket"])
		}
		gh := &http.Client{Transport: &http.Transport{DialTLSContext: dial}}
		j.want(gh, j.API.String()+"/repos/acme/api/actions/runs", "", "node "+j.API.String())
		j.want(gh, newJob(t, temp).API.String()+"/repos/acme/api/actions/runs", "asset", "runs own asset") // another host
	}
}

func TestGHReachesTheNodeOnOtherForges(t *testing.T) {
	j := newJob(t, t.TempDir())
	j.API.Path = "/api/v1" // Gitea's
	j.start("gh run list")

	for path, want := range map[string]string{
		"/api/v3/repos/acme/api/actions/runs":    "node " + j.API.String() + "/repos/acme/api/actions/runs",
		"/api/v1/repos/acme/api/actions/runs":    "node ", // the link to the next page
		"/api/v3/repos/acme/api/actions/secrets": "forge /api/v3/",
	} {
		response := httptest.NewRecorder()
		j.serveGH(response, httptest.NewRequestWithContext(t.Context(), http.MethodGet, j.apiRoot()+path, nil))
		if got := response.Body.String(); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

// Without GH_HOST, gh sends GH_TOKEN to github.com.
func TestGHSendsTheJobsTokenOnlyToItsForge(t *testing.T) {
	const own = "https://git.example.com:3000"
	j := newJob(t, t.TempDir())
	for _, c := range []struct{ server, env, wantHost, wantToken string }{
		{own, "GH_TOKEN=job-token", "git.example.com", "job-token"},
		{own, "GITHUB_TOKEN=job-token GH_CONFIG_DIR=/gh", "git.example.com", "job-token"},
		{own, "GH_TOKEN=job-token GH_ENTERPRISE_TOKEN=other", "git.example.com", ""},
		{own, "GH_TOKEN=other GITHUB_TOKEN=job-token", "", ""},
		{own, "GH_TOKEN=job-token GH_HOST=github.com", "", ""},
		{"https://github.com", "GH_TOKEN=job-token", "", ""},
	} {
		j.Server = c.server
		got := j.start("gh release list", strings.Fields(c.env)...)
		if got["GH_HOST"] != c.wantHost || got["GH_ENTERPRISE_TOKEN"] != c.wantToken {
			t.Errorf("%+v: got %v", c, got)
		}
	}
}
