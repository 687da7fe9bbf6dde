package api

import (
	"context"
	"net/http"
	"strconv"
	"strings"

	"github.com/danielgtaylor/huma/v2"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
)

// RefKind is the kind of a git ref.
type RefKind string

// The kinds of refs.
const (
	KindBranch      RefKind = "branch"
	KindTag         RefKind = "tag"
	KindPullRequest RefKind = "pull_request"
)

// Ref is a branch, tag or pull request with its latest build.
type Ref struct {
	Name  string `json:"name" doc:"Name of the branch or tag, or number of the pull request" example:"main"`
	Build Build  `json:"build" doc:"Latest build of the ref's head. Builds of older commits and from narwhal push do not count. A build in which nothing ran counts only if there is no other"`
}

// RefList is a page of refs.
type RefList struct {
	Refs []Ref  `json:"refs"`
	Next string `json:"next,omitempty" doc:"The cursor of the next page; absent on the last one"`
}

func registerRefs(reg *registrar) {
	huma.Register(reg.api, huma.Operation{
		OperationID: "list-refs", Method: http.MethodGet, Path: prefix + "/refs", Tags: []string{"repositories"},
		Summary: "List the branches, tags or pull requests of a repository, each with its latest build",
		Description: "The most recently built ref comes first, so a new build moves its ref to the first page. " +
			"Refs without builds are omitted, and so are branches and tags that are known to be deleted.",
		Middlewares: reg.withETag(fromState),
	}, listRefs)
}

type refsInput struct {
	ReadInput
	PageInput
	Repo string  `query:"repo" required:"true" minLength:"1" maxLength:"1024" example:"acme/api"`
	Kind RefKind `query:"kind" enum:"branch,tag,pull_request" default:"branch"`
}

func listRefs(ctx context.Context, in *refsInput) (*struct{ Body RefList }, error) {
	before, err := in.number()
	if err != nil {
		return nil, err
	}
	view, q := historyOf(ctx), visible(ctx, history.Query{Repo: in.Repo, Class: history.ClassHead})
	if p := checkRepoExists(ctx, in.Repo); p != nil {
		return nil, p
	}
	exists := existingRefs(stateOf(ctx), in.Repo)
	if in.Kind == KindPullRequest {
		q.Class, exists = history.ClassCurrent, nil
	}
	list, seen := RefList{Refs: []Ref{}}, make(map[string]bool)
	var last fsm.BuildID // the newest build of the last listed ref
	for e := range view.Find(q) {
		name, ok := in.Kind.name(e.Ref)
		if !ok || seen[e.Ref] || exists != nil && !exists[e.Ref] {
			continue
		}
		if seen[e.Ref] = true; before != 0 && uint64(e.ID) >= before {
			continue
		}
		if len(list.Refs) == in.Limit {
			list.Next = strconv.FormatUint(uint64(last), 10)
			break
		}
		last = e.ID
		if b, ok := view.Build(view.LatestThatRan(e, q.Class)); ok { // otherwise the request fails with HistoryProblem
			list.Refs = append(list.Refs, Ref{Name: name, Build: buildView(stateOf(ctx), b)})
		}
	}
	return &struct{ Body RefList }{list}, nil
}

// checkRepoExists returns a Problem unless the caller may see the repository, and it has a record or a build. An old state
// has no records.
func checkRepoExists(ctx context.Context, repo string) *Problem {
	_, p := visibleRepo(ctx, repo)
	if p != nil {
		if _, built := historyOf(ctx).Newest(visible(ctx, history.Query{Repo: repo})); built {
			return nil
		}
	}
	return p
}

// name returns the short name of a ref, and whether the ref is of this kind.
func (k RefKind) name(ref string) (string, bool) {
	switch k {
	case KindBranch:
		return strings.CutPrefix(ref, "refs/heads/")
	case KindTag:
		return strings.CutPrefix(ref, "refs/tags/")
	case KindPullRequest:
		if m := pullRef.FindStringSubmatch(ref); m != nil {
			return m[1], true
		}
	}
	return "", false
}

// existingRefs returns the branches and tags of a repository's remote, or nil if not all of them are known.
func existingRefs(s *fsm.State, repo string) map[string]bool {
	if remote, ok := s.Remote(repo); !ok || !remote.Looked {
		return nil
	}
	refs := make(map[string]bool)
	for h := range s.Heads(repo) {
		refs[h.Ref] = true
	}
	if len(refs) >= fsm.MaxRepoHeads {
		return nil
	}
	return refs
}
