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
		Long: `Manage the credentials that nodes use to pull images. They are stored encrypted.
"narwhal secret list" lists them.`,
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
	cmd := &cobra.Command{
		Use:   "set HOST",
		Short: "Store the credentials for a registry",
		Long: `Store the credentials for pulling images from a registry. HOST is the registry
part of an image name, or docker.io for Docker Hub. The password or token is
read from standard input or --file.`,
		Example: `narwhal registry set registry.example.com:5000 --username ci < password`,
		Args:    cobra.ExactArgs(1),
	}
	v.register(cmd)
	cmd.Flags().StringVar(&user, "username", "", "user `name` to log in with (required)")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		if user == "" {
			return exit.Misuse("--username is required")
		}
		password, err := v.read(cmd)
		if err != nil {
			return err
		}
		credentials := api.Credentials{Username: user, Password: password}
		if err := r.client.SetRegistry(ctx, v.repo, args[0], credentials); err != nil {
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
