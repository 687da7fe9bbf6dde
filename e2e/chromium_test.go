package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/chromedp/cdproto"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/input"
	"github.com/chromedp/cdproto/log"
	"github.com/chromedp/cdproto/network"
	"github.com/chromedp/cdproto/runtime"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// browserTab is a browser with one page open.
type browserTab struct {
	t   *testing.T
	ctx context.Context

	mu       sync.Mutex
	problems []string // script exceptions and Content-Security-Policy violations
}

// newBrowserTab starts Chromium, with narwhal.test resolving to this host. Browsers treat loopback as a secure
// context, as they do TLS. The extra name lets a test reach a node outside a secure context, as users do.
func newBrowserTab(t *testing.T, extra ...chromedp.ExecAllocatorOption) *browserTab {
	t.Helper()
	needs.Packages(t, "chromium")
	path, err := exec.LookPath("chromium")
	if err != nil {
		t.Fatalf("%v: run scripts/deps.sh chromium", err)
	}
	profile := t.TempDir()
	output := &tailBuffer{}
	var browser *exec.Cmd
	options := append(chromedp.DefaultExecAllocatorOptions[:],
		chromedp.CombinedOutput(output), chromedp.Flag("disable-gpu-process-crash-limit", true), // or it exits on a busy machine
		chromedp.ExecPath(path), chromedp.UserDataDir(profile), chromedp.NoSandbox, chromedp.DisableGPU,
		chromedp.Flag("disable-component-update", true), chromedp.Flag("host-resolver-rules", "MAP narwhal.test 127.0.0.1"),
		chromedp.Flag("allow-pre-commit-input", true), // or input is dropped before the first frame
		chromedp.StartTimeout(waitTimeout),
		chromedp.ModifyCmdFunc(func(cmd *exec.Cmd) {
			browser, cmd.SysProcAttr = cmd, &syscall.SysProcAttr{Setpgid: true}
			cmd.Path, cmd.Args = "/proc/self/exe", append([]string{browserLauncher}, cmd.Args...)
		}),
	)
	allocator, stop := chromedp.NewExecAllocator(t.Context(), append(options, extra...)...)
	ctx, closeTab := chromedp.NewContext(allocator)
	b := &browserTab{t: t, ctx: ctx}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the browser's last output:\n%s", output)
		}
		if err := chromedp.Cancel(ctx); err != nil && ctx.Err() == nil {
			t.Errorf("close the browser: %v", err)
		}
		closeTab()
		stop()
		if browser != nil && browser.Process != nil {
			// A child process that outlives the browser would create its profile again.
			_ = syscall.Kill(-browser.Process.Pid, syscall.SIGKILL) // fails only if none is left
		}
		cleanupCtx, cancel := context.WithTimeout(context.Background(), waitTimeout) // the test's context has ended
		defer cancel()
		if err := testcluster.Await(cleanupCtx, "the browser's child processes to release its profile",
			func(context.Context) (bool, error) {
				err := os.RemoveAll(profile)
				return err == nil, err
			}); err != nil {
			t.Error(err)
		}
	})
	// The first call starts the browser, which lives as long as the context passed to it.
	if err := chromedp.Do(ctx); err != nil {
		t.Fatalf("start the browser: %v", err)
	}
	err = chromedp.Listen(ctx, func(event any) {
		switch e := event.(type) {
		case *runtime.EventExceptionThrown:
			b.addProblem("uncaught exception: " + (&chromedp.ExceptionError{ExceptionDetails: e.ExceptionDetails}).Error())
		case *log.EventEntryAdded:
			// Ignore network errors, because tests cut connections on purpose.
			if e.Entry.Source == log.EntrySourceSecurity || e.Entry.Source == log.EntrySourceJavascript {
				b.addProblem(fmt.Sprintf("%s: %s", e.Entry.Source, e.Entry.Text))
			}
		}
	})
	must(t, err)
	b.do(chromedp.EmulateViewport(1280, 800))
	return b
}

// tailBuffer keeps the end of the browser's output. String omits the D-Bus errors that a host without a desktop
// causes.
type tailBuffer struct {
	mu   sync.Mutex
	text []byte
}

func (b *tailBuffer) Write(data []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.text = append(b.text, data...)
	b.text = b.text[max(0, len(b.text)-(16<<10)):]
	return len(data), nil
}

func (b *tailBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	lines := slices.DeleteFunc(strings.Split(string(b.text), "\n"), func(line string) bool { return strings.Contains(line, "dbus") })
	return strings.Join(lines, "\n")
}

func (b *browserTab) addProblem(text string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.problems = append(b.problems, text)
}

// wantNoProblems reports each script exception and policy violation as an error.
func (b *browserTab) wantNoProblems() {
	b.t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, p := range b.problems {
		b.t.Errorf("browser error: %s", p)
	}
}

// subtest wraps run so that the tab reports its failures to the subtest.
func (b *browserTab) subtest(run func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		parent := b.t
		b.t = t
		defer func() {
			if t.Failed() {
				b.logPage()
			}
			b.t = parent
		}()
		run(t)
	}
}

// logPage logs the URL and the text of the current page, to help diagnose a failure.
func (b *browserTab) logPage() {
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	location, locationErr := chromedp.Run(ctx, chromedp.Location())
	text, textErr := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
	if err := errors.Join(locationErr, textErr); err != nil {
		b.t.Logf("read the page: %v", err)
	}
	b.t.Logf("the browser is at %s:\n%s", location, text[:min(len(text), 4000)])
}

// browserStep is an action without a result.
type browserStep = chromedp.Action[chromedp.Void]

func (b *browserTab) do(steps ...browserStep) {
	b.t.Helper()
	b.get(chromedp.Steps(steps...))
}

