package node_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// slowClones is a proxy for a git server. It holds back each fetch of the full history until release is called.
type slowClones struct {
	url     string
	count   atomic.Int64
	started chan struct{} // closed by the first such fetch
	release func()
}

func holdClones(t *testing.T, server string) *slowClones {
	target, err := url.Parse(server)
	must(t, err)
	proxy, released := httputil.NewSingleHostReverseProxy(target), make(chan struct{})
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	s := &slowClones{started: make(chan struct{}), release: sync.OnceFunc(func() { close(released) })}
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		r.Body = io.NopCloser(bytes.NewReader(body))
		has := func(word string) bool { return bytes.Contains(body, []byte(word)) }
		if has("want ") && !has("have ") && !has("deepen") {
			if s.count.Add(1) == 1 {
				close(s.started)
			}
			<-released
		}
		proxy.ServeHTTP(w, r)
	}))
	t.Cleanup(front.Close)
	t.Cleanup(s.release)
	s.url = front.URL
	return s
}

func TestAddingARepoStartsItsMirror(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 2, nil)
	c, ctx, repos := cluster.Client(t), testnode.Context(t), []string{"acme/api"}
	forge := (&forgetest.Forge{Kind: "gitea", Projects: repos, Public: repos}).Start(t)
	commitJobs := func(keys, commits string) string {
		steps := "steps: [{command: 'test $(git rev-list --count HEAD) = " + commits + "'}]"
		jobs := "jobs:\n  a: {labels: {node: n1}, " + steps + "}\n  b: {labels: {node: n2}, " + steps + "}\n"
		return forge.Commit(t, repos[0], "main", map[string]string{"narwhal.yml": smallJobs + keys + jobs})
	}
	start := func(sha string) fsm.BuildID {
		b, err := c.CreateBuild(ctx, api.NewBuild{Repo: repos[0], SHA: sha, Ref: "refs/heads/main"}, client.NewKey())
		must(t, err)
		return b.ID
	}
	commitJobs("", "1")
	full := commitJobs("", "2")
	clones := holdClones(t, forge.URL)
	_, err := c.AddRepo(ctx, api.NewRepo{CloneURL: clones.url + "/acme/api.git"})
	must(t, err)
	select {
	case <-clones.started:
	case <-ctx.Done():
		t.Fatal("no node cloned the repository")
	}

	waiting := start(full)
	testnode.Await(t, "both jobs to be on their nodes", func(ctx context.Context) (bool, error) {
		b, err := c.Build(ctx, waiting)
		return len(slices.DeleteFunc(b.Jobs, func(j api.Job) bool {
			return j.Kind != fsm.KindRun || !j.Status.Placed()
		})) == 2, err
	})
	wantStatus(t, waitBuild(t, c, start(commitJobs("clone: {depth: 1}\n", "1"))), fsm.Passed)
	clones.release()
	wantStatus(t, waitBuild(t, c, waiting), fsm.Passed)
	if got := clones.count.Load(); got != 1 {
		t.Errorf("the repository was cloned %d times", got)
	}
}

// A base from the remote belongs to one repository, whose URL a developer must not have chosen.
func TestBasesFromTheRemote(t *testing.T) {
	cluster := testnode.Start(t, 1, nil)
	c, ctx, repos := cluster.Client(t), testnode.Context(t), []string{"acme/added", "acme/started"}
	forge := (&forgetest.Forge{Kind: "gitea", Projects: repos, Public: repos}).Start(t)
	added := forge.Commit(t, repos[0], "main", map[string]string{"narwhal.yml": smallJobs + passes})
	started := forge.Commit(t, repos[1], "main", map[string]string{"narwhal.yml": smallJobs + passes})
	_, err := c.AddRepo(ctx, api.NewRepo{CloneURL: forge.CloneURL(repos[0])})
	must(t, err)
	request := api.NewBuild{Repo: repos[1], CloneURL: forge.CloneURL(repos[1]), SHA: started, Ref: "refs/heads/main"}
	_, err = c.CreateBuild(ctx, request, client.NewKey())
	must(t, err)

	for _, repo := range []string{repos[1], "acme/unknown"} {
		offered, err := c.CreatePushBase(ctx, api.NewPushBase{Repo: repo, Commits: []string{started, added}})
		if err != nil || len(offered.Chains) > 0 {
			t.Errorf("%s: offered %v, error %v", repo, offered, err)
		}
	}
	offered, err := c.CreatePushBase(ctx, api.NewPushBase{Repo: repos[0], Commits: []string{added}})
	if err != nil || len(offered.Chains) != 1 {
		t.Fatalf("offered %v, error %v", offered, err)
	}
	push := func(repo string) error {
		const body = "# v2 git bundle\n\nPACK"
		_, err := c.Push(ctx, client.Push{
			Repo: repo, SHA: added, Key: client.NewKey(), Bases: []string{offered.Chains[0].Bases[0].Bundle},
			Size: int64(len(body)), Open: func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil },
		})
		return err
	}
	if p, ok := errors.AsType[*api.Problem](push(repos[1])); !ok || p.Code != api.CodeBaseMissing {
		t.Errorf("a push to another repository got %v, want %s", p, api.CodeBaseMissing)
	}
	must(t, push(repos[0]))
}
