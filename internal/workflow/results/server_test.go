package results

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/buildcache/packstore"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// job is a running server with its attempt's directories.
type job struct {
	*Server
	t    *testing.T
	node *channel.Client

	mu               sync.Mutex
	masked, warnings []string
}

// startJob starts a server that sees the artifacts of the earlier jobs. Its node is down until startNode.
func startJob(t *testing.T, cfg Config, earlier ...*job) *job {
	t.Helper()
	j := &job{t: t, node: &channel.Client{In: t.TempDir(), Out: t.TempDir(), Patience: time.Minute}}
	var all []channel.Artifact
	for _, other := range earlier {
		for _, a := range other.manifest().Uploaded {
			all = append(all, a)
			must(t, os.Link(filepath.Join(other.node.Out, a.File()), filepath.Join(j.node.In, a.File())))
		}
	}
	must(t, channel.WriteJSON(j.node.In, channel.ManifestFile, all))
	cfg.Node, cfg.Mask = j.node, func(values ...string) { j.masked = append(j.masked, values...) }
	cfg.Warnf = func(format string, args ...any) {
		j.mu.Lock()
		defer j.mu.Unlock()
		j.warnings = append(j.warnings, fmt.Sprintf(format, args...))
	}

	var store *packstore.Store
	cfg.Packs = sync.OnceValue(func() Packs {
		store = packstore.Open(t.Context(), packstore.Config{Node: j.node, In: j.node.In, Printf: t.Logf})
		return store
	})
	t.Cleanup(func() {
		if store != nil {
			store.Close()
		}
	})

	var err error
	j.Server, err = Start(t.Context(), cfg)
	must(t, err)
	t.Cleanup(j.Close)
	return j
}

// startNode responds to the job's requests. Its caches match by key and version, or by a restore key.
func (j *job) startNode() *job {
	caches := make(map[[2]string]string)
	respond := func(n int, r channel.Request) channel.Response {
		switch r.Op {
		case channel.FetchArtifact:
			return channel.Response{Found: true, File: channel.Artifact{ID: r.Artifact}.File()}
		case channel.SaveCache:
			file := channel.UploadFile(n)
			caches[[2]string{r.Key, r.Version}] = file
			if err := os.Rename(filepath.Join(j.node.Out, file), filepath.Join(j.node.In, file)); err != nil {
				j.t.Error(err)
			}
		}
		for _, key := range append([]string{r.Key}, r.RestoreKeys...) {
			if file, ok := caches[[2]string{key, r.Version}]; ok {
				return channel.Response{Found: true, Key: key, File: file}
			}
		}
		return channel.Response{}
	}
	var serving sync.WaitGroup
	j.t.Cleanup(serving.Wait)
	serving.Go(func() {
		for n := 1; backoff.Sleep(j.t.Context(), time.Millisecond); {
			if r, err := channel.ReadJSON[channel.Request](j.node.Out, channel.RequestFile(n)); err == nil {
				if err := channel.WriteJSON(j.node.In, channel.ResponseFile(n), respond(n, r)); err != nil {
					j.t.Error(err)
				}
				n++
			}
		}
	})
	return j
}

func (j *job) manifest() channel.Manifest {
	j.t.Helper()
	m, err := channel.ReadJSON[channel.Manifest](j.node.Out, channel.ManifestFile)
	must(j.t, err)
	return m
}

func (j *job) warned(text string) bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return strings.Contains(strings.Join(j.warnings, "\n"), text)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

type reply struct {
	body   string
	header http.Header
}

// do sends a request and checks its status. A relative URL gets the token. headers has names and values in turn.
func (j *job) do(status int, method, url, body string, headers ...string) reply {
	j.t.Helper()
	if !strings.HasPrefix(url, "http:") {
		url, headers = j.url+url, append(headers, "Authorization", "Bearer "+j.token)
	}
	request, err := http.NewRequestWithContext(j.t.Context(), method, url, strings.NewReader(body))
	must(j.t, err)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	response, err := http.DefaultClient.Do(request)
	must(j.t, err)
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	must(j.t, err)
	if response.StatusCode != status {
		j.t.Fatalf("%s %s: got %d %s, want %d", method, url, response.StatusCode, data, status)
	}
	return reply{string(data), response.Header}
}

func (j *job) twirp(status int, method, body string) reply {
	j.t.Helper()
	return j.do(status, "POST", "twirp/github.actions.results.api.v1."+method, body)
}

// field returns a field of the JSON body as text, or "" if it is absent.
func (r reply) field(name string) string {
	var fields map[string]json.RawMessage
	var text string
	if json.Unmarshal([]byte(r.body), &fields) != nil || json.Unmarshal(fields[name], &text) == nil {
		return text
	}
	return string(fields[name])
}

