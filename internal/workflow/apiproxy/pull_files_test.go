package apiproxy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// serveForgejoFiles responds like Forgejo 7.0 with two files on a page.
func serveForgejoFiles(w http.ResponseWriter, r *http.Request) {
	pages := []string{
		`{"filename": "a", "status": "changed"}, {"filename": "b", "status": "deleted"}`,
		`{"filename": "c", "status": "added"}, {"filename": "d.png", "status": "unchanged"}`,
		`{"filename": "docs/é", "status": "renamed"}`,
	}
	page, _ := strconv.Atoi(cmp.Or(r.URL.Query().Get("page"), "1"))

	switch {
	case r.Header.Get("Authorization") != "own":
		http.Error(w, "no token", http.StatusUnauthorized)
	case r.URL.Path == "/api/v1/repos/acme/api/pulls/7.diff":
		fmt.Fprint(w, "+"+strings.Repeat("long", 1<<16)+"\n+rename from x\n"+
			`rename from "src/\303\251"`+"\n"+`rename to "docs/\303\251"`+"\n")
	default:
		if page < len(pages) {
			w.Header().Set("Link", `<https://public.test/files?page=`+strconv.Itoa(page+1)+`>; rel="next"`)
		}
		fmt.Fprint(w, "["+pages[page-1]+"]")
	}
}

func TestChangedFilesHaveGitHubsForm(t *testing.T) {
	j := newForgejoJob(t, serveForgejoFiles)

	get := func(url, accept, token string) (files []string, next string) {
		request, _ := http.NewRequest(http.MethodGet, url, nil)
		request.Header = http.Header{"Accept": {accept}, "Authorization": {token}}
		response, err := http.DefaultClient.Do(request)
		must(t, err)
		defer response.Body.Close()

		var list []map[string]string
		if body, _ := io.ReadAll(response.Body); json.Unmarshal(body, &list) != nil {
			return []string{response.Status}, ""
		}
		for _, f := range list {
			files = append(files, strings.TrimSpace(f["status"]+" "+f["filename"]+" "+f["previous_filename"]))
		}
		next, _, _ = strings.Cut(strings.TrimPrefix(response.Header.Get("Link"), "<"), ">")
		return files, next
	}

	const octokit = "application/vnd.github.v3+json"
	files := cmp.Or(j.start("dorny/paths-filter@v3")["GITHUB_API_URL"], j.API.String()) + "/repos/acme/api/pulls/7/files"
	first, next := get(files+"?per_page=3", octokit, "own")
	if want := []string{"modified a", "removed b", "added c"}; !slices.Equal(first, want) {
		t.Fatalf("the first page is %q", first)
	}

	second, next := get(next, octokit, "own")
	if want := []string{"modified d.png", "renamed docs/é src/é"}; !slices.Equal(second, want) || next != "" {
		t.Errorf("the second page is %q, and the next is %q", second, next)
	}

	if got, _ := get(files, octokit, "wrong"); got[0] != "401 Unauthorized" {
		t.Errorf("with a wrong token: got %q", got)
	}
	if got, _ := get(files, "*/*", "own"); got[0] != "changed a" {
		t.Errorf("a client of the forge's own API: got %q", got)
	}
	if j.start("actions/github-script@v7", "INPUT_SCRIPT=github.rest.pulls.listFiles({})")["GITHUB_API_URL"] == "" {
		t.Error("a script that lists the files does not get the proxy")
	}
}
