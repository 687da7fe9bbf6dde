package apiproxy

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/joblog/mask"
)

// newForgejoJob returns a proxy for a forge with Forgejo's API URL.
func newForgejoJob(t *testing.T, serve http.HandlerFunc) job {
	forge := httptest.NewServer(serve)
	t.Cleanup(forge.Close)

	api, _ := url.Parse(forge.URL + "/api/v1")
	j := job{t: t, env: []string{"GITHUB_API_URL=" + api.String(), "GH_CONFIG_DIR=/gh"}, Proxy: New(Config{
		API: api, Repository: "acme/api", Mask: new(mask.Set), FallbackRoots: func(context.Context) []byte { return nil },
	})}
	t.Cleanup(j.Close)
	return j
}

func TestUploadURLIsATemplate(t *testing.T) {
	const (
		plain    = `{"id":1,"upload_url":"https://forge.test/1/assets"}`
		template = `{"id":1,"upload_url":"https://forge.test/1/assets{?name,label}"}`
	)
	j := newForgejoJob(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json;charset=utf-8")
		_, _ = io.Copy(w, r.Body)
	})
	repo := cmp.Or(j.start("ncipollo/release-action@v1")["GITHUB_API_URL"], j.API.String()) + "/repos/acme/api/"

	for _, tt := range []struct{ path, accept, sent, want string }{
		{"releases", "application/vnd.github.v3+json", plain, template},
		{"releases/tags/v1", "application/vnd.github.v3+json", template, template},
		{"releases", "application/json", plain, plain},
		{"issues", "application/vnd.github.v3+json", plain, plain},
	} {
		request, _ := http.NewRequest(http.MethodPost, repo+tt.path, strings.NewReader(tt.sent))
		request.Header.Set("Accept", tt.accept)
		response, err := http.DefaultClient.Do(request)
		must(t, err)

		got, err := io.ReadAll(response.Body)
		must(t, cmp.Or(err, response.Body.Close()))
		if string(got) != tt.want {
			t.Errorf("%s for %s: got %s", tt.path, tt.accept, got)
		}
	}
}
