package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// foreignSite is a web site on another origin, which anyone could control.
type foreignSite struct {
	url string

	mu       sync.Mutex
	referers []string // of the requests for its page
}

func newForeignSite(t *testing.T) *foreignSite {
	t.Helper()
	s := &foreignSite{}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/" {
			http.NotFound(w, r) // the browser also requests an icon
			return
		}
		s.mu.Lock()
		s.referers = append(s.referers, r.Referer())
		s.mu.Unlock()
		w.Header().Set("Content-Type", "text/html")
		_, _ = io.WriteString(w, "<!doctype html><title>another site</title>")
	}))
	t.Cleanup(server.Close)
	s.url = server.URL + "/"
	return s
}

func (s *foreignSite) seenReferers() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return append([]string{}, s.referers...)
}

// enableScripts turns the page's scripts on or off. The test's own scripts run either way.
func (b *browserTab) enableScripts(on bool) {
	b.do(cdpCommand(emulation.SetScriptExecutionDisabled, emulation.SetScriptExecutionDisabledParams{Value: !on}))
}

// awaitText waits until the page shows text. It keeps waiting across navigations, and works with the page's scripts
// turned off.
func (b *browserTab) awaitText(text string) {
	b.t.Helper()
	await(b.t, fmt.Sprintf("a page that shows %q", text), func(ctx context.Context) (bool, error) {
		shown, err := chromedp.Run(b.ctx, chromedp.Evaluate[string](`document.body?.innerText ?? ""`))
		return err == nil && strings.Contains(shown, text), err
	})
}

// crossSiteRequests is a script that sends a node writes and reads with the signed-in user's cookies, in every way
// that a page on another site can. It returns the responses that it was able to read.
const crossSiteRequests = `(async (node, build, id) => {
  const read = [];
  const ask = async (path, options) => {
    try {
      const answer = await fetch(node + path, { credentials: "include", ...options });
      if (answer.type !== "opaque") read.push(path + ": " + (await answer.text()).slice(0, 200));
    } catch {} // the browser keeps the answer to itself
  };
  const changes = ["/builds/" + build + "/cancel", "/nodes/" + id + "/drain", "/api/v1/builds/" + build + "/cancel", "/api/v1/nodes/" + id + "/drain", "/logout"];
  for (const path of changes) {
    await ask(path, { method: "POST", mode: "no-cors" });
    await ask(path, { method: "POST", mode: "no-cors", body: new URLSearchParams({ key: "k" }) });
    await ask(path, { method: "POST", headers: { "Content-Type": "application/json" }, body: "{}" });
  }
  for (const path of ["/", "/api/v1/builds", "/api/v1/nodes"]) await ask(path, {});
  return read;
})`

// crossSite checks that a page on another origin cannot read or change anything while the browser is signed in. If
// that page is on the same host, each of its requests carries the session cookie, because cookies ignore ports.
func crossSite(t *testing.T, b *browserTab, n *testcluster.Node, tainted taintedBuilds) {
	s := newForeignSite(t)
	for _, origin := range []string{s.url, strings.Replace(s.url, "127.0.0.1", "narwhal.test", 1)} {
		b.do(chromedp.Navigate(origin))
		script := fmt.Sprintf("%s(%q, %d, %q)", crossSiteRequests, n.API, tainted.runningBuild, n.ID)
		read := b.get(chromedp.Evaluate[[]string](script, chromedp.EvalAwaitPromise))
		if len(read) > 0 {
			t.Errorf("a page at %s was able to read %q", origin, read)
		}
		b.do(runScript(fmt.Sprintf(`(() => {
  const form = document.createElement("form");
  form.method = "post";
  form.action = "%s/builds/%d/cancel";
  document.body.append(form);
  form.submit();
})()`, n.API, tainted.runningBuild)))
		if origin == s.url {
			b.awaitText("session cookies are valid only on narwhal's own pages") // the cookie was sent but rejected
		} else {
			b.awaitText("API token")
		}
	}
	build, err := tainted.c.BuildConsistent(deadline(t, waitTimeout), tainted.runningBuild)
	must(t, err)
	wantStatus(t, build, fsm.Running)
	nodes, err := tainted.c.Nodes(deadline(t, waitTimeout))
	must(t, err)
	for _, node := range nodes {
		if node.Drained {
			t.Errorf("%s was drained", node.Name)
		}
	}
	// A link from another site, such as a forge's link to a build, keeps the user signed in.
	b.do(chromedp.Navigate(strings.Replace(s.url, "127.0.0.1", "narwhal.test", 1)))
	b.do(runScript(fmt.Sprintf(`location.href = "%s/builds/%d"`, n.API, tainted.runningBuild)))
	b.awaitText("Overview")
	b.click("#cancel-build")
	b.awaitText("canceled by admin") // allowed from narwhal's own page
}
