package cli

import (
	"context"
	"io"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

// repoRefCommands returns the commands that list a repository's branches, tags and pull requests.
func repoRefCommands() []*cobra.Command {
	return []*cobra.Command{
		repoRefs(api.KindBranch, "branches", "branches", "BRANCH"),
		repoRefs(api.KindTag, "tags", "tags", "TAG"),
		repoRefs(api.KindPullRequest, "pulls", "pull requests", "PULL REQUEST"),
	}
}

func repoRefs(kind api.RefKind, name, plural, heading string) *cobra.Command {
	var r remote
	var limit int
	cmd := &cobra.Command{
		Use:   name + " REPO",
		Short: "List a repository's " + plural + " with their latest builds",
		Long: "List the " + plural + ` of a repository that have been built, most recently
built first. Builds of older commits and builds from "narwhal push" do not
count.`,
		Example: "narwhal repo " + name + " acme/api",
		Args:    cobra.ExactArgs(1),
	}
	cmd.Flags().IntVarP(&limit, "limit", "n", 50, "maximum number of "+plural+" to list, 1 to 200")
	return r.withJSON(r.command(cmd, func(ctx context.Context, args []string) error {
		if err := checkFilter("", nil, limit); err != nil {
			return err
		}
		list, err := r.client.Refs(ctx, args[0], kind, limit)
		if err != nil {
			return err
		}
		if list.Next != "" && !r.machineReadable() {
			defer r.infof("only the %d most recently built %s are listed; see --limit", limit, plural)
		}
		return r.print(list, func(w io.Writer) {
			terminal.Row(w, heading, "BUILD", "STATUS", "AGE", "COMMIT", "MESSAGE")
			for _, ref := range list.Refs {
				b := ref.Build
				terminal.Row(w, ref.Name, b.ID, branchResult(&b), terminal.Age(b.CreatedAt),
					b.SHA[:min(len(b.SHA), 10)], b.Message)
			}
		})
	}))
}
