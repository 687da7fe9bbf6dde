package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/internal/contexts"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// offline turns cmd into a command that works on the contexts without calling a node.
func (r *remote) offline(cmd *cobra.Command, run func(args []string) error) *cobra.Command {
	r.addColorFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if err := r.initOutput(cmd); err != nil {
			return err
		}
		return run(args)
	}
	return cmd
}

func completeContexts(_ *cobra.Command, args []string, _ string) ([]string, cobra.ShellCompDirective) {
	file, err := loadContexts()
	if err != nil || len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return file.Names(), cobra.ShellCompDirectiveNoFileComp
}

func logoutCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "logout [CONTEXT]",
		Short: "End the session, and delete the context from this machine",
		Long: `Delete a context and its token from this machine. The default is the current
context. A session from the browser login is revoked. An API token stays valid
until "narwhal token revoke" revokes it.`,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: completeContexts,
	}
	return r.offline(cmd, func(args []string) error {
		name := cmp.Or(append(args, os.Getenv("NARWHAL_CONTEXT"))...)
		err := updateContexts(func(f *contexts.File) (err error) {
			if name = cmp.Or(name, f.Current); name == "" {
				return errors.New("there is no current context; `narwhal context list` shows the saved ones")
			}
			if r.context, err = f.Get(name); err != nil {
				return err
			}
			delete(f.Contexts, name)
			if f.Current == name {
				f.Current = "" // selecting another one would send the next command to a different cluster
			}
			return nil
		})
		if err != nil {
			return err
		}
		r.infof("deleted context %s", name)
		if err := revokeSession(cmd.Context(), r.context); err != nil {
			return fmt.Errorf("the session is still valid; revoke it on your page in the web UI: %w", err)
		}
		return nil
	})
}

func whoamiCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "whoami",
		Short: "Show the cluster and the identity that commands use",
		Args:  cobra.NoArgs,
	}
	return r.withJSON(r.command(cmd, func(ctx context.Context, _ []string) error {
		who, err := r.client.Whoami(ctx)
		if err != nil {
			return err
		}
		return r.print(struct {
			api.Identity
			Addrs   []string `json:"addrs"`
			Context string   `json:"context,omitempty"`
		}{who, r.addrs, r.contextName}, func(w io.Writer) {
			printIdentity(w, who)
			terminal.Row(w, "address", strings.Join(r.addrs, ", "))
			terminal.Row(w, "context", cmp.Or(r.contextName, "none"))
		})
	}))
}

func printIdentity(w io.Writer, who api.Identity) {
	terminal.Row(w, "name", who.Name)
	if who.PersonID == "" {
		terminal.Row(w, "role", who.Role)
		terminal.Row(w, "scope", tokenScope(who.Repos))
		return
	}
	terminal.Row(w, "ID", who.PersonID)
	terminal.Row(w, "groups", cmp.Or(strings.Join(who.Groups, ", "), "none"))
	for _, b := range who.Roles {
		terminal.Row(w, "role", string(b.Role)+" for "+tokenScope(b.Repos))
	}
}

func contextCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "context",
		Short: "List and select the clusters that you have logged in to",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(contextList(), contextUse())
	return cmd
}

// contextView is a context without its token.
type contextView struct {
	Name     string               `json:"name"`
	Current  bool                 `json:"current"`
	Addrs    []string             `json:"addrs"`
	PinnedCA tlstrust.Fingerprint `json:"pinned_ca,omitempty"`
}

func contextList() *cobra.Command {
	var r remote
	cmd := &cobra.Command{Use: "list", Short: "List the contexts, without their tokens", Args: cobra.NoArgs}
	return r.withJSON(r.offline(cmd, func([]string) error {
		file, err := loadContexts()
		if err != nil {
			return err
		}
		views := []contextView{}
		for _, name := range file.Names() {
			v := contextView{Name: name, Current: name == file.Current, Addrs: file.Contexts[name].Addrs}
			if certs, err := tlstrust.Parse([]byte(file.Contexts[name].CA)); err == nil {
				v.PinnedCA = tlstrust.FingerprintOf(certs[0])
			}
			views = append(views, v)
		}
		return r.print(struct {
			Contexts []contextView `json:"contexts"`
		}{views}, func(w io.Writer) {
			terminal.Row(w, "NAME", "CURRENT", "ADDRESS", "PINNED CA")
			for _, v := range views {
				current := map[bool]string{true: "yes", false: "no"}[v.Current]
				terminal.Row(w, v.Name, current, strings.Join(v.Addrs, ", "), cmp.Or(v.PinnedCA, "none"))
			}
		})
	}))
}

func contextUse() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use: "use CONTEXT", Short: "Select the context for later commands", Example: "narwhal context use lab",
		Args: cobra.ExactArgs(1), ValidArgsFunction: completeContexts,
	}
	return r.offline(cmd, func(args []string) error {
		err := updateContexts(func(f *contexts.File) (err error) {
			_, err = f.Get(args[0])
			f.Current = args[0]
			return err
		})
		if err == nil {
			r.infof("the current context is %s", args[0])
			r.warnAboutOverrides()
		}
		return err
	})
}
