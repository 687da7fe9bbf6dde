package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func pushCommand() *cobra.Command {
	var r remote
	var detach bool
	var dir, repo string
	var inputs []string
	cmd := &cobra.Command{
		Use:   "push [REVISION]",
		Short: "Build the working tree or a commit on the cluster",
		Long: `Send the git working tree to the cluster and build it, including uncommitted
changes and new files. With REVISION, build that commit instead. No forge is
needed: the source is uploaded, and stored on two nodes before the build is
accepted.

The command streams the logs and prints why any job stays queued. The exit
status is 0 if the build passed and 1 otherwise.`,
		Example: `# Build the working tree
narwhal push

# Build the last commit, with an input
narwhal push HEAD --input target=staging

# Print the build number and do not wait
narwhal push --detach`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().BoolVarP(&detach, "detach", "d", false, "print the build number and do not wait for the build")
	cmd.Flags().StringVarP(&dir, "directory", "C", ".", "use the git checkout in this `directory`")
	cmd.Flags().StringVar(&repo, "repo", "",
		"record the build under this `repository` name (default: from the origin remote or the directory name)")
	cmd.Flags().StringArrayVar(&inputs, "input", nil, "set a pipeline input as `name=value`; repeatable")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if err := flags.CheckInputs(inputs); err != nil {
			return err
		}
		revision := ""
		if len(args) > 0 {
			revision = args[0]
		}
		return r.push(ctx, pushOptions{dir: dir, revision: revision, repo: repo, inputs: inputs, detach: detach})
	}))
}

// pushOptions holds the arguments and flags of `narwhal push`.
type pushOptions struct {
	dir, revision, repo string
	inputs              []string
	detach              bool
}

func (r *remote) push(ctx context.Context, opts pushOptions) (err error) {
	tmp, err := os.MkdirTemp("", "narwhal-push-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	packed, err := bundle.Create(ctx, opts.dir, opts.revision, tmp)
	if err != nil {
		return err
	}
	if opts.repo != "" {
		packed.Repo = opts.repo
	}
	accepted, err := r.client.Push(ctx, client.Push{
		Repo: packed.Repo, SHA: packed.SHA, Ref: packed.Ref, Message: packed.Message, Author: packed.Author,
		Inputs: opts.inputs, Key: client.NewKey(), Size: packed.Size,
		Open: func() (io.ReadCloser, error) {
			file, err := os.Open(packed.Path)
			return &progress{ReadCloser: file, live: r.live, verb: "sent", size: packed.Size}, err
		},
	})
	if err != nil {
		return err
	}
	source := "commit " + terminal.Short(packed.SHA)
	if packed.Dirty {
		source = "uncommitted changes"
	}
	r.infof("build %d: %s of %s (%d KiB, on %s)",
		accepted.Build.ID, source, packed.Repo, (packed.Size+1023)>>10, plural(accepted.Copies, "node"))
	if opts.detach {
		if r.machineReadable() {
			return r.print(accepted, nil)
		}
		fmt.Fprintln(r.out, accepted.Build.ID)
		return nil
	}
	return r.watchToEnd(ctx, accepted.Build.ID)
}

// watchToEnd streams the logs of a build and prints its result. The error sets exit status 1 unless the build passed.
func (r *remote) watchToEnd(ctx context.Context, id fsm.BuildID) error {
	b, err := r.watch(ctx, id)
	if err != nil {
		return err
	}
	if r.machineReadable() {
		if err := r.print(b, nil); err != nil {
			return err
		}
	}
	r.printResult(b)
	return buildExitError(b)
}
