package web

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// forgeLinks are the URLs of a commit, its ref and its pull request on the forge. Unknown URLs are empty.
type forgeLinks struct {
	Commit, Ref, Pull string
}

// link is a text with an optional URL.
type link struct{ URL, Text string }

// forgePaths gives each forge's paths for a commit, branch, tag and pull request, relative to the repository's page.
var forgePaths = map[string][4]string{
	"github": {"commit", "tree", "tree", "pull"},
	"gitlab": {"-/commit", "-/tree", "-/tree", "-/merge_requests"},
	"gitea":  {"commit", "src/branch", "src/tag", "pulls"},
}

// knownForges maps public hosts to their forge type, for commits that do not specify one.
var knownForges = map[string]string{"github.com": "github", "gitlab.com": "gitlab", "codeberg.org": "gitea", "gitea.com": "gitea"}

// commitLinks derives a commit's links from its clone URL.
func commitLinks(c fsm.Commit) (links forgeLinks) {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return links
	}
	page := url.URL{Scheme: u.Scheme, Host: u.Host}
	switch u.Scheme {
	case "http", "https":
	case "ssh": // the SSH port is not the web port
		page.Scheme, page.Host = "https", u.Hostname()
	default:
		return links
	}
	kind := c.Forge
	if kind == "" {
		kind = knownForges[strings.ToLower(u.Hostname())]
	}
	paths, ok := forgePaths[kind]
	if !ok {
		return links
	}
	repo := strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), ".git")
	linkTo := func(kind int, target string) string {
		page.Path = repo + "/" + paths[kind] + "/" + target
		return page.String()
	}
	links.Commit = linkTo(0, c.SHA)
	if name := c.Branch(); name != "" {
		links.Ref = linkTo(1, name)
	} else if name := c.Tag(); name != "" {
		links.Ref = linkTo(2, name)
	}
	if c.PullRequest > 0 {
		links.Pull = linkTo(3, strconv.Itoa(c.PullRequest))
	}
	return links
}
