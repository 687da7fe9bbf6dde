package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"time"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// pageLoadScript returns a page's first paint time and transfer size once nothing has been loaded for half a second.
// It waits because a live page fetches itself again when its event stream opens. Open streams are not counted, since
// the browser reports a stream only after it ends.
const pageLoadScript = `new Promise((done) => {
  let loaded = -1;
  const look = () => {
    const files = [...performance.getEntriesByType("navigation"), ...performance.getEntriesByType("resource")];
    const paint = performance.getEntriesByName("first-contentful-paint")[0];
    if (document.readyState === "complete" && paint && files.length === loaded)
      return done({ paint: paint.startTime, bytes: files.reduce((sum, f) => sum + f.transferSize, 0) });
    loaded = files.length;
    setTimeout(look, 500);
  };
  look();
})`

// openBrowser starts Chromium and returns a tab that is signed in to the node.
func openBrowser(ctx context.Context, n *testcluster.Node) (tab context.Context, closeBrowser func() error, err error) {
	path, err := exec.LookPath("chromium")
	if err != nil {
		return nil, nil, fmt.Errorf("%w: run scripts/deps.sh chromium", err)
	}
	allocator, stop := chromedp.NewExecAllocator(ctx, append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.ExecPath(path), chromedp.NoSandbox, chromedp.DisableGPU, chromedp.Flag("disable-component-update", true),
		chromedp.Flag("disable-gpu-process-crash-limit", true))...)
	tab, closeTab := chromedp.NewContext(allocator)
	closeBrowser = func() error {
		defer stop()
		defer closeTab()
		return chromedp.Cancel(tab)
	}
	err = chromedp.Do(tab, chromedp.EmulateViewport(1280, 800),
		chromedp.Navigate(n.API), chromedp.SendKeys("#token", n.Token+"\r"), chromedp.WaitVisible(`.top nav`))
	if err != nil {
		return nil, nil, errors.Join(fmt.Errorf("sign in: %w", err), closeBrowser())
	}
	return tab, closeBrowser, nil
}

// pageLoad is the result of pageLoadScript.
type pageLoad struct {
	Paint float64 `json:"paint"`
	Bytes float64 `json:"bytes"`
}

// loadPage loads a page with an empty browser cache.
func loadPage(tab context.Context, url string) (pageLoad, error) {
	if _, err := chromedp.Call(tab, network.ClearBrowserCache, cdp.Empty{}); err != nil {
		return pageLoad{}, err
	}
	if err := chromedp.Do(tab, chromedp.Navigate(url)); err != nil {
		return pageLoad{}, err
	}
	return chromedp.Run(tab, chromedp.Evaluate[pageLoad](pageLoadScript, chromedp.EvalAwaitPromise))
}

// measurePaint loads each page ROUNDS times, interleaved, with an empty browser cache.
func measurePaint(tab context.Context, n *testcluster.Node, all []*page) error {
	rounds := envInt("ROUNDS", 7)
	logf("loading each page %d times in a browser", rounds)
	for range rounds {
		for _, p := range all {
			result, err := loadPage(tab, n.API+p.path)
			if err != nil {
				return fmt.Errorf("load %s: %w", p.path, err)
			}
			p.paintTimes, p.wireKB = append(p.paintTimes, result.Paint), append(p.wireKB, result.Bytes/1e3)
		}
	}
	return nil
}

// lineArrivalScript records the lines of a testcluster.NumberedLinesScript as they appear on a log page, up to a
// given count. For each line it records the uptime in seconds at which it was printed, and the wall-clock time in
// milliseconds at which it appeared.
const lineArrivalScript = `void (window.written = new Promise((done) => {
  const lines = [];
  new MutationObserver((changes) => {
    const now = performance.timeOrigin + performance.now();
    for (const { addedNodes } of changes)
      for (const node of addedNodes)
        if (node.nodeName === "P") lines.push([Number(node.textContent.trim().split(" ").at(-1)), now]);
    if (lines.length >= %d) done(lines);
  }).observe(document.getElementById("lines"), { childList: true, subtree: true });
}))`

// measureLiveLog follows a log of LINES lines, printed at 20 a second, in the browser. It returns the latency of
// each line in milliseconds. The print times are truncated to hundredths of a second.
func (b *bench) measureLiveLog(tab context.Context, n *testcluster.Node) (latencies []float64, err error) {
	lines, startFile := envInt("LINES", 300), filepath.Join(b.dir, "watched")
	sha, err := b.repo.Commit("watched", map[string]string{
		"narwhal.yml": "resources: {cpu: 50m, memory: 16Mi}\nsteps: [{command: " +
			strconv.Quote(testcluster.NumberedLinesScript(startFile, lines, 20)) + "}]\n",
	})
	if err != nil {
		return nil, err
	}
	build, err := b.trigger(tab, sha, "watched")
	if err != nil {
		return nil, err
	}
	if err := b.waitRunning(tab, build.ID); err != nil {
		return nil, err
	}
	logf("following a log of %d lines in a browser", lines)
	err = chromedp.Do(tab, chromedp.Navigate(fmt.Sprintf("%s/jobs/%s/log", n.API, fsm.JobID{Build: build.ID, Seq: 1})),
		chromedp.WaitVisible("#lines p"), chromedp.Evaluate[chromedp.Void](fmt.Sprintf(lineArrivalScript, lines)))
	if err != nil {
		return nil, err
	}
	if err := os.WriteFile(startFile, nil, 0o600); err != nil {
		return nil, err
	}
	arrivals, err := chromedp.Run(tab, chromedp.Evaluate[[][2]float64]("written", chromedp.EvalAwaitPromise))
	if err != nil {
		return nil, err
	}
	bootTime := float64(time.Now().UnixMicro())/1e3 - testcluster.UptimeMillis()
	for _, line := range arrivals {
		latencies = append(latencies, line[1]-bootTime-line[0]*1e3)
	}
	return latencies, nil
}
