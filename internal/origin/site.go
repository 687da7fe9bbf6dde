package origin

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Site locates a repository on its forge. A field is empty if it is not known.
type Site struct {
	Kind   fsm.TargetKind
	WebURL string // the forge's start page
	APIURL string
	Path   string // of the repository, below WebURL
}

// SiteOf returns the site of c's repository. Without a connected forge, it derives the URLs from the clone URL.
func SiteOf(s *fsm.State, c fsm.Commit) Site {
	if r, ok := s.Repo(c.Repo); ok { // an uploaded commit has neither
		c.CloneURL, c.Forge = cmp.Or(c.CloneURL, r.CloneURL), cmp.Or(c.Forge, r.Forge)
	}
	if forge, path, ok := s.ConnectedForge(c.CloneURL); ok {
		return Site{Kind: forge.Kind, WebURL: forge.Connection.WebURL, APIURL: forge.URL, Path: path}
	}
	site := Site{Kind: fsm.TargetKind(cmp.Or(c.Forge, Forge(c.CloneURL)))}
	u, err := url.Parse(c.CloneURL)
	if err != nil || u.Host == "" {
		return site
	}
	site.WebURL, site.Path = u.Scheme+"://"+u.Host, RepoName(c.CloneURL)
	if u.Scheme != "http" && u.Scheme != "https" {
		site.WebURL = "https://" + u.Hostname()
	} else if root := RootURL(c.CloneURL, c.Repo); root != "" && strings.Contains(c.Repo, "/") {
		site.WebURL, site.Path = root, c.Repo
	}
	site.APIURL = APIURL(site.Kind, site.WebURL)
	if forge, ok := s.ForgeOf(c); ok {
		site.Kind, site.APIURL = forge.Kind, forge.URL
	}
	return site
}

// apiPaths gives the path of the API for each kind of self-hosted forge.
var apiPaths = map[fsm.TargetKind]string{fsm.KindGitHub: "/api/v3", fsm.KindGitLab: "/api/v4", fsm.KindGitea: "/api/v1"}

// APIURL returns the usual URL of the API of a forge with this start page, or "" if the kind is unknown.
func APIURL(kind fsm.TargetKind, webURL string) string {
	switch {
	case webURL == "https://github.com":
		return "https://api.github.com"
	case apiPaths[kind] == "":
		return ""
	}
	return webURL + apiPaths[kind]
}
