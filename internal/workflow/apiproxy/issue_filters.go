package apiproxy

// This file applies GitHub's filters to the lists of issues and pull requests on Gitea and Forgejo. Those forges ignore the
// filters and the labels that they do not know, so a script that looks for its own issue would edit or close another.

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// gitHubTokenLogin is the account of GITHUB_TOKEN on GitHub.
const gitHubTokenLogin = "github-actions[bot]"

var (
	issuesPath = lazyregexp.New(`/repos/[^/]+/[^/]+/(issues|pulls)$`)
	// actionForIssues matches the names of the actions that are likely to list issues or pull requests.
	actionForIssues = lazyregexp.New(`(?i)^\S*(issue|find-pull-request|find-pr)\S*@\S+$`)
	// codeForIssues matches those methods of Octokit.
	codeForIssues = lazyregexp.New(`\.(issues\.listForRepo|pulls\.list)\b`)
)

// mayListIssues reports whether a process appears to need serveIssues.
func (p *Proxy) mayListIssues(command string, env variables) bool {
	return p.isGitea() && (actionForIssues.MatchString(command) || codeForIssues.MatchString(env["INPUT_SCRIPT"]))
}

// serveIssues serves a list of issues or of pull requests.
func (p *Proxy) serveIssues(w http.ResponseWriter, r *http.Request, root string) {
	query, err := p.forgeQuery(r)
	if err != nil {
		writeListError(w, "find the token's account", err)
		return
	}

	filters := r.URL.Query()
	matches := matchesIssue
	if strings.HasSuffix(r.URL.Path, "/pulls") {
		matches = matchesPull
	}

	page, err := p.readPage(r, query, func(e listEntry) bool { return !matches(e, filters) })
	if err != nil {
		writeListError(w, "list the issues or pull requests", err)
		return
	}
	writePage(w, r, root, page)
}

// forgeQuery returns the query of r in the forge's terms.
func (p *Proxy) forgeQuery(r *http.Request) (url.Values, error) {
	query := r.URL.Query()
	query.Del("head") // the versions that know it expect no owner

	for gitHubName, name := range map[string]string{"creator": "created_by", "mentioned": "mentioned_by"} {
		if login := query.Get(gitHubName); login != "" {
			query.Set(name, login)
		}
	}
	if query.Get("created_by") != gitHubTokenLogin {
		return query, nil
	}

	var account listEntry
	err := p.readForge(r, p.API.EscapedPath()+"/user", func(response *http.Response) error {
		return json.NewDecoder(response.Body).Decode(&account)
	})
	if err != nil {
		return nil, fmt.Errorf("%w; let the token read its own user", err)
	}

	query.Set("created_by", account.text("login"))
	return query, nil
}

func matchesIssue(issue listEntry, filters url.Values) bool {
	labels := issue.values("labels", "name")
	for label := range strings.SplitSeq(filters.Get("labels"), ",") {
		if label = strings.TrimSpace(label); label != "" && !containsFold(labels, label) {
			return false
		}
	}

	var milestone listEntry
	var milestones []string
	if json.Unmarshal(issue["milestone"], &milestone) == nil && milestone != nil {
		milestones = append(milestones, string(milestone["id"]))
	}
	return selects(filters.Get("assignee"), issue.values("assignees", "login")) && selects(filters.Get("milestone"), milestones)
}

func matchesPull(pull listEntry, filters url.Values) bool {
	if base := filters.Get("base"); base != "" && base != pull.text("base", "ref") {
		return false
	}

	owner, branch, hasOwner := strings.Cut(filters.Get("head"), ":") // GitHub ignores a head without an owner
	return !hasOwner || branch == pull.text("head", "ref") && strings.EqualFold(owner, pull.text("head", "repo", "owner", "login"))
}

// values returns a string member of each object in an array.
func (e listEntry) values(array, key string) (values []string) {
	var objects []listEntry
	_ = json.Unmarshal(e[array], &objects) // a missing member is empty
	for _, object := range objects {
		values = append(values, object.text(key))
	}
	return values
}

// selects applies a filter that is empty, a value, "*" or "none".
func selects(filter string, values []string) bool {
	switch filter {
	case "":
		return true
	case "*":
		return len(values) > 0
	case "none":
		return len(values) == 0
	}
	return containsFold(values, filter)
}

func containsFold(values []string, want string) bool {
	return slices.ContainsFunc(values, func(value string) bool { return strings.EqualFold(value, want) })
}
