package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

func oidcCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "oidc",
		Short: "Show, export and rotate the keys of the jobs' ID tokens",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(oidcShow(), oidcExport(), oidcRotate())
	return cmd
}

func oidcShow() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:     "show",
		Short:   "Show the issuer and its keys",
		Example: "narwhal oidc show",
		Args:    cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		issuer, err := r.client.Issuer(ctx)
		if err != nil {
			return err
		}
		return r.print(issuer, func(w io.Writer) { printIssuer(w, issuer) })
	}))
}

func printIssuer(w io.Writer, issuer api.Issuer) {
	terminal.Row(w, "issuer", issuer.URL)
	for _, key := range issuer.Keys {
		when := "created " + key.CreatedAt.Local().Format(time.DateTime)
		if key.ExpiresAt != nil {
			when = "published until " + key.ExpiresAt.Local().Format(time.DateTime)
		}
		terminal.Row(w, key.Status+" key", key.ID+", "+when)
	}
}

func oidcExport() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "export DIR",
		Short: "Write the issuer's two public documents to a directory",
		Long: `Write the OpenID configuration and the public keys to DIR/.well-known, for a
cluster that a cloud cannot reach. Serve DIR at the URL in the setting
oidc-issuer. The files contain the next key, so they stay valid for one
rotation.`,
		Example: "narwhal oidc export ./issuer",
		Args:    cobra.ExactArgs(1),
	}
	return r.command(cmd, func(ctx context.Context, args []string) error {
		issuer, err := r.client.Issuer(ctx)
		if err == nil {
			err = r.exportDocument(args[0], issuer.URL, "jwks.json", issuer.KeySet)
		}
		if err == nil {
			err = r.exportDocument(args[0], issuer.URL, "openid-configuration", issuer.Discovery)
		}
		return err
	})
}

func (r *remote) exportDocument(dir, issuer, name string, document json.RawMessage) error {
	var text bytes.Buffer
	path := filepath.Join(dir, ".well-known", name)
	err := json.Indent(&text, document, "", "  ")
	if err == nil {
		err = os.MkdirAll(filepath.Dir(path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(path, append(text.Bytes(), '\n'), 0o644)
	}
	if err != nil {
		return fmt.Errorf("export %s: %w", name, err)
	}
	r.infof("wrote %s; serve it as application/json at %s/.well-known/%s", path, issuer, name)
	return nil
}

func oidcRotate() *cobra.Command {
	var r remote
	var rotation api.IssuerRotation
	var force bool
	cmd := &cobra.Command{
		Use:   "rotate",
		Short: "Sign with the next key, and create a new next key",
		Long: `Sign ID tokens with the next key, which is already published, and create a new
next key. The former key stays published for two hours, so no token becomes
invalid. If you have exported the keys, export them again before the next
rotation.

After a theft of a node or a backup, run "narwhal keys rotate", and then this
command with --revoke. Clouds then reject all tokens until they have the new
keys.`,
		Example: "narwhal oidc rotate\nnarwhal oidc rotate --revoke",
		Args:    cobra.NoArgs,
	}
	cmd.Flags().BoolVar(&rotation.Revoke, "revoke", false, "replace all keys at once, and stop publishing the former ones")
	cmd.Flags().BoolVar(&force, "force", false, "rotate even if the issuer's URL does not publish the next key")
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		issuer, err := r.client.Issuer(ctx)
		if err != nil {
			return err
		}
		if !rotation.Revoke && !force && lacksKey(ctx, issuer.URL, issuer.Keys[1].ID) {
			return fmt.Errorf("%s does not publish the next key, so clouds would reject the new tokens; "+
				"publish the files of `narwhal oidc export` first, or use --force", issuer.URL)
		}
		rotation.Signing = issuer.Keys[0].ID
		if issuer, err = r.client.RotateIssuerKeys(ctx, rotation); err != nil {
			return err
		}
		return r.print(issuer, func(w io.Writer) { printIssuer(w, issuer) })
	}))
}

// lacksKey reports whether the key set at an issuer's URL is outdated. It is false if this machine cannot read the set.
func lacksKey(ctx context.Context, issuer, id string) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, issuer+"/.well-known/jwks.json", nil)
	if err != nil {
		return false
	}
	site := &http.Client{Transport: tlstrust.NewTransport(""), Timeout: 10 * time.Second}
	defer site.CloseIdleConnections()
	resp, err := site.Do(req)
	if err != nil {
		return false
	}
	defer func() { _ = resp.Body.Close() }()
	var set struct{ Keys []struct{ Kid string } }
	err = json.NewDecoder(io.LimitReader(resp.Body, 1<<20)).Decode(&set)
	return err == nil && len(set.Keys) > 0 && !slices.Contains(set.Keys, struct{ Kid string }{id})
}
