package cli

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// login holds the state of `narwhal login`. It builds r.context: first the addresses, then the CA, then the token.
type login struct {
	remote
	fingerprint    string
	web, withToken bool
}

func loginCommand() *cobra.Command {
	var l login
	cmd := &cobra.Command{
		Use:   "login URL...",
		Short: "Log in to a cluster and save it as a context",
		Long: `Log in to a cluster. The addresses and the token are saved as a named context
in your configuration directory, and later commands use that context. Give the
URLs of several nodes to try them in turn.

If the cluster has a sign-in provider, login prints a link and a code. Open the
link in a browser on any machine, sign in, and enter the code. Otherwise an API
token comes from --token-file, NARWHAL_TOKEN, standard input or a prompt.

If the system does not trust the cluster's certificate, login shows the
fingerprint of its CA and asks whether to pin it. Compare it with the output of
"narwhal ca" on a node. In a script, set --ca-fingerprint or --ca-file.`,
		Example: `narwhal login https://ci.example.com

# Without prompts, for a cluster that runs with --tls auto
narwhal login https://rack-1:9797 --context lab --ca-file ca.pem < token`,
		Args: cobra.MinimumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error { return l.addHint(l.run(cmd, args)) },
	}
	f := cmd.Flags()
	f.StringVar(&l.contextName, "context", "", "`name` of the context (default: the host of the first URL)")
	f.StringVar(&l.token, "token", "",
		"API token; prefer standard input or --token-file, which keep it out of the process list [$NARWHAL_TOKEN]")
	f.StringVar(&l.tokenFile, "token-file", "", "read the API token from this `file`")
	f.StringVar(&l.caFile, "ca-file", "", "pin the certificate authorities in this PEM `file`")
	f.StringVar(&l.fingerprint, "ca-fingerprint", "",
		"pin the cluster's CA if it has this SHA-256 fingerprint, and fail otherwise")
	f.BoolVar(&l.web, "web", false, "sign in through a browser even if standard input is not a terminal")
	f.BoolVar(&l.withToken, "with-token", false, "ask for an API token instead of signing in through a browser")
	l.addColorFlag(cmd)
	return cmd
}

func (l *login) run(cmd *cobra.Command, args []string) error {
	if err := l.initOutput(cmd); err != nil {
		return err
	}
	previous, err := l.prepare(args)
	if err != nil {
		return err
	}
	if l.context.CA, err = l.chooseCA(cmd, previous); err != nil {
		return err
	}
	if l.context.Session, err = l.useBrowser(cmd); err != nil {
		return err
	}
	if l.context.Token, err = l.obtainToken(cmd); err != nil {
		return err
	}
	who, err := l.verifyToken(cmd.Context())
	if err != nil {
		return err
	}
	err = updateContexts(func(f *contexts.File) error {
		f.Contexts[l.contextName], f.Current = l.context, l.contextName
		return nil
	})
	if err != nil {
		return err
	}
	l.infof("logged in to %s%s; the current context is %s", l.addrs[0], who, l.contextName)
	l.warnAboutOverrides()
	return nil
}

// contextNamePattern has no length bound, because a bounded repeat of \pL takes 10 MB in every narwhal process.
var contextNamePattern = lazyregexp.New(`^[\pL\pN\[][\pL\pN._:@/\[\]-]*$`)

// prepare sets the addresses and the name of the context. It returns the saved context for the addresses, if any.
func (l *login) prepare(args []string) (previous contexts.Context, err error) {
	host := ""
	for _, arg := range args {
		u, err := parseLoginURL(arg)
		if err != nil {
			return previous, err
		}
		if u.Scheme == "http" && u.Hostname() != "localhost" && !net.ParseIP(u.Hostname()).IsLoopback() {
			l.infof("warning: %s does not use HTTPS, so the token crosses the network unencrypted", u)
		}
		host, l.addrs = cmp.Or(host, u.Host), append(l.addrs, u.String())
	}
	if len(l.contextName) > 255 || l.contextName != "" && !contextNamePattern.MatchString(l.contextName) {
		return previous, exit.Misuse("--context %q: want letters, digits, dots and dashes, such as prod", l.contextName)
	}
	file, err := loadContexts()
	if err != nil {
		return previous, err
	}
	known := file.Find(l.addrs[:1])
	l.contextName, l.context.Addrs = cmp.Or(l.contextName, known, host), l.addrs
	return file.Contexts[known], nil
}

