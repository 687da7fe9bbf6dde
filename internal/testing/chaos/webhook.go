package chaos

import (
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// pushBranch creates a branch for the request, reports it to one node after another until one accepts it, and waits for its
// build. It never reports the commit again after that, so the run fails if an accepted commit is lost.
func (l *load) pushBranch(ctx context.Context, req *buildRequest) error {
	call, branch, sha := now(), fmt.Sprintf("load-%d", req.index), l.shas[req.labels][req.pipeline]
	if _, err := l.repo.Git("branch", branch, sha); err != nil {
		return err
	}
	body := fmt.Sprintf(`{"repo":%q,"clone_url":%q,"commit":%q,"ref":%q}`, repoName, l.repo.URL(), sha, branch)
	ctx, cancel := context.WithTimeout(ctx, drainTimeout)
	defer cancel()
	next := req.index
	err := testcluster.Await(ctx, "a node to accept "+branch, func(ctx context.Context) (bool, error) {
		next++
		err := l.postCommit(ctx, l.addrs[next%len(l.addrs)], body)
		return err == nil, err
	})
	if err != nil {
		return err
	}
	return testcluster.Await(ctx, "the build of the accepted branch "+branch, func(ctx context.Context) (bool, error) {
		c, err := l.newClient(requestTimeout)
		if err != nil {
			return false, err
		}
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		page, err := c.Builds(ctx, client.Filter{Repo: repoName, Branch: branch})
		if err != nil || len(page.Builds) == 0 {
			return false, err
		}
		// A list can be stale, so the history gets only the build's ID from it.
		l.record(req, operation{kind: "create", call: call}, api.Build{ID: page.Builds[0].ID})
		return true, nil
	})
}

func (l *load) postCommit(ctx context.Context, addr, body string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, addr+"/commit", strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Authorization", "Bearer "+l.token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusAccepted {
		return fmt.Errorf("POST /commit: %s", resp.Status)
	}
	return nil
}
