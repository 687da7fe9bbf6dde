package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/bundle"
	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

func pushCommand() *cobra.Command {
	var r remote
	var opts pushOptions
	cmd := &cobra.Command{
		Use:   "push [REVISION]",
		Short: "Build the working tree or a commit on the cluster",
		Long: `Send the git working tree to the cluster and build it, including uncommitted
changes and new files. With REVISION, build that commit instead. No forge is
needed: the source is uploaded, and stored on two nodes before the build is
accepted. History is not sent if the cluster has it from an earlier push or, for
a first push, can get it from the repository's remote.

The command streams the logs and prints why any job stays queued. The exit
status is 0 if the build passed, and 1 if it did not or if nothing ran.

The build has the event manual; with --event, its conditions see another one.
Without --event or --workflow, workflows run as for a pull request.`,
		Example: `# Build the working tree
narwhal push

# Build the last commit, with an input
narwhal push HEAD --input target=staging

# Run the jobs that a pull request would run
narwhal push --event pull_request

# Print the build number and do not wait
narwhal push --detach`,
		Args: cobra.MaximumNArgs(1),
	}
	cmd.Flags().BoolVarP(&opts.detach, "detach", "d", false, "print the build number and do not wait for the build")
	cmd.Flags().StringVarP(&opts.dir, "directory", "C", ".", "use the git checkout in this `directory`")
	cmd.Flags().BoolVar(&opts.full, "full", false, "upload the whole history, even if the cluster has part of it")
	cmd.Flags().StringVar(&opts.repo, "repo", "",
		"record the build under this `repository` name (default: from the origin remote or the directory name)")
	cmd.Flags().StringArrayVar(&opts.inputs, "input", nil, "set a pipeline input as `name=value`; repeatable")
	addEventFlag(cmd, &opts.event)
	addWorkflowFlag(cmd, &opts.workflow)
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if err := flags.CheckInputs(opts.inputs); err != nil {
			return err
		}
		if err := r.checkEvent(ctx, &opts.event); err != nil {
			return err
		}
		if len(args) > 0 {
			opts.revision = args[0]
		}
		return r.push(ctx, opts)
	}))
}

// pushOptions holds the arguments and flags of `narwhal push`.
type pushOptions struct {
	dir, revision, repo string
	workflow            string
	inputs              []string
	event               fsm.Event
	detach, full        bool
}

func (r *remote) push(ctx context.Context, opts pushOptions) (err error) {
	tmp, err := os.MkdirTemp("", "narwhal-push-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(tmp)) }()
	prepared, err := bundle.Prepare(ctx, opts.dir, opts.revision, tmp)
	if err != nil {
		return err
	}
	opts.repo = cmp.Or(opts.repo, prepared.Repo())
	packed, accepted, err := r.uploadMissing(ctx, prepared, opts)
	if err != nil {
		return err
	}
	if accepted.RepoCreated {
		r.infof("created the new repository %s; to build an existing one, use --repo with a name from `narwhal repos`",
			accepted.Build.Repo)
	}
	source := "commit " + terminal.Short(packed.SHA)
	if packed.Dirty {
		source = "uncommitted changes"
	}
	r.infof("build %d: %s of %s (%d KiB, on %s)",
		accepted.Build.ID, source, accepted.Build.Repo, (packed.Size+1023)>>10, display.Count(accepted.Copies, "node"))
	if opts.detach {
		if r.machineReadable() {
			return r.print(accepted, nil)
		}
		fmt.Fprintln(r.out, accepted.Build.ID)
		return nil
	}
	return r.watchToEnd(ctx, accepted.Build.ID)
}

// uploadMissing uploads the objects that the cluster lacks, or all of them if a base disappears in the meantime.
func (r *remote) uploadMissing(ctx context.Context, source *bundle.Source,
	opts pushOptions) (bundle.Created, api.PushResult, error) {
	chains, err := r.pushBases(ctx, opts)
	if err != nil {
		return bundle.Created{}, api.PushResult{}, err
	}
	key := client.NewKey() // the same for both uploads, in case the response to an accepted one was lost
	packed, accepted, err := r.upload(ctx, source, chains, key, opts)
	if p, ok := errors.AsType[*api.Problem](err); ok && p.Code == api.CodeBaseMissing {
		r.infof("an earlier upload is no longer available; sending the whole history")
		return r.upload(ctx, source, nil, key, opts)
	}
	return packed, accepted, err
}

// upload writes a bundle and sends it.
func (r *remote) upload(ctx context.Context, source *bundle.Source, chains [][]bundle.Base, key string,
	opts pushOptions) (bundle.Created, api.PushResult, error) {
	packed, bases, err := source.Write(ctx, chains)
	if err != nil {
		return packed, api.PushResult{}, err
	}
	accepted, err := r.client.Push(ctx, client.Push{
		Repo: opts.repo, SHA: packed.SHA, Ref: packed.Ref, Message: packed.Message, Author: packed.Author,
		Inputs: opts.inputs, Key: key, Size: packed.Size, Bases: bases, Event: opts.event, Workflow: opts.workflow,
		Open: func() (io.ReadCloser, error) {
			file, err := os.Open(packed.Path)
			return &progress{ReadCloser: file, live: r.live, verb: "sent", size: packed.Size}, err
		},
	})
	return packed, accepted, err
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
	r.printCauses(ctx, b)
	return buildExitError(b)
}
