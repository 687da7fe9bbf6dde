package e2e

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// startOIDCProvider runs testdata/oidcprovider until the test ends, and returns its issuer.
func startOIDCProvider(t *testing.T, callback string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "oidcprovider")
	if out, err := exec.CommandContext(t.Context(), "go", "build", "-C", "testdata/oidcprovider", "-o", path).CombinedOutput(); err != nil {
		t.Fatalf("build the provider: %v\n%s", err, out)
	}
	cmd := exec.CommandContext(t.Context(), path, callback)
	stdout, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() }) // the test's context has killed it
	issuer, err := bufio.NewReader(stdout).ReadString('\n')
	must(t, err)
	return strings.TrimSpace(issuer)
}

// signInAtProvider goes from narwhal's sign-in page through the provider's form, and back.
func (b *browserTab) signInAtProvider(user string) {
	b.t.Helper()
	b.click("#provider-sso")
	b.do(chromedp.SendKeys(chromedp.ID("#username"), user), chromedp.SendKeys(chromedp.ID("#password"), "password\r"))
	b.await("narwhal's page", `document.querySelector("header.top") !== null`)
}

// signInTest is the setting of TestSignIn. The browser talks only to a follower.
type signInTest struct {
	*testcluster.Cluster
	tab  *browserTab
	base string
}

// admin runs a command with the cluster's token and returns its output.
func (s signInTest) admin(t *testing.T, args ...string) string {
	t.Helper()
	return mustRun(t, []string{"NARWHAL_ADDR=" + s.Nodes[0].API, "NARWHAL_TOKEN=" + s.Nodes[0].Token}, args...)
}

func mustRun(t *testing.T, env []string, args ...string) string {
	t.Helper()
	out, stderr, code := cli(t, env, args...)
	if code != 0 {
		t.Fatalf("narwhal %q: exit status %d: %s", args, code, stderr)
	}
	return out
}

func wantOutput(t *testing.T, out, pattern string) {
	t.Helper()
	if !regexp.MustCompile(pattern).MatchString(out) {
		t.Errorf("the output does not match %q:\n%s", pattern, out)
	}
}

// capture audits the page's accessibility, and saves a screenshot if NARWHAL_SCREENSHOTS names a directory.
func (s signInTest) capture(t *testing.T, name string) {
	t.Helper()
	s.tab.wantAccessible(name)
	if dir := os.Getenv("NARWHAL_SCREENSHOTS"); dir != "" {
		shot := s.tab.get(chromedp.CaptureScreenshot())
		must(t, os.WriteFile(filepath.Join(dir, name+".png"), shot, 0o644))
	}
}

// TestSignIn signs in through a real OIDC provider, in a browser and then in the CLI.
func TestSignIn(t *testing.T) {
	t.Parallel()
	s := signInTest{Cluster: cluster(t, testcluster.Options{})}
	_, s.base = newProxy(t, follower(t, s.Cluster))
	issuer := startOIDCProvider(t, s.base+"/login/sso/callback")
	secret := filepath.Join(t.TempDir(), "secret")
	must(t, os.WriteFile(secret, []byte("secret\r\n"), 0o600))
	s.admin(t, "sign-in", "set", "sso", "--url", issuer, "--client-id", "web", "--file", secret, "--public-url", s.base)
	s.admin(t, "sign-in", "allow", "sso", "group:engineering")
	s.tab = newBrowserTab(t)
	for _, step := range []struct {
		name string
		run  func(*testing.T)
	}{
		{"closed to others", s.refuse}, {"approval", s.approve}, {"CLI", s.logInCLI}, {"revocation", s.revoke},
	} {
		if !t.Run(step.name, s.tab.subtest(step.run)) {
			break // each step needs the earlier ones
		}
	}
	s.tab.wantNoProblems()
}

func (s signInTest) refuse(t *testing.T) {
	s.tab.do(chromedp.Navigate(s.Nodes[0].API + "/repos")) // not the host of the callback
	s.tab.signInAtProvider("bob")
	s.tab.awaitTextIn("[role=alert]", "sso:bob@example.com is not allowed")
	s.capture(t, "sign-in-refused")
}

