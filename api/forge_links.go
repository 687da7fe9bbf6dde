package api

import (
	"cmp"
	"net/url"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/origin"
)

// ForgeLinks holds the URLs of pages on the forge. A URL is empty if it is unknown or does not apply.
type ForgeLinks struct {
	Repo        string `json:"repo,omitempty"`
	Commit      string `json:"commit,omitempty"`
	Ref         string `json:"ref,omitempty" doc:"Page of the branch or tag"`
	PullRequest string `json:"pull_request,omitempty"`
}

// forgePages gives the paths of each kind of forge, relative to the repository's page.
var forgePages = map[fsm.TargetKind]struct{ commit, branch, tag, pullRequest string }{
	fsm.KindGitHub: {"commit", "tree", "tree", "pull"},
	fsm.KindGitLab: {"-/commit", "-/tree", "-/tree", "-/merge_requests"},
	fsm.KindGitea:  {"commit", "src/branch", "src/tag", "pulls"},
}

// ForgeLinksOf derives the links of a commit from its clone URL.
func ForgeLinksOf(c fsm.Commit) (links ForgeLinks) {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return links
	}
	page := url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), ".git")}
	switch u.Scheme {
	case "http", "https":
	case "ssh": // the SSH port is not the web port
		page.Scheme, page.Host = "https", u.Hostname()
	default:
		return links
	}
	paths, ok := forgePages[fsm.TargetKind(cmp.Or(c.Forge, origin.Forge(c.CloneURL)))]
	if !ok {
		return links
	}
	linkTo := func(path, name string) string {
		if name == "" {
			return ""
		}
		target := page
		target.Path += "/" + path + "/" + name
		return target.String()
	}
	links.Repo, links.Commit = page.String(), linkTo(paths.commit, c.SHA)
	links.Ref = cmp.Or(linkTo(paths.branch, c.Branch()), linkTo(paths.tag, c.Tag()))
	if c.PullRequest > 0 {
		links.PullRequest = linkTo(paths.pullRequest, strconv.Itoa(c.PullRequest))
	}
	return links
}
