package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// remote holds the API client and the output settings of one command.
type remote struct {
	addrs     []string
	token     string
	tokenFile string
	dataDir   string
	caFile    string
	color     string
	json      bool
	template  string

	timestamps bool // print the time before each log line

	contextName string           // --context, or the context that was selected; empty if none applies
	context     contexts.Context // the zero value if none applies
	transport   *http.Transport

	client *client.Client
	out    terminal.Stream // standard output, for data
	err    terminal.Stream // standard error, for everything else
	tmpl   *template.Template
	live   *terminal.Live // the progress line on err

	emptyTokenFile bool // --token-file was empty; used to explain a 401 response
}

// connectionFlags are the only flags that client commands read from the environment. Others would collide with the
// variables that narwhal sets inside a job, such as NARWHAL_NODE.
var connectionFlags = []string{"addr", "token", "token-file", "data-dir", "context", "ca-file"}

// command turns cmd into a command that calls a node's API. It adds the connection flags and --color, and calls run
// once r.client is ready.
func (r *remote) command(cmd *cobra.Command, run func(ctx context.Context, args []string) error) *cobra.Command {
	r.addColorFlag(cmd)
	help.AddSection(cmd.Flags(), "Connection flags", func(f *pflag.FlagSet) {
		f.StringSliceVar(&r.addrs, "addr", []string{"http://127.0.0.1:9797"},
			"`URL` of a node; repeat it to try several in turn")
		f.StringVar(&r.token, "token", "",
			"API token; prefer the environment variable or --token-file, which keep it out of the process list")
		f.StringVar(&r.tokenFile, "token-file", "",
			"read the API token from this `file` (default: api-token in --data-dir)")
		f.StringVar(&r.dataDir, "data-dir", "/var/lib/narwhal",
			"data `directory` of the node on this host, which has its address and token")
		f.StringVar(&r.contextName, "context", "",
			"`name` of a context from \"narwhal login\"; the other flags override it (default: the current context)")
		f.StringVar(&r.caFile, "ca-file", "", "trust only the certificate authorities in this PEM `file`")
		for _, name := range connectionFlags {
			f.Lookup(name).Usage += " [$" + flags.Variable(name) + "]"
		}
	})
	r.addCompletion(cmd)
	_ = cmd.RegisterFlagCompletionFunc("context", func(
		cmd *cobra.Command, _ []string, prefix string,
	) ([]string, cobra.ShellCompDirective) {
		return completeContexts(cmd, nil, prefix)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		if err := r.connect(cmd); err != nil {
			return err
		}
		defer r.live.Clear()
		return r.addHint(run(cmd.Context(), args))
	}
	return cmd
}

// readConnectionVariables sets the connection flags that were not given from the environment.
func readConnectionVariables(cmd *cobra.Command) error {
	for _, name := range connectionFlags {
		value, set := os.LookupEnv(flags.Variable(name))
		if f := cmd.Flags().Lookup(name); set && value != "" && !f.Changed {
			if err := cmd.Flags().Set(name, value); err != nil {
				return exit.Misuse("%s: %w", flags.Variable(name), err)
			}
		}
	}
	return nil
}

func (r *remote) connect(cmd *cobra.Command) error {
	if err := readConnectionVariables(cmd); err != nil {
		return err
	}
	if err := r.selectContext(cmd); err != nil {
		return err
	}
	token, err := r.findToken()
	if err != nil {
		return err
	}
	config, err := r.configureTLS(cmd)
	if err != nil {
		return err
	}
	r.transport = client.NewTransport(config)
	return r.useToken(token)
}

// useToken creates r.client. It keeps the open connections of an earlier client.
func (r *remote) useToken(token string) (err error) {
	if r.client, err = client.New(client.Config{Addrs: r.addrs, Token: token, Transport: r.transport}); err != nil {
		return exit.Misuse("--addr: %w", err)
	}
	return nil
}

func (r *remote) findToken() (string, error) {
	if r.token != "" {
		return textfile.Token([]byte(r.token)), nil // NARWHAL_TOKEN=$(cat file) keeps a BOM and a CR
	}
	if r.tokenFile != "" {
		token, err := flags.ReadSecret(r.tokenFile)
		if err != nil {
			return "", cmp.Or(notJoinedError(filepath.Dir(r.tokenFile)), fmt.Errorf("--token-file: %w", err))
		}
		r.emptyTokenFile = token == ""
		return token, nil
	}
	if r.contextName != "" {
		return r.context.Token, nil
	}
	path := filepath.Join(r.dataDir, "api-token")
	token, err := flags.ReadSecret(path)
	switch {
	case err == nil:
		return token, nil
	case errors.Is(err, os.ErrPermission):
		return "", fmt.Errorf("no permission to read the API token in %s; run the command with sudo, or use --token-file", path)
	default:
		if err := notJoinedError(r.dataDir); err != nil {
			return "", err
		}
		return "", fmt.Errorf("no API token in %s; on a node's host, set --data-dir; "+
			"on another host, run `narwhal login URL`, or use --token-file or NARWHAL_TOKEN", path)
	}
}

// notJoinedError returns an error if dir is the data directory of a node that is waiting to join, and nil otherwise.
func notJoinedError(dir string) error {
	reason, _ := os.ReadFile(filepath.Join(dir, "join-error"))
	if len(reason) == 0 {
		return nil
	}
	return fmt.Errorf("the node in %s has not joined a cluster yet: %s\n"+
		"check that the hosts in its --join are running and reachable; the node keeps trying", dir, reason)
}

// addHint adds advice to connection and authentication errors.
func (r *remote) addHint(err error) error {
	var p *api.Problem
	rejected, _ := errors.AsType[*tls.CertificateVerificationError](err)
	_, notTLS := errors.AsType[tls.RecordHeaderError](err)
	switch {
	case err == nil:
		return nil
	case rejected != nil:
		return fmt.Errorf("%w\n%s", err, r.certificateHint(rejected))
	case notTLS || errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w\nthe node does not serve HTTPS; start it with --tls, or use http://", err)
	case errors.Is(err, client.ErrUnreachable):
		return fmt.Errorf("%w\ncheck that `narwhal node` is running there, "+
			"or select another node with --addr or NARWHAL_ADDR", err)
	case errors.As(err, &p) && p.Status == http.StatusUnauthorized:
		if r.emptyTokenFile {
			return fmt.Errorf("--token-file %s is empty: %w", r.tokenFile, err)
		}
		if r.contextName != "" && !r.hasTokenFlag() {
			return fmt.Errorf("%w; to replace the token of context %s, run `narwhal login %s`",
				err, r.contextName, strings.Join(r.context.Addrs, " "))
		}
		return fmt.Errorf("%w; set the token with --token-file or NARWHAL_TOKEN", err)
	}
	return err
}
