package cli

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/fsm"
)

func pipelineFileCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "pipeline BUILD",
		Short: "Print the pipeline file of a build",
		Long: `Print the pipeline file as it is in the build's commit. The file is read from a
node that ran the build. With --json, the output also has the file's path.
For a directory of pipelines, each file follows a line with its path.`,
		Example: `narwhal build pipeline 42

# Compare it with your working copy
narwhal build pipeline 42 | diff - narwhal.yml`,
		Args: cobra.ExactArgs(1),
	}
	return r.buildQuery(cmd, func(ctx context.Context, id fsm.BuildID) error {
		file, err := r.client.PipelineFile(ctx, id)
		switch {
		case err != nil:
			return err
		case r.machineReadable():
			return r.print(file, nil)
		case r.out.Width == 0:
			_, err = fmt.Fprint(r.out, file.Content)
			return err
		}
		for line := range strings.Lines(file.Content) { // a terminal gets no control characters
			if _, err := fmt.Fprintln(r.out, r.out.Text(strings.TrimRight(line, "\r\n"))); err != nil {
				return err
			}
		}
		return nil
	})
}
