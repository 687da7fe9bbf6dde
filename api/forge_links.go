package api

import (
	"cmp"
	"net/url"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/origin"
)

// ForgeLinks holds the URLs of pages on the forge. A URL is empty if it is unknown or does not apply.
type ForgeLinks struct {
	Repo        string `json:"repo,omitempty"`
	Commit      string `json:"commit,omitempty"`
	Ref         string `json:"ref,omitempty" doc:"Page of the branch or tag"`
	PullRequest string `json:"pull_request,omitempty"`
}

// forgePagePaths are the paths of a kind of forge, relative to the repository's page.
type forgePagePaths struct {
	commit, branch, tag, pullRequest, file string
	lineRange                              string // between the first and the last line, in the fragment
	source                                 string // query that shows a Markdown file as numbered lines
}

var forgePages = map[fsm.TargetKind]forgePagePaths{
	fsm.KindGitHub: {"commit", "tree", "tree", "pull", "blob", "-L", "plain=1"},
	fsm.KindGitLab: {"-/commit", "-/tree", "-/tree", "-/merge_requests", "-/blob", "-", "plain=1"},
	fsm.KindGitea:  {"commit", "src/branch", "src/tag", "pulls", "src/commit", "-L", "display=source"},
}

// forgePage derives the repository's page from a commit's clone URL. ok is false if the forge is unknown.
func forgePage(c fsm.Commit) (page url.URL, paths forgePagePaths, ok bool) {
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return page, paths, false
	}
	page = url.URL{Scheme: u.Scheme, Host: u.Host, Path: strings.TrimSuffix(strings.TrimSuffix(u.Path, "/"), ".git")}
	switch u.Scheme {
	case "http", "https":
	case "ssh": // the SSH port is not the web port
		page.Scheme, page.Host = "https", u.Hostname()
	default:
		return page, paths, false
	}
	paths, ok = forgePages[fsm.TargetKind(cmp.Or(c.Forge, origin.Forge(c.CloneURL)))]
	return page, paths, ok
}

// ForgeLinksOf derives the links of a commit from its clone URL.
func ForgeLinksOf(c fsm.Commit) (links ForgeLinks) {
	page, paths, ok := forgePage(c)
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

// forgeFileURL returns the page of a file of a commit, at the lines from line to endLine if they are not 0. A job
// chooses file, so the result is empty unless the path stays inside the repository. It is also empty for an uploaded
// commit, which the forge does not have.
func forgeFileURL(c fsm.Commit, file string, line, endLine int) string {
	page, paths, ok := forgePage(c)
	file, inRepo := outline.RepoPath(file)
	if !ok || c.Bundle != "" || !inRepo {
		return ""
	}
	page.Path += "/" + paths.file + "/" + c.SHA + "/" + file
	if line == 0 {
		return page.String()
	}
	page.Fragment = "L" + strconv.Itoa(line)
	if endLine > line {
		page.Fragment += paths.lineRange + strconv.Itoa(endLine)
	}
	if strings.EqualFold(path.Ext(file), ".md") {
		page.RawQuery = paths.source
	}
	return page.String()
}