func TestEveryRequestNeedsASecret(t *testing.T) {
	j, other := startJob(t, Config{}).startNode(), startJob(t, Config{})
	for _, route := range []string{
		"POST twirp/github.actions.results.api.v1.ArtifactService/ListArtifacts", "GET _apis/artifactcache/cache?keys=k",
		"GET _apis/pipelines/workflows/1/artifacts", "GET _apis/resources/Containers/a", "GET unknown",
	} {
		method, path, _ := strings.Cut(route, " ")
		j.do(401, method, j.url+path, "{}")
		j.do(401, method, j.url+path, "{}", "Authorization", "Bearer "+other.token)
	}
	signed := j.twirp(200, "CacheService/CreateCacheEntry", `{"key":"k"}`).field("signed_upload_url")
	unsigned, signature, _ := strings.Cut(signed, "?sig=")
	j.do(401, "PUT", unsigned, "x")
	j.do(401, "GET", unsigned+"?sig="+other.masked[1], "")
	j.do(404, "GET", signed, "")

	parts := strings.Split(j.token, ".")
	if !slices.Contains(j.masked, signature) || !slices.Contains(j.masked, parts[2]) {
		t.Errorf("the masks %q lack the signature or the token's secret", j.masked)
	}

	claims, _ := base64.RawURLEncoding.DecodeString(parts[1])
	claim := reply{body: string(claims)}.field
	if claim("scp") != "Actions.Results:run:job" || !json.Valid([]byte(claim("ac"))) || claim("exp") == "" || claim("nbf") == "" {
		t.Errorf("the token has the claims %s", claims)
	}
}

func TestResponsesCloseTheirConnections(t *testing.T) {
	response, err := http.Get(startJob(t, Config{}).url)
	must(t, err)
	defer response.Body.Close()
	if !response.Close {
		t.Error("the connection stays open, so an action that does not read the response cannot exit")
	}
}

func TestCloseLeavesOnlyFilesForTheNode(t *testing.T) {
	j := startJob(t, Config{})
	j.uploadZip("kept", map[string]string{"a": "1"})
	j.downloadZip("kept")
	j.do(201, "PUT", j.twirp(200, "ArtifactService/CreateArtifact", `{"name":"unfinished"}`).field("signed_upload_url"), "x")
	j.Close()
	entries, err := os.ReadDir(j.node.Out)
	must(t, err)
	if len(entries) != 2 || entries[0].Name() != j.manifest().Uploaded[0].File() {
		t.Errorf("the output directory has %v", entries)
	}
}

func TestEnv(t *testing.T) {
	j := startJob(t, Config{})
	const gitea, replaced = "GITHUB_SERVER_URL=https://git.example.com/git", "GITHUB_SERVER_URL=http://narwhal.ghe.localhost"
	for _, c := range []struct{ uses, env, want string }{
		{"actions/upload-artifact@v4", gitea, replaced},
		{"actions/upload-artifact/merge@v4", gitea, replaced},
		{"https://code.forgejo.org/forgejo/download-artifact@v4", gitea, replaced},
		{"actions/upload-artifact@v4", "GITHUB_SERVER_URL=https://github.com", ""},
		{"actions/upload-artifact@v4.3.0", gitea, "GITHUB_SERVER_URL=https://github.com"},
		{"actions/download-artifact@6b208ae046db98c579e8a3aa621ab581ff575935", gitea, "GITHUB_SERVER_URL=https://github.com"},
		{"actions/upload-artifact@v4.3.0", "GITHUB_SERVER_URL=https://github.com", ""},
		{"actions/download-artifact@v4.1.7", "GITHUB_SERVER_URL=http://forge.localhost", replaced},
		{"actions/download-artifact@v4.1.7", "GITHUB_SERVER_URL=https://acme.ghe.com", ""},
		{"actions/download-artifact@v4.3.0", gitea, replaced},
		{"actions/checkout@v4", gitea, ""},
		{"acme/action-download-artifact@v4", gitea, ""},
		{"actions/cache@v4", "HTTP_PROXY=http://proxy", "NO_PROXY=127.0.0.1 no_proxy=127.0.0.1"},
		{"actions/cache@v4", "https_proxy=http://proxy no_proxy=a,b", "NO_PROXY=a,b,127.0.0.1 no_proxy=a,b,127.0.0.1"},
	} {
		env := j.Env(c.uses, func(name string) string {
			_, value, _ := strings.Cut(" "+c.env, " "+name+"=")
			value, _, _ = strings.Cut(value, " ")
			return value
		})
		env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, "ACTIONS_") })
		if got := strings.Join(env, " "); got != c.want {
			t.Errorf("%s with %s: got %q, want %q", c.uses, c.env, got, c.want)
		}
	}
}

func TestSettingAddsArtifactClients(t *testing.T) {
	j := startJob(t, Config{ArtifactClients: []string{"acme/report"}})
	getenv := func(name string) string { return map[string]string{"GITHUB_SERVER_URL": "https://gitea.test"}[name] }

	for uses, want := range map[string]bool{"Acme/report/upload@v1": true, "acme/other@v1": false} {
		if got := slices.Contains(j.Env(uses, getenv), "GITHUB_SERVER_URL=http://narwhal.ghe.localhost"); got != want {
			t.Errorf("%s: got %v", uses, got)
		}
	}
}