func (s signInTest) approve(t *testing.T) {
	r, c := repository(t), anyNode(t, s.Cluster)
	build := trigger(t, c, r, commit(t, r, smallJob+"jobs: {ship: {when: manual, steps: [{command: 'true'}]}}\n"))
	awaitBuild(t, c, build.ID, "a held job", func(b api.Build) bool {
		j, _ := findJob(b, "ship")
		return j.Status == fsm.Held
	})
	s.tab.signInAtProvider("alice")
	s.tab.await("the page that was first requested", `location.pathname === "/repos"`)
	s.tab.awaitTextIn("#person", "sso:alice@example.com")

	page, button := fmt.Sprintf("%s/builds/%d", s.base, build.ID), `form[action$="/approve"] button`
	s.tab.do(chromedp.Navigate(page))
	s.tab.await("no button for a reader", fmt.Sprintf(`document.querySelector(%q) === null`, button))
	s.admin(t, "sign-in", "allow", "sso", "group:engineering", "--role", "developer", "--repo", r.Name)
	s.tab.do(chromedp.Navigate(page))
	s.tab.click(button)
	wantStatus(t, awaitEnd(t, c, build.ID), fsm.Passed)
	wantOutput(t, s.admin(t, "audit"), `sso:alice@example.com +job_approved`)
}

func (s signInTest) logInCLI(t *testing.T) {
	env := []string{"HOME=" + t.TempDir()}
	cmd := exec.CommandContext(deadline(t, waitTimeout), binary, "login", s.Nodes[1].API, "--web")
	cmd.Env = env // without a display, as over ssh
	pipe, err := cmd.StderrPipe()
	must(t, err)
	must(t, cmd.Start())
	var link, code, text string
	for stderr := bufio.NewReader(pipe); link == "" || code == ""; {
		line, err := stderr.ReadString('\n')
		if text += line; err != nil {
			t.Fatalf("narwhal login: %v: %s", err, text)
		}
		link, code = regexp.MustCompile(`http://\S+/login\S+`).FindString(text), regexp.MustCompile(`\b[A-Z2-9]{4}-[A-Z2-9]{4}\b`).FindString(text)
	}
	s.tab.do(chromedp.Navigate(link))
	s.capture(t, "sign-in")
	s.tab.signInAtProvider("alice")
	s.capture(t, "cli-login")
	s.tab.submit("approve-login", "code", code)
	s.tab.awaitTextIn("#notice", "Logged in")
	rest, _ := io.ReadAll(pipe)
	if err := cmd.Wait(); err != nil {
		t.Fatalf("narwhal login: %v: %s", err, rest)
	}
	t.Logf("narwhal login:\n%s%s\nnarwhal whoami:\n%s", text, rest, mustRun(t, env, "whoami"))
	wantOutput(t, mustRun(t, env, "whoami"), `(?s)sso:alice@example.com.*sso:engineering.*developer.*reader`)
	wantOutput(t, mustRun(t, env, "session", "list"), `cli \(this one\)`)
	s.tab.follow("#person")
	s.tab.awaitTextIn("#sessions", "command line")
	s.capture(t, "account")

	mustRun(t, env, "logout")
	if out := s.admin(t, "session", "list"); strings.Contains(out, " cli ") {
		t.Errorf("the session remains after logout:\n%s", out)
	}
}

func (s signInTest) revoke(t *testing.T) {
	s.admin(t, "keys", "rotate", "--yes")
	token, err := os.ReadFile(filepath.Join(s.Nodes[0].Dir, "api-token"))
	must(t, err)
	s.Nodes[0].Token = strings.TrimSpace(string(token))
	s.admin(t, "sign-in", "allow", "sso", "email:alice@example.com", "--role", "admin")
	s.tab.do(chromedp.Navigate(s.base + "/login?back=/settings/sign-in"))
	s.tab.signInAtProvider("alice") // with the re-encrypted client secret
	for _, page := range []string{"sign-in", "sign-in-rules", "sessions"} {
		s.tab.do(chromedp.Navigate(s.base + "/settings/" + page))
		s.capture(t, "settings-"+page)
	}
	t.Logf("narwhal sign-in list:\n%s\nnarwhal session list:\n%s", s.admin(t, "sign-in", "list"), s.admin(t, "session", "list"))
	s.admin(t, "session", "revoke", "sso:alice@example.com")
	s.tab.do(chromedp.Reload(), chromedp.WaitVisible(chromedp.ID("#provider-sso")))
}
