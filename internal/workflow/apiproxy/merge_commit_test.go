package apiproxy

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"github.com/codepr/narwhal/joblog/mask"
)

func TestForgejoGetsTheHeadForTheMergeCommit(t *testing.T) {
	forge := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.RequestURI) }))
	t.Cleanup(forge.Close)

	for path, want := range map[string]string{"/api/v1": "bbbb", "/api/v3": "aaaa"} {
		api, _ := url.Parse(forge.URL + path)
		j := job{t: t, env: []string{"GITHUB_API_URL=" + api.String(), "GH_CONFIG_DIR=/gh"}, Proxy: New(Config{
			API: api, Repository: "acme/api", Merge: "aaaa", Head: "bbbb",
			Mask: new(mask.Set), FallbackRoots: func(context.Context) []byte { return nil },
		})}
		t.Cleanup(j.Close)

		repo := func(env variables) string { return cmp.Or(env["GITHUB_API_URL"], api.String()) + "/repos/acme/api" }
		labeler := repo(j.start("actions/labeler@v5"))
		j.want(http.DefaultClient, labeler+"/contents/.github%2Flabeler.yml?ref=aaaa", "", "/.github%2Flabeler.yml?ref="+want)

		script := repo(j.start("actions/github-script@v7", "INPUT_SCRIPT=createCommitStatus({sha: context.sha})"))
		j.want(http.DefaultClient, script+"/statuses/aaaa", "", "/statuses/"+want)
	}
}
