package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/textfile"
	"github.com/codepr/narwhal/joblog/mask"
)

func secretCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "secret",
		Short: "Manage secrets",
		Long:  `Manage the secrets that jobs can use. They are stored encrypted.`,
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(secretSet(), secretRestrict(), secretList(), secretRemove())
	return cmd
}

// valueFlags select the scope and the source of a value that must not appear on the command line.
type valueFlags struct{ repo, file string }

func (v *valueFlags) register(cmd *cobra.Command) {
	cmd.Flags().StringVar(&v.repo, "repo", "",
		"restrict to this `repository`, or to a pattern such as acme/** (default: all repositories)")
	cmd.Flags().StringVar(&v.file, "file", "", "read the value from this `file` (default: standard input)")
}

// read returns a secret or a password, without a byte order mark or final newline. Other whitespace is kept, because
// it may be part of the value. If a single-line value starts or ends with whitespace, read prints a warning.
func (v *valueFlags) read(cmd *cobra.Command) (string, error) {
	value, err := v.decode(cmd)
	if err != nil {
		return "", err
	}
	if !utf8.ValidString(value) { // the request is JSON, which would replace the invalid bytes
		return "", errors.New("the value is not valid UTF-8, so it cannot be stored unchanged; " +
			"convert text to UTF-8, or encode binary data with base64 and decode it in the job")
	}
	if trimmed := textfile.Token([]byte(value)); trimmed != value && !strings.Contains(trimmed, "\n") {
		fmt.Fprintln(cmd.ErrOrStderr(), "narwhal: warning: the value starts or ends with whitespace, which is stored "+
			"as part of it; if that is a mistake, remove it and set the value again")
	}
	return value, nil
}

// readToken reads a token, and removes surrounding whitespace.
func (v *valueFlags) readToken(cmd *cobra.Command) (string, error) {
	value, err := v.decode(cmd)
	return textfile.Token([]byte(value)), err
}

func (v *valueFlags) decode(cmd *cobra.Command) (string, error) {
	var in io.Reader = cmd.InOrStdin()
	if v.file != "" {
		f, err := os.Open(v.file)
		if err != nil {
			return "", fmt.Errorf("--file: %w", err)
		}
		defer func() { _ = f.Close() }()
		in = f
	} else if f, ok := in.(*os.File); ok {
		if info, err := f.Stat(); err == nil && info.Mode()&os.ModeCharDevice != 0 {
			fmt.Fprintln(cmd.ErrOrStderr(), "narwhal: type the value, then press Ctrl-D on an empty line")
		}
	}
	const maxSize = 1 << 20
	data, err := io.ReadAll(io.LimitReader(in, maxSize))
	if err != nil {
		return "", fmt.Errorf("read value: %w", err)
	}
	value := strings.TrimSuffix(strings.TrimSuffix(string(textfile.Decode(data)), "\n"), "\r")
	if value == "" {
		return "", errors.New("the value is empty")
	}
	return value, nil
}

func secretSet() *cobra.Command {
	var r remote
	var v valueFlags
	var limits secretFlags
	cmd := &cobra.Command{
		Use:   "set NAME",
		Short: "Create or replace a secret",
		Long: `Create or replace a secret. The value is read from standard input or --file, so
that it does not appear in the process list. A job that lists the secret in its
pipeline file receives it as an environment variable.

Anyone who can push a branch can read a secret, unless you restrict it. If you
replace a value, the secret keeps its restriction.

` + refsHelp + "\n\n" + imagesHelp,
		Example: `narwhal secret set DEPLOY_TOKEN --repo acme/api < token
narwhal secret set NPM_TOKEN --repo acme/api --refs 'main,v*' --events push,tag
narwhal secret set S3_KEY --repo acme/api --images plugins/s3 < key
narwhal secret set DB_URL --repo acme/api --environment production < url
pass show ci/chat | narwhal secret set CHAT_URL`,
		Args: cobra.ExactArgs(1),
	}
	v.register(cmd)
	addEnvironmentFlag(cmd)
	limits.register(cmd)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		key, keyErr := secretKey(cmd, args[0])
		change, err := limits.change(cmd)
		if err = cmp.Or(keyErr, err); err != nil {
			return err
		}
		value, err := v.read(cmd)
		if err != nil {
			return err
		}
		if err := r.client.StoreSecret(ctx, key, api.SecretChange{Value: value, RestrictionChange: change}); err != nil {
			return err
		}
		scope := secretScope(key.Repo)
		if key.Environment != "" {
			scope = "environment " + key.Environment + " of " + scope
		}
		r.infof("stored secret %s for %s", key.Name, scope)
		r.reportRestriction(ctx, key)
		if len(value) < mask.MinLength {
			r.infof("warning: the value is too short to be masked in logs; use at least %d bytes", mask.MinLength)
		}
		return nil
	})
}

func secretScope(repo string) string {
	if repo == "" {
		return "all repositories"
	}
	return repo
}

func secretList() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List secrets and registry credentials, without their values",
		Args:  cobra.NoArgs,
	}
	cmd.Flags().StringVar(&repo, "repo", "", "list only the secrets available to this `repository`")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		all, err := r.client.Secrets(ctx, repo)
		if err != nil {
			return err
		}
		return r.print(struct {
			Secrets []api.Secret `json:"secrets"`
		}{all}, func(w io.Writer) {
			terminal.Row(w, "NAME", "REPO", "SET BY", "AGE", "RESTRICTION")
			for _, s := range all {
				name, scope := s.Name, s.Repo
				if s.Registry != "" {
					name = "registry " + s.Registry
				}
				if scope == "" {
					scope = "all"
				}
				terminal.Row(w, name, scope, s.By, terminal.Age(s.At), describeRestriction(s))
			}
		})
	}))
}

// describeRestriction returns the rules that limit a secret, including its environment.
func describeRestriction(s api.Secret) string {
	switch {
	case s.Registry != "" && s.Restriction == nil:
		return ""
	case s.Registry != "":
		return "pushes: " + s.Restriction.String()
	case s.Environment == "":
		return s.Restriction.String()
	case s.Restriction == nil && !s.Unrestricted:
		return "environment " + s.Environment
	}
	return "environment " + s.Environment + "; " + s.Restriction.String()
}

func secretRemove() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "rm NAME",
		Short: "Delete a secret",
		Args:  cobra.ExactArgs(1),
	}
	cmd.Flags().String("repo", "", "delete the secret of this `repository` (default: the one shared by all repositories)")
	addEnvironmentFlag(cmd)
	return r.command(cmd, func(ctx context.Context, args []string) error {
		key, err := secretKey(cmd, args[0])
		if err != nil {
			return err
		}
		return r.client.DeleteSecret(ctx, key)
	})
}
