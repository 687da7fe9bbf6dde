package apiproxy

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
)

// serveForgejoIssues responds like Forgejo 7.0 with one entry on a page. Of the tested filters, it knows only created_by.
func serveForgejoIssues(w http.ResponseWriter, r *http.Request) {
	const (
		byAnn = `{"number": 2, "labels": [{"name": "bug"}], "assignees": [{"login": "bob"}], "milestone": {"id": 4},
			"base": {"ref": "main"}, "head": {"ref": "fix", "repo": {"owner": {"login": "ann"}}}}`
		byJob = `{"number": 1, "labels": [{"name": "bug"}, {"name": "Drift"}], "assignees": null, "milestone": null,
			"base": {"ref": "next"}, "head": {"ref": "fix", "repo": {"owner": {"login": "acme"}}}}`
	)

	switch query := r.URL.Query(); {
	case r.URL.Path == "/api/v1/user":
		fmt.Fprint(w, `{"login": "ci-bot"}`)
	case query.Get("state") == "closed":
		fmt.Fprint(w, "[]")
	case query.Get("created_by") == "ann":
		fmt.Fprint(w, "["+byAnn+"]")
	case query.Get("created_by") == "ci-bot", query.Get("page") == "2":
		fmt.Fprint(w, "["+byJob+"]")
	default:
		w.Header().Set("Link", `<https://public.test/issues?page=2>; rel="next"`)
		fmt.Fprint(w, "["+byAnn+"]")
	}
}

func TestListsApplyGitHubsFilters(t *testing.T) {
	j := newForgejoJob(t, serveForgejoIssues)

	env := j.start("actions/github-script@v7", "INPUT_SCRIPT=github.rest.issues.listForRepo({})")
	repo := cmp.Or(env["GITHUB_API_URL"], j.API.String()) + "/repos/acme/api/"

	for path, want := range map[string]string{
		"issues?creator=github-actions%5Bbot%5D": "[{1}]",
		"issues?creator=ann":                     "[{2}]",
		"issues?creator=ann&state=closed":        "[]",
		"issues?labels=unknown":                  "[]",
		"issues?labels=bug,drift":                "[{1}]",
		"issues?labels=bug":                      "[{2} {1}]",
		"issues?labels=bug&per_page=1&page=2":    "[{1}]",
		"issues?assignee=none":                   "[{1}]",
		"issues?assignee=ann":                    "[]",
		"issues?assignee=*&milestone=4":          "[{2}]",
		"issues?milestone=5":                     "[]",
		"pulls?head=acme:fix":                    "[{1}]",
		"pulls?head=acme:other":                  "[]",
		"pulls?base=next":                        "[{1}]",
	} {
		request, _ := http.NewRequest(http.MethodGet, repo+path, nil)
		request.Header.Set("Accept", "application/vnd.github.v3+json")
		response, err := http.DefaultClient.Do(request)
		must(t, err)

		var list []struct{ Number int }
		must(t, json.NewDecoder(response.Body).Decode(&list))
		must(t, response.Body.Close())
		if got := fmt.Sprint(list); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}
