package origin

import (
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Claim is the repository that a forge's webhook names. Only KnownForge is verified.
type Claim struct {
	Name     string `json:"name"`
	CloneURL string `json:"clone_url,omitempty"`
	ForgeID  string `json:"forge_id,omitempty"`
	// KnownForge is true if CloneURL is a configured forge host, with its path prefix, followed by Name.
	KnownForge bool `json:"known_forge,omitempty"`
}

// Target is the repository that a webhook is for. The webhook must be signed with that repository's secret.
type Target struct {
	Name        string   `json:"name"`
	FormerNames []string `json:"former_names,omitempty"`
	// CloneURL, if set, replaces the URL in the webhook.
	CloneURL string `json:"clone_url,omitempty"`
	// Elsewhere is true if the webhook describes another location than CloneURL, such as a mirror or an old name.
	Elsewhere bool `json:"elsewhere,omitempty"`
	// Move is set if the webhook reports that the repository was renamed or transferred.
	Move Move `json:"move,omitzero"`
	// Refusal, if set, says why the webhook must have no effect. A secret can be shared, so the signature does not show
	// that the sender is the repository that had the path when it was linked.
	Refusal string `json:"refusal,omitempty"`
}

// Move is the name and the clone URL that a repository should have after a rename or transfer at its forge.
type Move struct {
	Name     string `json:"name"`
	CloneURL string `json:"clone_url"`
}

// Resolve returns the repository that a webhook is for. In order of preference, that is the repository with the
// webhook's name and URL, an added repository with its URL, the repository with its ID on the same host, or the
// repository with its name in any spelling. The last one need not exist.
func Resolve(s *fsm.State, c Claim) Target {
	c = Connected(s, c)
	t := findTarget(s, c)
	if r, ok := s.Repo(t.Name); ok {
		if err := checkClaimedID(s, r, c, t.Elsewhere); err != nil {
			t.Refusal = err.Error()
		}
	}
	return t
}

func findTarget(s *fsm.State, c Claim) Target {
	named, nameInUse := s.Repo(c.Name)
	if nameInUse && Same(c.CloneURL, named.CloneURL, c.Name) {
		return targetOf(named, false)
	}
	var withID *fsm.Repo
	for r := range s.Repos() {
		if r.AddedBy != "" && Same(c.CloneURL, r.CloneURL, c.Name) {
			return targetOf(r, false)
		}
		hasID := c.ForgeID != "" && r.ForgeID == c.ForgeID && sameServer(c.CloneURL, r.CloneURL)
		// A linked repository has its ID from the forge's API. Another one may have claimed the same ID earlier.
		if hasID && (!nameInUse || r == named) && (withID == nil || withID.Link == nil) {
			withID = r
		}
	}
	switch {
	case withID != nil && slices.Contains(withID.FormerNames, c.Name): // sent before the rename
		return Target{Name: withID.Name, FormerNames: withID.FormerNames, CloneURL: withID.CloneURL, Elsewhere: true}
	case withID != nil && hasValidPath(c, withID):
		t := targetOf(withID, true)
		t.Move = moveOf(withID, c)
		return t
	case nameInUse:
		return targetOf(named, true)
	}
	if r, ok := s.Repo(s.CanonicalRepo(c.Name)); ok {
		if same := Same(c.CloneURL, r.CloneURL, c.Name); same || r.AddedBy != "" || r.CloneURL == "" {
			return targetOf(r, !same)
		}
	}
	return Target{Name: c.Name}
}

func targetOf(r *fsm.Repo, elsewhere bool) Target {
	t := Target{Name: r.Name, FormerNames: r.FormerNames}
	if r.AddedBy != "" {
		t.CloneURL, t.Elsewhere = r.CloneURL, elsewhere
	}
	return t
}

// sameServer reports whether two URLs are on the same server. A forge serves ssh and https on different ports.
func sameServer(a, b string) bool {
	l, other := parse(a), parse(b)
	return l.host != "" && l.host == other.host && (l.port == other.port || (l.scheme == "ssh") != (other.scheme == "ssh"))
}

// pathPrefix returns the part of a URL's path before a repository's name, such as "" or "/gitlab". ok is false if the
// path does not end with the name.
func pathPrefix(cloneURL, repo string) (prefix string, ok bool) {
	return strings.CutSuffix("/"+parse(cloneURL).path, "/"+strings.ToLower(repo))
}

// hasValidPath reports whether the claimed path is the claimed name, after the prefix of a configured forge or that of
// the recorded URL. Any other prefix could name a group with a different owner.
func hasValidPath(c Claim, r *fsm.Repo) bool {
	claimed, ok := pathPrefix(c.CloneURL, c.Name)
	recorded, endsWithName := pathPrefix(r.CloneURL, r.Name)
	if !endsWithName {
		recorded = ""
	}
	return ok && (c.KnownForge || claimed == recorded)
}

// forgePath returns the path of r below the path prefix of the claimed forge. ok is false if r is not below it.
func forgePath(r *fsm.Repo, c Claim) (path string, ok bool) {
	prefix, _ := pathPrefix(c.CloneURL, c.Name)
	if parse(r.CloneURL).scheme == "ssh" { // an ssh URL lacks the prefix
		prefix = ""
	}
	path = "/" + r.Path()
	if n := len(prefix) + 1; len(path) > n && strings.EqualFold(path[:n], prefix+"/") {
		return path[n:], true
	}
	return "", false
}

// ForgeLocation returns the HTTP URL of the forge that can confirm a move of r, and the path of r below that URL. ok is
// false if only the sender of the webhook vouches for that URL's port or protocol.
func ForgeLocation(r *fsm.Repo, c Claim) (base, path string, ok bool) {
	server := r.CloneURL
	if l := parse(c.CloneURL); parse(server).scheme == "ssh" && (c.KnownForge || l.scheme == "https" && l.port == "") {
		server = c.CloneURL
	}
	u, err := url.Parse(server)
	claimed, claimErr := url.Parse(c.CloneURL)
	path, ok = forgePath(r, c)
	if err != nil || claimErr != nil || !ok || u.Scheme != "https" && u.Scheme != "http" {
		return "", "", false
	}
	prefix, _ := pathPrefix(c.CloneURL, c.Name)
	elements := strings.Split(claimed.Path, "/")[:strings.Count(prefix, "/")+1] // in their original letter case
	return u.Scheme + "://" + u.Host + strings.Join(elements, "/"), path, true
}

// moveOf returns the move of r to the claimed path. The protocol, the user and the server stay as they are, and so
// does a name that a user has chosen.
func moveOf(r *fsm.Repo, c Claim) Move {
	u, err := url.Parse(r.CloneURL)
	claimed, claimErr := url.Parse(c.CloneURL)
	if err != nil || claimErr != nil {
		return Move{}
	}
	if u.Path, u.RawPath = claimed.Path, ""; u.Scheme == "ssh" { // an ssh URL lacks the forge's path prefix
		u.Path = "/" + c.Name + ".git"
	}
	if path, _ := forgePath(r, c); strings.EqualFold(path, r.Name) {
		return Move{Name: c.Name, CloneURL: u.String()}
	}
	return Move{Name: r.Name, CloneURL: u.String()}
}
