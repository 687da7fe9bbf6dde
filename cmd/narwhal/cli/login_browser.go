package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
)

const (
	approvalTimeout = 10 * time.Minute
	approvalPoll    = 2 * time.Second
	revokeTimeout   = 10 * time.Second
)

// useBrowser reports whether login should go through the browser. By default it does if a person is at the terminal,
// no token was given, and the cluster has a sign-in provider.
func (l *login) useBrowser(cmd *cobra.Command) (bool, error) {
	switch {
	case l.web && (l.withToken || l.hasTokenFlag()):
		return false, exit.Misuse("--web cannot be combined with --with-token, --token or --token-file")
	case !l.web && (l.withToken || l.hasTokenFlag() || os.Getenv("NARWHAL_TOKEN") != "" || terminalInput(cmd) == nil):
		return false, nil
	}
	c, err := l.newClient("")
	if err != nil {
		return false, err
	}
	options, err := c.SignInOptions(cmd.Context())
	switch {
	case err != nil && !isUnauthorized(err): // an older node requires a token for unknown routes
		return false, err
	case l.web && len(options.Providers) == 0:
		return false, errors.New("the cluster has no sign-in provider with a rule; " +
			"log in with an API token, or ask an admin to run `narwhal sign-in set` and `narwhal sign-in allow`")
	}
	return len(options.Providers) > 0, nil
}

// approveInBrowser generates a token, and waits until a person has made it a session. The browser can be on any
// machine, because it never connects to this process.
func (l *login) approveInBrowser(cmd *cobra.Command) (token string, err error) {
	token = access.TokenPrefix + rand.Text() + rand.Text()
	c, err := l.newClient(token)
	if err != nil {
		return "", err
	}
	// The link starts at the sign-in page, so that the session gets its full lifetime and the current roles.
	request := api.NewCLILogin(token)
	link := l.addrs[0] + "/login?back=" + url.QueryEscape(api.CLILoginPath+request.Key)
	fmt.Fprintf(cmd.ErrOrStderr(), "Open this link in a browser on any machine, and sign in:\n\n  %s\n\n"+
		"Then enter the code %s. Waiting for that...\n", link, request.Code)
	if hasDisplay() && terminalInput(cmd) != nil {
		openBrowser(link)
	}
	return token, awaitApproval(cmd.Context(), c)
}

func hasDisplay() bool {
	return os.Getenv("SSH_CONNECTION") == "" &&
		(runtime.GOOS != "linux" || os.Getenv("DISPLAY") != "" || os.Getenv("WAYLAND_DISPLAY") != "")
}

// openBrowser does not wait, because the command can run until the browser exits. If it fails, the user has the link.
func openBrowser(link string) {
	cmd := exec.Command("xdg-open", link)
	switch runtime.GOOS {
	case "darwin":
		cmd = exec.Command("open", link)
	case "windows":
		cmd = exec.Command("rundll32", "url.dll,FileProtocolHandler", link)
	}
	if cmd.Start() == nil {
		_ = cmd.Process.Release()
	}
}

func awaitApproval(ctx context.Context, c *client.Client) error {
	timeout := time.After(approvalTimeout)
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-timeout:
			return errors.New("the login was not approved within ten minutes; run `narwhal login` again")
		case <-time.After(approvalPoll):
		}
		if _, err := c.Whoami(ctx); !isUnauthorized(err) {
			return err
		}
	}
}

// revokeSession ends the session of a context, if its token is one that came from the browser.
func revokeSession(ctx context.Context, saved contexts.Context) error {
	if !saved.Session {
		return nil
	}
	l := login{remote: remote{addrs: saved.Addrs, context: saved}}
	c, err := l.newClient(saved.Token)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, revokeTimeout)
	defer cancel()
	if err := c.RevokeSession(ctx, api.CurrentSession); !isUnauthorized(err) { // otherwise it has already ended
		return err
	}
	return nil
}
