package origin

import (
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// Claim is the repository that a forge's webhook names. Nothing in it is verified.
type Claim struct {
	Name     string `json:"name"`
	CloneURL string `json:"clone_url,omitempty"`
	ForgeID  string `json:"forge_id,omitempty"`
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
}

// Move is the name and the clone URL that a repository should have after a rename or transfer at its forge.
type Move struct {
	Name     string `json:"name"`
	CloneURL string `json:"clone_url"`
}

// Resolve returns the repository that a webhook is for. In order of preference, that is the repository with the
// webhook's name and URL, an added repository with its URL, the repository with its ID on the same host, or the
// repository with its name. The last one need not exist.
func Resolve(s *fsm.State, c Claim) Target {
	named, nameInUse := s.Repo(c.Name)
	if nameInUse && Same(c.CloneURL, named.CloneURL, c.Name) {
		return targetOf(named, false)
	}
	var withID *fsm.Repo
	for r := range s.Repos() {
		if r.AddedBy != "" && Same(c.CloneURL, r.CloneURL, c.Name) {
			return targetOf(r, false)
		}
		if c.ForgeID != "" && r.ForgeID == c.ForgeID && sameServer(c.CloneURL, r.CloneURL) && (!nameInUse || r == named) {
			withID = r
		}
	}
	switch {
	case withID != nil && slices.Contains(withID.FormerNames, c.Name): // sent before the rename
		return Target{Name: withID.Name, FormerNames: withID.FormerNames, CloneURL: withID.CloneURL, Elsewhere: true}
	case withID != nil && hasPath(c.CloneURL, c.Name):
		t := targetOf(withID, true)
		t.Move = moveOf(withID, c)
		return t
	case nameInUse:
		return targetOf(named, true)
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

// hasPath reports whether the path of a URL is a repository's name, possibly below the path prefix of a forge.
func hasPath(cloneURL, repo string) bool {
	return strings.HasSuffix("/"+parse(cloneURL).path, "/"+strings.ToLower(repo))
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
	if hasPath(r.CloneURL, r.Name) {
		return Move{Name: c.Name, CloneURL: u.String()}
	}
	return Move{Name: r.Name, CloneURL: u.String()}
}