// parseLoginURL parses the base URL of a node or a proxy. The default scheme is https.
func parseLoginURL(text string) (*url.URL, error) {
	if !strings.Contains(text, "://") {
		text = "https://" + text
	}
	u, err := url.Parse(strings.TrimRight(text, "/"))
	if err != nil || u.Hostname() == "" || u.Scheme != "http" && u.Scheme != "https" || u.User != nil ||
		u.RawQuery != "" || u.Fragment != "" {
		// The text is not repeated, because it may contain a password or a sign-in code.
		return nil, exit.Misuse("invalid URL: want one such as https://ci.example.com, without a user or a query")
	}
	return u, nil
}

// newClient returns a client for the addresses of the new context that trusts its CA.
func (l *login) newClient(token string) (*client.Client, error) {
	config := &tls.Config{}
	if l.context.CA != "" {
		config.RootCAs = certPool(l.context.CA)
	}
	return client.New(client.Config{Addrs: l.addrs, Token: token, Transport: client.NewTransport(config)})
}

// obtainToken returns the token from the browser, the flags, the environment, standard input or a prompt.
func (l *login) obtainToken(cmd *cobra.Command) (token string, err error) {
	if l.context.Session {
		return l.approveInBrowser(cmd)
	}
	if !l.hasTokenFlag() {
		l.token = os.Getenv("NARWHAL_TOKEN")
	}
	if l.hasTokenFlag() {
		token, err = l.findToken()
	} else {
		token, err = promptForToken(cmd)
	}
	if err == nil && token == "" {
		err = exit.Misuse("the token is empty; create one with `narwhal token create`, " +
			"and pass it on standard input or with --token-file")
	}
	if err == nil && strings.ContainsFunc(token, func(r rune) bool { return r <= ' ' || r > '~' }) {
		err = exit.Misuse("the token is malformed; want a single word that starts with nwa_")
	}
	return token, err
}

// promptForToken reads a token from the terminal without echo, or else from standard input.
func promptForToken(cmd *cobra.Command) (string, error) {
	const maxLen = 16 << 10 // bytes
	var typed []byte
	var err error
	if f := terminalInput(cmd); f != nil {
		fmt.Fprint(cmd.ErrOrStderr(), "API token: ")
		typed, err = term.ReadPassword(int(f.Fd()))
		fmt.Fprintln(cmd.ErrOrStderr())
	} else {
		typed, err = bufio.NewReader(io.LimitReader(cmd.InOrStdin(), maxLen)).ReadBytes('\n')
		if textfile.IsUTF16(typed) && len(typed)%2 == 1 {
			typed = typed[:len(typed)-1] // the first byte of a line feed
		}
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return "", fmt.Errorf("read token: %w", err)
	}
	return textfile.Token(typed), nil
}

// verifyToken asks the cluster whose token the context has, and returns a phrase such as " as ci (developer)".
func (l *login) verifyToken(ctx context.Context) (string, error) {
	c, err := l.newClient(l.context.Token)
	if err != nil {
		return "", err
	}
	who, err := c.Whoami(ctx)
	p, _ := errors.AsType[*api.Problem](err)
	switch {
	case p != nil && p.Code == api.CodeNotFound: // an older node, which checks the token before it looks for the route
		return "", nil
	case p != nil && p.Status == http.StatusUnauthorized:
		return "", fmt.Errorf("login failed: %s", p.Detail)
	case err != nil:
		return "", err
	}
	if who.PersonID != "" {
		return " as " + who.Name, nil // a person can have several roles
	}
	return fmt.Sprintf(" as %s (%s)", who.Name, who.Role), nil
}

// warnAboutOverrides names the environment variables that take precedence over the current context.
func (r *remote) warnAboutOverrides() {
	for _, name := range []string{
		"NARWHAL_CONTEXT", "NARWHAL_ADDR", "NARWHAL_DATA_DIR", "NARWHAL_TOKEN", "NARWHAL_TOKEN_FILE", "NARWHAL_CA_FILE",
	} {
		if os.Getenv(name) != "" {
			r.infof("note: %s is set and takes precedence over the current context", name)
		}
	}
}
