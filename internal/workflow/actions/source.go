package actions

// This file decides whether a build may use a repository, and where it is fetched from.

import (
	"cmp"
	"fmt"
	"net/url"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/actions/allowlist"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
)

// reference is a "uses" of another repository, with its server filled in.
type reference struct {
	jobspec.Uses
	text string // as the file has it
}

// name returns the host and the repository in lower case.
func (r reference) name() string { return allowlist.Name(r.Uses) }

// namesHost reports whether the file has the reference as a URL.
func (r reference) namesHost() bool { return strings.Contains(r.text, "://") }

// mirrored returns the URL of a reference's repository, on the mirror with the longest matching prefix if there is one.
func mirrored(s *jobspec.ActionSettings, r reference) string {
	full := allowlist.Host(r.Server) + "/" + r.Repo
	best, longest := r.Server+"/"+r.Repo, 0
	for _, entry := range s.Mirrors {
		prefix, base, _ := strings.Cut(entry, "=")
		if len(prefix) > longest && strings.HasPrefix(strings.ToLower(full)+"/", strings.ToLower(prefix)+"/") {
			best, longest = strings.TrimSuffix(base, "/")+full[len(prefix):], len(prefix)
		}
	}
	return best
}

// hasOwnMirror reports whether a mirror is for the owner or the repository of a reference, and not for its whole host.
func hasOwnMirror(s *jobspec.ActionSettings, r reference) bool {
	named := slices.DeleteFunc(slices.Clone(s.Mirrors), func(entry string) bool {
		prefix, _, _ := strings.Cut(entry, "=")
		return !strings.Contains(prefix, "/")
	})
	return mirrored(&jobspec.ActionSettings{Mirrors: named}, r) != r.Server+"/"+r.Repo
}

// source is a place from which a repository is fetched.
type source struct {
	url string
	// repo is the repository of the cluster whose credentials are used. If it is empty, none are, not even the node's.
	repo     string
	access   *fsm.CloneAccess
	caBundle string
}

// sources returns the places to try for a reference, in order. Except for a sibling, the first needs no credentials, so
// the settings of another repository cannot affect a public action.
func (c *Client) sources(r reference) []source {
	if repo, ok := c.sibling(r); ok {
		return []source{privateSource(repo)}
	}

	public := mirrored(c.settings(), r)
	all := []source{{url: public}}
	for _, repo := range c.readableRepos() {
		isAt := func(target string) bool { return sameRepo(repo.CloneURL, target, r.Repo) }
		if strings.EqualFold(repo.Name, r.Repo) && (isAt(public) || isAt(r.Server+"/"+r.Repo)) {
			return append(all, privateSource(repo))
		}
	}
	return all
}

// sibling returns the repository of the build's owner and forge that a reference without a host names, unless that forge is
// the default host anyway, or a setting names another source. The same name on the default host is an old copy, or belongs
// to someone else.
func (c *Client) sibling(r reference) (link.IncludeRepo, bool) {
	own := &c.Work.Commit
	isSameOwner := strings.EqualFold(path.Dir(r.Repo), path.Dir(own.Repo))
	hasSource := r.namesHost() || c.settings().Host != "" || hasOwnMirror(c.settings(), r)
	if hasSource || !isSameOwner || sameRepo(own.CloneURL, r.Server+"/"+own.Repo, own.Repo) {
		return link.IncludeRepo{}, false
	}

	forge := forgeOf(own.CloneURL, own.Repo)
	for _, repo := range c.readableRepos() {
		if forge != "" && strings.EqualFold(repo.Name, r.Repo) && forgeOf(repo.CloneURL, repo.Name) == forge {
			return repo, true
		}
	}
	return link.IncludeRepo{}, false
}

// checkAllowed is allowlist.Check for a reference. An entry that names the default host does not allow a sibling, which
// has other files.
func (c *Client) checkAllowed(r reference, server string) error {
	err := allowlist.Check(c.settings(), r.Uses, server)
	repo, isSibling := c.sibling(r)
	if err != nil || !isSibling {
		return err
	}

	host, _, _ := strings.Cut(forgeOf(repo.CloneURL, repo.Name), "/")
	r.Server = "https://" + host
	return allowlist.Check(c.settings(), r.Uses, r.Server)
}

// forgeOf returns the host and the path that precede a repository's name in its clone URL, or "".
func forgeOf(cloneURL, name string) string {
	u, err := parseURL(cloneURL)
	if err != nil {
		return ""
	}
	if forge, ok := strings.CutSuffix(u.Host+"/"+u.Path, "/"+strings.ToLower(name)); ok {
		return forge
	}
	return ""
}

// readableRepos returns the build's own repository, and those whose setting allow-include admits the build.
func (c *Client) readableRepos() []link.IncludeRepo {
	w := c.Work
	own := link.IncludeRepo{Name: w.Commit.Repo, CloneURL: w.Commit.CloneURL, Access: w.Access, CABundle: w.CABundle}
	others := slices.DeleteFunc(slices.Clone(w.Includes), func(in link.IncludeRepo) bool { return c.Work.FromFork() && !in.Forks })
	return append(others, own)
}

func privateSource(repo link.IncludeRepo) source {
	access := cmp.Or(repo.Access, &fsm.CloneAccess{Repo: repo.Name}) // it must replace that of the build's repository
	return source{url: repo.CloneURL, repo: repo.Name, access: access, caBundle: repo.CABundle}
}

// pinnedSource returns the source of an action that a plan has pinned, if the build may still read it.
func (c *Client) pinnedSource(a jobspec.Action) (source, error) {
	if a.Repo == "" {
		return source{url: a.URL}, nil
	}
	for _, repo := range c.readableRepos() {
		if repo.Name == a.Repo && repo.CloneURL == a.URL {
			return privateSource(repo), nil
		}
	}
	return source{}, fmt.Errorf("the repository %s has another clone URL now, or no longer allows this build to use it; %s, "+
		"and then retry the whole build", a.Repo, c.includeHint(a.Repo))
}

// includeHint tells the user how a repository gives the build access.
func (c *Client) includeHint(repo string) string {
	fix := "--set allow-include=" + c.Work.Commit.Repo
	if c.Work.FromFork() {
		fix += " --set allow-include-forks=true"
	}
	return fmt.Sprintf("its admin can run `narwhal repo set %s %s`", repo, fix)
}

// sameRepo reports whether a clone URL leads to the repository at target, which has the given name. A forge's SSH URLs
// have another port than its HTTP URLs, and no prefix before the name.
func sameRepo(cloneURL, target, name string) bool {
	clone, errClone := parseURL(cloneURL)
	want, errWant := parseURL(target)
	switch {
	case cloneURL == "" || errClone != nil || errWant != nil:
		return false
	case clone.Scheme == "ssh":
		return clone.Hostname() == want.Hostname() && clone.Path == strings.ToLower(name)
	}
	return clone.Host == want.Host && clone.Path == want.Path
}

// parseURL parses a clone URL in lower case. Its path has no slash at either end, and no ".git".
func parseURL(raw string) (*url.URL, error) {
	if host, repo, ok := strings.Cut(raw, ":"); ok && !strings.HasPrefix(repo, "//") && !strings.Contains(host, "/") {
		raw = "ssh://" + host + "/" + repo
	}
	u, err := url.Parse(strings.ToLower(raw))
	if err == nil {
		u.Path = strings.TrimSuffix(strings.Trim(u.Path, "/"), ".git")
	}
	return u, err
}
