package node_test

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/replica"
)

// TestRecoverWithHistory recovers a cluster that has an archived build. If the recovered node lacks the segment, it
// must get it from a former voter that rejoins.
func TestRecoverWithHistory(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	for name, hasSegment := range map[string]bool{"own segment": true, "missing segment": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := testnode.Start(t, 3, func(cfg *node.Config) { cfg.Cluster.HistoryWindow = 1 })
			archived := runBuild(t, c.Client(t), artifactPipeline)
			archiveBuild(t, c, archived.ID)
			survivor := c.Leader(t)
			c.Stop(t)
			dir := survivor.Config.DataDir
			if !hasSegment {
				must(t, os.RemoveAll(filepath.Join(dir, "history")))
			}
			_, err := cluster.Recover(cluster.Config{DataDir: dir}, replica.New(), slog.New(slog.DiscardHandler))
			must(t, err)
			survivor.Start(t)
			c.WaitReady(t)
			if next := runBuild(t, c.Client(t), artifactPipeline); next.ID <= archived.ID || next.Status != fsm.Passed {
				t.Errorf("after the recovery, build %d has the status %s", next.ID, next.Status)
			}
			for _, n := range c.Nodes {
				if !hasSegment && n != survivor {
					n.Start(t)
				}
			}
			testnode.Await(t, "the archived build", func(ctx context.Context) (bool, error) {
				b, err := survivor.Client(t).Build(ctx, archived.ID)
				return err == nil && b.SHA == archived.SHA && b.Status == fsm.Passed, err
			})
			wantAudited(t, c, fsm.AuditClusterRecovered, "admin: "+auditName(survivor))
		})
	}
}

func TestRecoveryEndsBrowserSessions(t *testing.T) {
	t.Parallel()
	c := testnode.Start(t, 1, nil)
	n := c.Nodes[0]
	jar, err := cookiejar.New(nil)
	must(t, err)
	browser := &http.Client{Jar: jar}
	status := func(resp *http.Response, err error) int {
		must(t, err)
		must(t, resp.Body.Close())
		return resp.StatusCode
	}
	wantSession := func(when string, want int) {
		t.Helper()
		if got := status(browser.Get(n.API + "/api/v1/tokens")); got != want {
			t.Errorf("%s: got the status %d, want %d", when, got, want)
		}
	}
	status(browser.PostForm(n.API+"/login", url.Values{"token": {n.Token}}))
	wantSession("before the recovery", http.StatusOK)
	c.Stop(t)
	_, err = cluster.Recover(cluster.Config{DataDir: n.Config.DataDir}, replica.New(), slog.New(slog.DiscardHandler))
	must(t, err)
	n.Start(t)
	c.WaitReady(t)
	wantSession("after the recovery", http.StatusUnauthorized)
	status(browser.PostForm(n.API+"/login", url.Values{"token": {n.Token}}))
	wantSession("after a new sign-in", http.StatusOK)
	browser.CloseIdleConnections()
}
