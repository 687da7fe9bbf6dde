package web

import (
	"errors"
	"net/http"
	"net/url"
	"slices"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/settings"
)

func addRepoPage(u *userAPI) (*settingsPage, error) {
	panels, err := pickerPanels(u)
	return &settingsPage{
		Title: "Add repository", Crumbs: []link{{"/repos", "Repositories"}},
		Panels: append(panels, &panel{ID: "add", Form: &form{
			ID: "add-repo", Button: "Add repository", Fields: newRepoFields(),
			submit: func(in values) (outcome, error) { return addRepo(u, in) },
		}}),
	}, err
}

func newRepoFields() []*field {
	return []*field{
		{
			Name: "clone_url", Kind: urlField, Label: "Clone URL", Required: true, Placeholder: "https://github.com/acme/api.git",
			Help: "Any git remote that the nodes can reach, also in the form git@host:path.",
		},
		{
			Name: settings.Poll, Kind: selectField, Label: "Find new commits by", Value: "1m",
			Options: []option{{"1m", "Polling the remote every minute"}, {"", "A webhook from the forge"}},
			Help:    "Polling needs no setup. A webhook is faster and also reports pull requests, but the forge must reach narwhal.",
		},
		{
			Name: settings.CloneCredentials, Kind: passwordField, Label: "Credentials",
			Help: "USER:TOKEN, for a private repository over HTTPS.",
		},
		{
			Name: settings.DeployKey, Kind: checkboxesField, Label: "Deploy key", Options: []option{{"yes", "Generate a deploy key"}},
			Help: "For a private repository over SSH.",
		},
		{Name: "name", Kind: textField, Label: "Name", Help: "The default is the path of the URL, such as acme/api."},
		{Name: settings.PipelinePath, Kind: textField, Label: "Pipeline file", Help: "The default is narwhal.yml."},
		{
			Name: settings.Workflows, Kind: checkboxesField, Label: "Workflows",
			Options: []option{{"true", "Run its GitHub Actions workflows"}}, Help: "Those that the forge also runs will run twice.",
		},
	}
}

func addRepo(u *userAPI, in values) (outcome, error) {
	request := api.NewRepo{CloneURL: in.Get("clone_url"), Name: in.Get("name"), RepoOptions: api.RepoOptions{
		Settings: map[string]string{}, GenerateWebhookSecret: in.Get(settings.Poll) == "",
		GenerateDeployKey: slices.Contains(in.Values[settings.DeployKey], "yes"),
	}}
	for _, name := range []string{settings.Poll, settings.CloneCredentials, settings.PipelinePath, settings.Workflows} {
		if value := in.Get(name); value != "" {
			request.Settings[name] = value
		}
	}
	return postRepo(u, request)
}

// postRepo adds a repository, and shows its checklist with the remaining setup steps. A polled repository stays disabled
// if its first build would fail, or if its files could not be planned in time.
func postRepo(u *userAPI, request api.NewRepo) (outcome, error) {
	isPolled := request.Settings[settings.Poll] != ""
	if isPolled {
		request.Settings[settings.Enabled] = "false"
	}

	var result api.RepoResult
	if err := u.write(http.MethodPost, "/repos", request, &result); err != nil {
		return outcome{}, err
	}
	if result.Repo.RegisteredWebhook != "" {
		result.WebhookSecret = "" // the forge already has it
	}

	name := result.Repo.Name
	list, listErr := api.Checklist{}, errors.New("the remote cannot be read yet")
	if result.RemoteError == "" {
		list, listErr = readChecklist(u, name)
	}

	page := remainingSteps(result)
	problem, isProblem := errors.AsType[*api.Problem](listErr)
	wouldFail := listErr == nil && (!list.Ready || slices.ContainsFunc(list.Items, isSetting(settings.Workflows)))
	switch {
	case !isPolled:
	case wouldFail:
		page.Notice = &notice{Bad: true, Text: "Polling starts when you enable builds, at the end of this list."}
	case isProblem && problem.Code == api.CodeRemoteFailed:
		page.Notice = &notice{Bad: true, Text: "Polling starts when you enable builds. Check again, or enable them in the settings."}
	default:
		if _, err := changeRepo(u, name, api.RepoChange{Unset: []string{settings.Enabled}}); err != nil {
			return outcome{}, err
		}
		list.Items = slices.DeleteFunc(list.Items, isSetting(settings.Enabled))
	}

	page.Panels = slices.Insert(page.Panels, len(page.Panels)-1, checklistPanels(u, name, list, listErr)...)
	return outcome{Page: page}, nil
}

func isSetting(name string) func(api.ChecklistItem) bool {
	return func(item api.ChecklistItem) bool { return item.Kind == "setting" && item.Name == name }
}

// remainingSteps lists the steps that a new repository still needs before its first build.
func remainingSteps(result api.RepoResult) *settingsPage {
	repo := result.Repo
	v := &settingsPage{
		Title: "Added " + repo.Name, Path: checklistURL(repo.Name),
		Crumbs: []link{{"/repos", "Repositories"}, {repoURL(repo.Name), repo.Name}},
	}
	if result.RemoteError != "" {
		v.Notice = &notice{Bad: repo.DeployKey == "", Text: "The remote cannot be read yet: " + result.RemoteError}
	}
	if result.ForgeError != "" {
		v.Panels = append(v.Panels, &panel{
			ID: "forge", Title: "Register the webhook",
			Intro: "That failed: " + result.ForgeError + ". Try again in the repository's settings.",
		})
	}
	if repo.DeployKey != "" {
		v.Panels = append(v.Panels, &panel{ID: "key", Title: "Add the deploy key", Copies: []copyField{deployKeyField(repo)}})
	}
	if result.WebhookSecret != "" {
		v.Panels = append(v.Panels, &panel{
			ID: "webhook", Title: "Add the webhook", Intro: webhookInstructions,
			Copies: append(webhookFields(repo),
				copyField{"new-secret", "Secret: copy it now, because it will not be shown again", result.WebhookSecret}),
		})
	}
	v.Panels = append(v.Panels, &panel{
		ID: "first-build", Title: "Start the first build", Intro: "Push a commit, or start a build now.",
		Links: []link{{runURL(repo.Name), "Run now"}, {repoSettingsURL(repo.Name), "Repository settings"}},
	})
	return v
}

// runURL returns the URL of the form that starts a build of a repository.
func runURL(repo string) string { return "/run?" + url.Values{"repo": {repo}}.Encode() }
