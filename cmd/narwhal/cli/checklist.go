package cli

// This file shows a repository's checklist, for `doctor --repo` and `repo add`.

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/internal/job/statustext"
	"github.com/codepr/narwhal/internal/settings"
)

// checkRepo is `narwhal doctor --repo`.
func (d *doctorRun) checkRepo(cmd *cobra.Command) error {
	switch {
	case d.repo == "":
		return exit.Misuse("--repo is empty: want a name such as acme/api")
	case d.build:
		return exit.Misuse("--build does not apply to --repo; build a repository with `narwhal start`")
	}
	if err := d.connect(cmd); err != nil {
		return err
	}

	list, err := d.client.Checklist(cmd.Context(), d.repo)
	if err != nil {
		return d.addHint(err)
	}
	if err := d.printChecklist(list); err != nil {
		return err
	}

	if countFailures(list) > 0 {
		return exit.Error{Code: exit.Failed}
	}
	return nil
}

func countFailures(list api.Checklist) (n int) {
	for _, item := range list.Items {
		if item.Result == api.CheckFailure {
			n++
		}
	}
	return n
}

// printChecklist prints no table, so that no command is truncated.
func (r *remote) printChecklist(list api.Checklist) error {
	var runs, stays, items strings.Builder
	for _, f := range list.Files {
		if len(f.Jobs) > 0 {
			fmt.Fprintf(&runs, "  %s\n    on:   %s\n    jobs: %s\n", f.Path, strings.Join(f.Events, ", "),
				statustext.Jobs(f.Jobs))
		}
		if len(f.NotRun) > 0 {
			fmt.Fprintf(&stays, "  %s\n    %s\n", f.Path, strings.Join(f.NotRun, "\n    "))
		}
	}

	for _, item := range list.Items {
		fmt.Fprintf(&items, "  %s: %s %s", item.Result, item.Kind, item.Name)
		if jobs := statustext.Jobs(item.Jobs); !strings.HasSuffix(item.Name, jobs) {
			fmt.Fprintf(&items, ", for %s", jobs)
		}
		fmt.Fprintf(&items, "\n    %s\n", item.Message)
		if item.Command != "" {
			fmt.Fprintf(&items, "    $ %s\n", item.Command)
		}
	}

	return r.print(list, func(w io.Writer) {
		fmt.Fprintf(w, "Checklist of %s at %s (%.10s)\n", list.Repo, strings.TrimPrefix(list.Ref, "refs/heads/"), list.SHA)
		for _, section := range [][2]string{
			{"Runs here", runs.String()}, {"Stays at the forge", stays.String()}, {"To do", items.String()},
		} {
			if section[1] != "" {
				fmt.Fprintf(w, "\n%s\n%s", section[0], section[1])
			}
		}

		failures := countFailures(list)
		fmt.Fprintf(w, "\nfailures: %d, warnings: %d\n", failures, len(list.Items)-failures)
	})
}

// repoSetup is the part of `repo add` that follows the request.
type repoSetup struct {
	*remote
	ask  func(question string) bool // nil without a terminal
	held bool                       // the repository is disabled until the user has answered

	hasFailures bool // in the checklist, after the answers
}

func (r *remote) newRepoSetup(cmd *cobra.Command) *repoSetup {
	s := &repoSetup{remote: r}
	if terminalInput(cmd) != nil && !r.machineReadable() {
		s.ask = func(question string) bool { return confirm(cmd, question) }
	}
	return s
}

// holdFirstPoll returns the options with which to add the repository. A poll would otherwise precede the user's answers.
func (s *repoSetup) holdFirstPoll(options api.RepoOptions) api.RepoOptions {
	s.held = s.ask != nil && options.Settings[settings.Poll] != "" && options.Settings[settings.Enabled] == ""
	if s.held {
		options.Settings = maps.Clone(options.Settings)
		options.Settings[settings.Enabled] = "false"
	}
	return options
}

// finish prints the checklist and asks its questions. It updates added.Repo.
func (s *repoSetup) finish(ctx context.Context, added *api.RepoResult) error {
	name := added.Repo.Name
	list := api.Checklist{Ready: true}
	if added.RemoteError == "" && !s.machineReadable() {
		list = s.showChecklist(ctx, name)
	}

	var change api.RepoChange
	if s.ask != nil && slices.ContainsFunc(list.Items, isSetting(settings.Workflows)) &&
		s.ask("Run its workflows? Those that the forge also runs will run twice.") {
		change.Settings = map[string]string{settings.Workflows: "true"}
	}
	if s.held && (list.Ready || s.ask("Start polling now? The first build may fail until the checklist is done.")) {
		change.Unset = []string{settings.Enabled}
	}
	s.hasFailures = countFailures(list) > len(change.Settings)
	if len(change.Settings)+len(change.Unset) == 0 {
		return nil
	}

	result, err := s.client.ChangeRepo(ctx, name, change)
	if err != nil {
		return fmt.Errorf("turn on builds: %w; `narwhal doctor --repo %s` shows what remains", err, name)
	}
	if change.Settings != nil {
		s.infof("turned on workflows")
	}
	if change.Unset != nil {
		s.infof("enabled builds")
	}
	added.Repo = result.Repo
	return nil
}

func isSetting(name string) func(api.ChecklistItem) bool {
	return func(item api.ChecklistItem) bool { return item.Kind == "setting" && item.Name == name }
}

// showChecklist only warns after an error, because the repository has been added.
func (s *repoSetup) showChecklist(ctx context.Context, name string) api.Checklist {
	s.infof("planning its files; to repeat this, run `narwhal doctor --repo %s`", name)

	list, err := s.client.Checklist(ctx, name)
	if s.held {
		list.Items = slices.DeleteFunc(list.Items, isSetting(settings.Enabled))
	}
	if err == nil {
		err = s.printChecklist(list)
	}
	if err != nil {
		s.infof("warning: there is no checklist: %v", err)
	}
	return list
}
