package cli

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// completionTimeout limits how long a shell waits for completions.
const completionTimeout = time.Second

// completer returns the candidates for an argument or a flag value. Each is a name, optionally followed by a tab and
// a description.
type completer func(ctx context.Context, c *client.Client) ([]string, error)

// argCompleters maps the placeholders in a command's Use to their completers.
var argCompleters = map[string]completer{
	"BUILD": completeBuilds, "JOB": completeJobs, "NODE": completeNodes, "REPO": completeRepos,
}

// nameCompleters maps commands to the completer for their NAME placeholder, whose meaning depends on the command.
var nameCompleters = map[string]completer{
	"secret restrict": completeSecrets, "environment set": completeEnvironments, "environment rm": completeEnvironments,
	"secret set": completeSecrets, "secret rm": completeSecrets, "token revoke": completeTokens,
	"webhook set": completeWebhooks, "webhook test": completeWebhooks, "webhook rm": completeWebhooks,
	"token rm": completeWorkerTokens,
}

// flagCompleters maps flag names to the completers for their values.
var flagCompleters = map[string]completer{"repo": completeRepos, "node": completeNodes, "branch": completeBranches}

// addCompletion sets up shell completion of a command's arguments and flag values with data from the cluster.
// Completion never prints errors.
func (r *remote) addCompletion(cmd *cobra.Command) {
	placeholders := strings.Fields(strings.NewReplacer("[", "", "]", "", "…", "", " | ", "|").Replace(cmd.Use))[1:]
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, prefix string) ([]string, cobra.ShellCompDirective) {
		if len(placeholders) == 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		var found []string
		for placeholder := range strings.SplitSeq(placeholders[min(len(args), len(placeholders)-1)], "|") {
			complete, ok := argCompleters[placeholder]
			if placeholder == "NAME" {
				complete, ok = nameCompleters[cmd.Parent().Name()+" "+cmd.Name()]
			}
			if ok {
				found = append(found, r.candidates(cmd, complete, prefix)...)
			}
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
	for flag, complete := range flagCompleters {
		if cmd.Flags().Lookup(flag) == nil {
			continue
		}
		// Registration fails only if the flag already has a completion function. That cannot happen, because
		// addCompletion runs once per command.
		_ = cmd.RegisterFlagCompletionFunc(flag,
			func(cmd *cobra.Command, _ []string, prefix string) ([]string, cobra.ShellCompDirective) {
				return r.candidates(cmd, complete, prefix), cobra.ShellCompDirectiveNoFileComp
			})
	}
}

// completeFlagValues sets up shell completion for a flag with a fixed set of values.
func completeFlagValues(cmd *cobra.Command, flag string, values []string) {
	_ = cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(values, cobra.ShellCompDirectiveNoFileComp))
}

// candidates returns the distinct candidates that start with prefix, or nil after any error.
func (r *remote) candidates(cmd *cobra.Command, complete completer, prefix string) []string {
	if r.connect(cmd) != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	all, err := complete(ctx, r.client)
	if err != nil {
		return nil
	}
	seen := make(map[string]bool)
	var found []string
	for _, line := range all {
		if strings.HasPrefix(line, prefix) && !seen[line] {
			seen[line] = true
			found = append(found, line)
		}
	}
	return found
}

// candidate formats a name and its one-line description for the shell.
func candidate(name any, details ...any) string {
	text := strings.Join(strings.Fields(fmt.Sprintln(details...)), " ")
	return fmt.Sprintf("%v\t%s", name, text)
}

const recentBuilds = 50 // number of builds that completion looks at

// fromRecentBuilds returns a completer that applies extract to each recent build.
func fromRecentBuilds(extract func(b api.Build) string) completer {
	return func(ctx context.Context, c *client.Client) ([]string, error) {
		list, err := c.Builds(ctx, client.Filter{Limit: recentBuilds})
		var names []string
		for _, b := range list.Builds {
			if name := extract(b); name != "" {
				names = append(names, name)
			}
		}
		return names, err
	}
}

var (
	completeBuilds = fromRecentBuilds(func(b api.Build) string {
		return candidate(b.ID, b.Status, b.Repo, b.Branch, b.Message)
	})
	completeRepos    = fromRecentBuilds(func(b api.Build) string { return b.Repo })
	completeBranches = fromRecentBuilds(func(b api.Build) string { return b.Branch })
)

func completeJobs(ctx context.Context, c *client.Client) ([]string, error) {
	list, err := c.Jobs(ctx, client.Filter{Limit: 2 * recentBuilds})
	var names []string
	for _, j := range list.Jobs {
		if j.Kind == fsm.KindRun {
			names = append(names, candidate(j.ID, j.Name, j.Status, j.Repo))
		}
	}
	return names, err
}

func completeNodes(ctx context.Context, c *client.Client) ([]string, error) {
	nodes, err := c.Nodes(ctx)
	if workers, err := c.Workers(ctx); err == nil { // an earlier release has no such route
		nodes = append(nodes, workers...)
	}
	var names []string
	for _, n := range nodes {
		names = append(names, candidate(n.Name, nodeState(n), role(n)))
	}
	return names, err
}

func completeSecrets(ctx context.Context, c *client.Client) ([]string, error) {
	secrets, err := c.Secrets(ctx, "")
	var names []string
	for _, s := range secrets {
		if s.Registry == "" {
			names = append(names, candidate(s.Name, s.Repo))
		}
	}
	return names, err
}

func completeEnvironments(ctx context.Context, c *client.Client) ([]string, error) {
	all, err := c.Environments(ctx, "")
	var names []string
	for _, env := range all {
		names = append(names, candidate(env.Name, env.Repo))
	}
	return names, err
}

func completeTokens(ctx context.Context, c *client.Client) ([]string, error) {
	tokens, err := c.Tokens(ctx)
	var names []string
	for _, t := range tokens {
		names = append(names, candidate(t.Name, t.Role, strings.Join(t.Repos, " ")))
	}
	return names, err
}

func completeWebhooks(ctx context.Context, c *client.Client) ([]string, error) {
	hooks, err := c.Webhooks(ctx)
	var names []string
	for _, h := range hooks {
		names = append(names, candidate(h.Name, h.Repos))
	}
	return names, err
}
