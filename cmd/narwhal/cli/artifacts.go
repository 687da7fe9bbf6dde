package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path"
	"path/filepath"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
)

func artifactsCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "artifacts",
		Short: "List and download job artifacts",
		Args:  cobra.NoArgs,
		RunE:  func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	cmd.AddCommand(artifactsList(), artifactsGet())
	return cmd
}

func artifactsList() *cobra.Command {
	var r remote
	var attempt int
	var name string
	cmd := &cobra.Command{
		Use:   "list JOB",
		Short: "List the artifacts of a job",
		Example: `narwhal artifacts list 42.1
narwhal artifacts list 42.1 --name dist`,
		Args: cobra.ExactArgs(1),
	}
	cmd.Flags().IntVar(&attempt, "attempt", 0,
		"attempt number, starting at 1 (default: the latest attempt with artifacts)")
	cmd.Flags().StringVar(&name, "name", "", "list only the files of the artifact with this name")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := fsm.ParseJobID(args[0])
		if err != nil {
			return exit.Misuse("%w", err)
		}
		list, err := r.client.NamedArtifact(ctx, id, attempt, name)
		if err != nil {
			return err
		}
		return r.print(list, func(w io.Writer) {
			if list.Selected == "" {
				showArtifactNames(w, list.Artifacts.Named)
			}
			terminal.Row(w, "SIZE", "MODE", "PATH")
			for _, f := range list.Files {
				terminal.Row(w, f.Size, f.Mode, f.Path)
			}
			if list.More {
				terminal.Row(w, "…", "", fmt.Sprintf("%d files in total; download them with `narwhal artifacts get %s`",
					list.Artifacts.Files, id))
			}
		})
	}))
}

func showArtifactNames(w io.Writer, all []fsm.NamedArtifact) {
	if len(all) == 0 {
		return
	}
	terminal.Row(w, "NAME", "FILES", "SIZE")
	for _, a := range all {
		terminal.Row(w, a.Name, a.Files, a.Bytes)
	}
	fmt.Fprintln(w)
}

func artifactsGet() *cobra.Command {
	var r remote
	var attempt int
	var out, name string
	cmd := &cobra.Command{
		Use:   "get JOB [PATH]",
		Short: "Download the artifacts of a job",
		Long: `Download one artifact of a job. Without PATH, download all of them into a
directory. Existing files with the same names are overwritten.`,
		Example: `# Download all artifacts into ./build
narwhal artifacts get 42.1 -o build

# Download the artifact named dist
narwhal artifacts get 42.1 --name dist

# Download one file as ./app
narwhal artifacts get 42.1 dist/app

# Write one file to standard output
narwhal artifacts get 42.1 report.xml -o -`,
		Args: cobra.RangeArgs(1, 2),
	}
	cmd.Flags().IntVar(&attempt, "attempt", 0,
		"attempt number, starting at 1 (default: the latest attempt with artifacts)")
	cmd.Flags().StringVarP(&out, "output", "o", "",
		"`path` of the file or directory to write; \"-\" writes one file to standard output (default: the file's "+
			"base name, or \"artifacts-JOB\" for all files)")
	cmd.Flags().StringVar(&name, "name", "", "download only the files of the artifact with this name")
	return r.command(cmd, func(ctx context.Context, args []string) error {
		id, err := fsm.ParseJobID(args[0])
		if err != nil {
			return exit.Misuse("%w", err)
		}
		if len(args) == 2 && name != "" {
			return exit.Misuse("--name cannot be combined with a PATH; a path is unique within its job")
		}
		if len(args) == 2 {
			return r.downloadFile(ctx, id, attempt, args[1], out)
		}
		return r.downloadAll(ctx, id, attempt, name, out)
	})
}

func (r *remote) downloadAll(ctx context.Context, id fsm.JobID, attempt int, name, dir string) (err error) {
	download, err := r.client.NamedArchive(ctx, id, attempt, name)
	if err != nil {
		return err
	}
	body := &progress{ReadCloser: download, live: r.live, verb: "received", size: download.Size}
	defer func() { err = errors.Join(err, body.Close()) }()
	switch dir {
	case "-":
		return exit.Misuse("--output -: only a single file can go to standard output; specify a PATH or an output directory")
	case "":
		dir = "artifacts-" + id.String()
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	sum, err := archive.Unpack(ctx, body, archive.UnpackOptions{Root: dir, SkipOutsideLinks: true})
	if err != nil {
		return err
	}
	for _, link := range sum.Skipped {
		r.infof("skipped %q: the symbolic link leads out of %s", link, dir)
	}
	r.infof("downloaded %s to %s", display.Count(sum.Files, "file"), dir)
	return nil
}

func (r *remote) downloadFile(ctx context.Context, id fsm.JobID, attempt int, name, out string) (err error) {
	body, err := r.client.Artifact(ctx, id, attempt, name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, body.Close()) }()
	if out == "-" {
		_, err := io.Copy(r.out, body)
		return err
	}
	if out == "" {
		out = path.Base(name)
	}
	// Write to a temporary file first, so that an interrupted download leaves the existing file intact.
	f, err := os.CreateTemp(filepath.Dir(out), ".narwhal-*")
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, os.Remove(f.Name()))
		}
	}()
	_, err = io.Copy(f, &progress{ReadCloser: body, live: r.live, verb: "received", size: body.Size})
	if err := errors.Join(err, f.Chmod(0o644), f.Close()); err != nil {
		return fmt.Errorf("write %s: %w", out, err)
	}
	return os.Rename(f.Name(), out)
}
