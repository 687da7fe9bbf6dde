package api

import (
	"context"
	"net/http"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// ForgeRepo is a repository on a connected forge.
type ForgeRepo struct {
	Path        string `json:"path" example:"acme/api"`
	CloneURL    string `json:"clone_url" doc:"The URL with which to add the repository"`
	Description string `json:"description,omitempty"`
	Private     bool   `json:"private,omitempty"`
	Archived    bool   `json:"archived,omitempty"`
	Permission  string `json:"permission" doc:"The access of the connection's account: none, read, write or admin. Registering a webhook needs admin"`
	AddedAs     string `json:"added_as,omitempty" doc:"The repository's name in the cluster, if a user has added it"`
}

type forgeRepoList struct {
	Body struct {
		Repos []ForgeRepo `json:"repos"`
		Next  string      `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
	}
}

// forgeListTimeout limits the wait for a forge's repositories. It is shorter than a client's wait for the response.
const forgeListTimeout = 15 * time.Second

func (h *connectionHandler) listRepos(ctx context.Context, in *struct {
	ReadInput
	PageInput
	Address string `path:"address" maxLength:"255" example:"git.example.com"`
	Search  string `query:"search" maxLength:"1024" doc:"Only repositories whose path contains this text, in any letter case"`
},
) (*forgeRepoList, error) {
	s := stateOf(ctx)
	forge, ok := s.NotificationTarget(fsm.ForgeTargetName(in.Address))
	switch {
	case !ok || forge.Connection == nil:
		return nil, problem(http.StatusNotFound, CodeNotFound,
			"forge %.100q is not connected: see `narwhal forge list` and `narwhal forge connect`", in.Address)
	case h.forges == nil:
		return nil, errNoForgeAPI()
	}
	ctx, cancel := context.WithTimeout(ctx, forgeListTimeout)
	defer cancel()
	all, err := h.forges.Repositories(ctx, s.ForgeCredentials(forge))
	if err != nil {
		return nil, forgeProblem(err)
	}
	out := &forgeRepoList{}
	out.Body.Repos, out.Body.Next, err = pageOf(selectRepos(s, forge, all, in.Search), in.PageInput,
		func(r ForgeRepo) string { return strings.ToLower(r.Path) })
	return out, err
}

// selectRepos returns the repositories under the forge's address that match a search, with CloneURL and AddedAs.
func selectRepos(s *fsm.State, forge *fsm.NotificationTarget, all []ForgeRepo, search string) (selected []ForgeRepo) {
	added := make(map[string]string)
	for r := range s.Repos() {
		if owner, path, ok := s.ConnectedForge(r.CloneURL); ok && r.AddedBy != "" &&
			owner.Connection.WebURL == forge.Connection.WebURL {
			added[strings.ToLower(path)] = r.Name
		}
	}
	for _, r := range all {
		path := strings.ToLower(r.Path)
		r.CloneURL, r.AddedAs = cloneURLAt(forge, r.Path), added[path]
		if covers(forge, r.CloneURL) && strings.Contains(path, strings.ToLower(strings.TrimSpace(search))) {
			selected = append(selected, r)
		}
	}
	return selected
}

// cloneURLAt returns the clone URL of a path on a connected forge. The forge's own value is not used: it may name a
// host that the nodes cannot reach, and the credentials are sent only to the connected one.
func cloneURLAt(forge *fsm.NotificationTarget, path string) string {
	return forge.Connection.WebURL + "/" + path + ".git"
}

// covers reports whether a clone URL from cloneURLAt is under the forge's address.
func covers(forge *fsm.NotificationTarget, cloneURL string) bool {
	return strings.HasPrefix(fsm.Commit{CloneURL: cloneURL}.Address()+"/", forge.Short()+"/")
}
