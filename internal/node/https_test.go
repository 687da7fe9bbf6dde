package node_test

import (
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// The third node serves plain HTTP, as it would while HTTPS is turned on node by node.
func TestHTTPSCluster(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	cluster := testnode.Start(t, 3, func(c *node.Config) { c.API.TLS.Enabled = c.Name != "n3" })
	leader, secure, plain := cluster.Nodes[0], cluster.Nodes[1], cluster.Nodes[2]
	if cluster.Leader(t) != leader {
		t.Fatal("the first node is no longer the leader")
	}
	wantStatus(t, runBuild(t, secure.Client(t), smallJobs+"steps: [{command: 'true'}]\n"), fsm.Passed)
	_, err := plain.Client(t).CreateToken(testnode.Context(t), api.NewToken{Name: "a", Role: fsm.RoleReader}, client.NewKey())
	must(t, err) // a redirect to the leader would fail

	view, err := leader.Client(t).Leader(testnode.Context(t))
	must(t, err)
	if "https://"+strings.Join(view.OthersTLS, " ") != secure.API || "http://"+strings.Join(view.Others, " ") != plain.API {
		t.Errorf("the leader lists %q over HTTP and %q over HTTPS", view.Others, view.OthersTLS)
	}

	jar, err := cookiejar.New(nil)
	must(t, err)
	browser := &http.Client{Transport: localcluster.Transport(secure.Config.DataDir), Jar: jar}
	resp, err := browser.PostForm(secure.API+"/login", url.Values{"token": {secure.Token}})
	must(t, err)
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	must(t, err)
	if cookies := resp.Request.Response.Cookies(); len(cookies) == 0 || !cookies[0].Secure {
		t.Errorf("the session cookie is not Secure: %v", cookies)
	}
	if !strings.Contains(string(page), `content="`+leader.API+`"`) {
		t.Errorf("the page does not list exactly %s for failover:\n%s", leader.API, page)
	}
}
