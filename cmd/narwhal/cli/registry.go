package cli

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

func registryCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "registry",
		Short: "Manage container registry credentials",
		Long: `Manage the credentials with which nodes pull images and build steps push them.
They are stored encrypted. "narwhal secret list" lists them.`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(registrySet(), registryRemove())
	return cmd
}

func registrySet() *cobra.Command {
	var r remote
	var v valueFlags
	var user string
	var limits restrictionFlags
	cmd := &cobra.Command{
		Use:   "set HOST",
		Short: "Store the credentials for a registry",
		Long: `Store the credentials for a registry. HOST is the registry part of an image
name, or docker.io for Docker Hub. The password or token is read from standard
input or --file.

Jobs pull images with the credentials. If a repository is granted image-build,
its build steps also push with them. --refs and --events limit which builds may
push; they do not limit pulls. If you replace the credentials, they keep their
restriction.

` + refsHelp,
		Example: `narwhal registry set registry.example.com:5000 --username ci < password
narwhal registry set ghcr.io --repo acme/api --username ci --refs 'main,v*' < token`,
		Args: cobra.ExactArgs(1),
	}
	v.register(cmd)
	limits.register(cmd)
	cmd.Flags().StringVar(&user, "username", "", "user `name` to log in with (required)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if user == "" {
			return exit.Misuse("--username is required")
		}
		restriction, err := limits.change(cmd)
		if err != nil {
			return err
		}
		password, err := v.read(cmd)
		if err != nil {
			return err
		}
		change := api.RegistryChange{Refs: restriction.Refs, Events: restriction.Events}
		change.Credentials = api.Credentials{Username: user, Password: password}
		if err := r.client.StoreRegistry(ctx, v.repo, args[0], change); err != nil {
			return err
		}
		r.infof("stored the credentials of %s for %s", args[0], secretScope(v.repo))
		return nil
	})
}

func registryRemove() *cobra.Command {
	var r remote
	var repo string
	cmd := &cobra.Command{
		Use:   "rm HOST",
		Short: "Delete the credentials for a registry",
		Args:  cobra.ExactArgs(1),
	}
	cmd.Flags().StringVar(&repo, "repo", "",
		"delete the credentials of this `repository` (default: those shared by all repositories)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		return r.client.RemoveRegistry(ctx, repo, args[0])
	})
}
