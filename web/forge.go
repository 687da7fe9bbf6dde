package web

import (
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// atForge are where a build's commit is to be seen; empty where that is not known.
type forgeLinks struct {
	Commit, Ref, Pull string
}

// link is a text that leads to what it names, where that is known.
type link struct{ URL, Text string }

// forgePaths are where the kinds of forges have a commit, a branch, a tag and a pull
// request, below the repository's page.
var forgePaths = map[string][4]string{
	"github": {"commit", "tree", "tree", "pull"},
	"gitlab": {"-/commit", "-/tree", "-/tree", "-/merge_requests"},
	"gitea":  {"commit", "src/branch", "src/tag", "pulls"},
}

// knownForges are those of which nobody has to say what they are.
var knownForges = map[string]string{"github.com": "github", "gitlab.com": "gitlab", "codeberg.org": "gitea", "gitea.com": "gitea"}

// linksOf makes a commit's links of its clone URL.
func commitLinks(c fsm.Commit) (links forgeLinks) {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return links
	}
	page := url.URL{Scheme: u.Scheme, Host: u.Host}
	switch u.Scheme {
	case "http", "https":
	case "ssh": // another port than that of the pages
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