// get runs an action and returns its result.
func (b *browserTab) get[T any](action chromedp.Action[T]) T {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	result, err := chromedp.Run(ctx, action)
	if err != nil {
		b.t.Fatal(err)
	}
	return result
}

// runScript evaluates JavaScript and ignores its value.
func runScript(script string) browserStep { return chromedp.Evaluate[chromedp.Void](script) }

// cdpCommand sends a command of the DevTools protocol.
func cdpCommand[P any](command cdp.Command[P, cdp.Empty], params P) browserStep {
	return chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, command, params)
		return err
	})
}

// insertText enters text into the focused field without key events.
func insertText(text string) browserStep {
	return cdpCommand(input.InsertText, input.InsertTextParams{Text: text})
}

// click clicks an element. It retries if a live update replaces the element after it was found.
func (b *browserTab) click(selector string) {
	b.t.Helper()
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	for {
		err := chromedp.Do(ctx, chromedp.Click(chromedp.CSS(selector)))
		var protocolErr *cdproto.Error
		switch {
		case err == nil:
			return
		case ctx.Err() != nil || !errors.As(err, &protocolErr) && !errors.Is(err, chromedp.ErrInvalidDimensions):
			b.t.Fatalf("click on %s: %v", selector, err)
		}
	}
}

// await waits until the page has loaded and a JavaScript expression is true. It keeps waiting across navigations.
func (b *browserTab) await(description, expression string) {
	b.t.Helper()
	expression = `document.readyState === "complete" && (` + expression + `)`
	ctx, cancel := context.WithTimeout(b.ctx, waitTimeout)
	defer cancel()
	for {
		err := chromedp.Do(ctx, chromedp.Poll[chromedp.Void](expression, chromedp.WithPollingTimeout(waitTimeout)))
		var protocolErr *cdproto.Error // the tab navigated to another page
		switch {
		case err == nil:
			return
		case ctx.Err() != nil || !errors.As(err, &protocolErr):
			b.t.Fatalf("wait for %s: %v", description, err)
		}
	}
}

// eval returns the value of a JavaScript expression.
func eval[T any](b *browserTab, expression string) T {
	b.t.Helper()
	return b.get(chromedp.Evaluate[T](expression))
}

// signIn opens the web UI at the given URL and signs in with the node's token.
func (b *browserTab) signIn(baseURL string, n *testcluster.Node) {
	b.t.Helper()
	b.signInWithToken(baseURL, n.Token)
}

func (b *browserTab) signInWithToken(baseURL, token string) {
	b.t.Helper()
	b.do(chromedp.Navigate(baseURL), chromedp.SendKeys("#token", token+"\r"), chromedp.WaitVisible(`.top nav`))
}

// forgetSession deletes the browser's cookies. It closes the page first, because a live page that loses its session
// navigates to the sign-in form, which would race with the next navigation.
func (b *browserTab) forgetSession() {
	b.t.Helper()
	b.do(chromedp.Navigate("about:blank"), cdpCommand(network.ClearBrowserCookies, cdp.Empty{}))
}

// tcpProxy forwards connections to a node. A test can cut them.
type tcpProxy struct {
	ln     net.Listener
	target string
	wg     sync.WaitGroup

	mu     sync.Mutex
	conns  map[net.Conn]bool
	closed bool
}

// newProxy starts a proxy to n, and returns it and its URL for the browser.
func newProxy(t *testing.T, n *testcluster.Node) (*tcpProxy, string) {
	t.Helper()
	ln, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	u, err := url.Parse(n.API)
	must(t, err)
	p := &tcpProxy{ln: ln, target: u.Host, conns: map[net.Conn]bool{}}
	p.wg.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return // the listener is closed
			}
			p.wg.Go(func() { p.forward(c) })
		}
	})
	t.Cleanup(func() {
		_ = ln.Close()
		p.cut(true)
		p.wg.Wait()
	})
	_, port, err := net.SplitHostPort(ln.Addr().String())
	must(t, err)
	return p, "http://narwhal.test:" + port
}

func (p *tcpProxy) forward(c net.Conn) {
	defer c.Close()
	upstream, err := (&net.Dialer{}).Dial("tcp", p.target)
	if err != nil {
		return // the node is down; the browser sees a closed connection
	}
	defer upstream.Close()
	p.mu.Lock()
	p.conns[c], p.conns[upstream] = true, true
	closed := p.closed
	p.mu.Unlock()
	defer func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.conns, c)
		delete(p.conns, upstream)
	}()
	if closed {
		return
	}
	var copier sync.WaitGroup
	copier.Go(func() {
		_, _ = io.Copy(c, upstream) // returns when the connection closes
		_ = c.Close()
	})
	_, _ = io.Copy(upstream, c)
	_ = upstream.Close()
	copier.Wait()
}

// cut closes the open connections and returns their number. If permanent is true, it also rejects future
// connections.
func (p *tcpProxy) cut(permanent bool) int {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = permanent
	for c := range p.conns {
		_ = c.Close()
	}
	return len(p.conns)
}

// press sends a key press as a user would, so the page's handler can prevent the character from being typed.
func (b *browserTab) press(key string) {
	b.t.Helper()
	b.do(cdpCommand(input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: kb.KeyDown, Key: key, Text: key}),
		cdpCommand(input.DispatchKeyEvent, input.DispatchKeyEventParams{Type: kb.KeyUp, Key: key}))
}

// text returns the trimmed text of each element that matches selector.
func (b *browserTab) text(selector string) (out []string) {
	b.t.Helper()
	for _, s := range eval[[]string](b, fmt.Sprintf(`[...document.querySelectorAll(%q)].map((e) => e.textContent)`, selector)) {
		out = append(out, strings.TrimSpace(s))
	}
	return out
}
