package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/settings"
)

// repoSettingsURL returns the URL path of a repository's settings. It is not below repoURL, because a repository's
// name can have any number of elements.
func repoSettingsURL(name string) string { return "/settings" + repoURL(name) }

// The titles of the tabs that have several panels.
const (
	generalTab = "General"
	webhookTab = "Webhook"
)

// cloneSettings are the settings that give access to a private repository.
var cloneSettings = []string{settings.CloneCredentials, settings.DeployKey, settings.SSHHostKeys}

func repoSettingsPage(u *userAPI) (*settingsPage, error) {
	var repo api.Repo
	if err := u.read("/repos/"+segment(u.request.PathValue("repo")), &repo); err != nil {
		return nil, err
	}
	s, err := readSettings(u, repo.Name)
	if err != nil {
		return nil, err
	}
	secrets, err := secretsPanel(u, repo.Name)
	if err != nil {
		return nil, err
	}
	registries, err := registriesPanel(u, repo.Name)
	if err != nil {
		return nil, err
	}
	environments, err := environmentsPanel(u, repo.Name)
	if err != nil {
		return nil, err
	}
	panels := []*panel{s.generalPanel(repo)}
	if s.mayWrite {
		panels = append(panels, removeRepoPanel(u, repo.Name))
	}
	if repo.CloneURL != "" && u.may(http.MethodGet, "/checklist") {
		panels = append(panels, checklistTabPanels(u, repo.Name)...)
	}
	panels = append(panels, s.clonePanel(repo), s.webhookPanel(repo))
	if u.request.URL.Query().Get("tab") == slug(webhookTab) { // the list asks every node
		panels = append(panels, deliveriesPanel(u, repo.Name))
	}
	panels = append(panels, s.variablesPanel(), secrets, registries, environments)
	panels = append(panels, s.overridePanels("A value that you set here replaces the cluster's for this repository.",
		settings.WebhookSecret)...)
	return &settingsPage{
		Title: "Settings of " + repo.Name, Crumbs: []link{{"/repos", "Repositories"}, {repoURL(repo.Name), repo.Name}},
		Panels: withOwnTabs(panels),
	}, nil
}

// repoDeliveries is the data for the part repo-deliveries.
type repoDeliveries struct {
	*api.DeliveryList
	Repo      string
	MayReplay bool
}

func deliveriesPanel(u *userAPI, repo string) *panel {
	pn := &panel{ID: "deliveries", Title: "Deliveries", Tab: webhookTab}
	if list := u.pages.deliveries(u.request, url.Values{"repo": {repo}, "limit": {"20"}}); list != nil {
		pn.Deliveries = &repoDeliveries{list, repo, u.may(http.MethodPost, "/hooks/{id}/replay")}
	} else {
		pn.Empty = "The deliveries cannot be listed. To see why, run narwhal hooks list."
	}
	return pn
}

// changeRepo changes a repository. The outcome shows a generated secret, or why the remote cannot be read.
func changeRepo(u *userAPI, name string, change api.RepoChange) (outcome, error) {
	var result api.RepoResult
	err := u.write(http.MethodPatch, "/repos/"+segment(name), change, &result)
	switch {
	case result.Warning != "":
		text := "Saved, but " + result.Warning + "."
		if result.ForgeError != "" {
			text += " The webhook was not changed: " + result.ForgeError
		}
		return outcome{Notice: &notice{Bad: true, Text: text}}, err
	case result.ForgeError != "":
		out := outcome{Notice: &notice{Bad: true, Text: "Saved, but the webhook was not changed: " + result.ForgeError}}
		if result.WebhookSecret != "" {
			out.Notice.Secret = showOnce("Webhook secret", result.WebhookSecret).Notice.Secret
		}
		return out, err
	case result.WebhookSecret != "":
		return showOnce("Webhook secret", result.WebhookSecret), err
	case result.RemoteError != "":
		return outcome{Notice: &notice{Bad: true, Text: "Saved, but the remote cannot be read: " + result.RemoteError}}, err
	}
	return saved, err
}

func (s *settingScope) generalPanel(repo api.Repo) *panel {
	name, cloneURL := row{Name: "Name", Value: repo.Name}, row{Name: "Clone URL", Value: repo.CloneURL}
	if s.may(http.MethodPost, "/repos/{repo}/rename") {
		name.Edit = renameForm(s.userAPI, repo.Name)
	}
	if repo.CloneURL == "" {
		cloneURL.Help = "None: all builds came from narwhal push."
	}
	if s.mayWrite {
		cloneURL.Edit = &form{
			ID: "edit-clone-url", Button: "Save", Target: "clone URL",
			Fields: []*field{{
				Name: "clone_url", Kind: urlField, Label: "Clone URL", Value: repo.CloneURL, Required: true,
				Help: "If the new URL is on another server, the clone credentials are deleted.",
			}},
			submit: func(in values) (outcome, error) {
				return changeRepo(s.userAPI, repo.Name, api.RepoChange{CloneURL: in.Get("clone_url")})
			},
		}
	}
	if s.mayWrite && repo.CloneURL != "" {
		cloneURL.Buttons = []*form{testRemoteButton(s.userAPI, repo.Name)}
	}
	rows := s.rows(func(v api.Setting) bool {
		return v.Scope == string(settings.RepoOnly) && !slices.Contains(cloneSettings, v.Name)
	})
	for i := range rows {
		if r := &rows[i]; r.Key == settings.DefaultBranch {
			s.completeDefaultBranch(r, repo)
		}
	}
	return &panel{ID: "general", Title: generalTab, Rows: append([]row{name, cloneURL}, rows...)}
}

// completeDefaultBranch adds what is known from the remote to the row of the default branch.
func (s *settingScope) completeDefaultBranch(r *row, repo api.Repo) {
	if r.Value == "" && repo.DefaultBranch != "" {
		r.Value, r.Facts = repo.DefaultBranch, []fact{{Text: "from the remote"}}
	}
	if r.Edit == nil {
		return
	}
	f := r.Edit.Fields[0]
	for head := range api.StateOf(s.request.Context()).Heads(repo.Name) {
		if branch, ok := strings.CutPrefix(head.Ref, "refs/heads/"); ok && len(f.Suggestions) < maxSuggestions {
			f.Suggestions = append(f.Suggestions, branch)
		}
	}
}

func renameForm(u *userAPI, name string) *form {
	return &form{
		ID: "rename", Button: "Rename", Target: "name",
		Fields: []*field{{
			Name: "name", Kind: textField, Label: "New name", Value: name, Required: true,
			Help: "Its builds, secrets, settings and token scopes move to the new name.",
		}},
		submit: func(in values) (outcome, error) {
			var result api.RepoResult
			err := u.write(http.MethodPost, "/repos/"+segment(name)+"/rename", api.RepoRename{Name: in.Get("name")}, &result)
			return outcome{Done: saved.Done, Next: repoSettingsURL(result.Repo.Name)}, err
		},
	}
}

func testRemoteButton(u *userAPI, name string) *form {
	return &form{
		ID: "test-remote", Button: "Test", Target: "the connection to the remote",
		submit: func(values) (outcome, error) {
			var result api.RepoResult
			err := u.write(http.MethodPatch, "/repos/"+segment(name), api.RepoChange{}, &result)
			if result.RemoteError != "" {
				return outcome{Notice: &notice{Bad: true, Text: "The remote cannot be read: " + result.RemoteError}}, err
			}
			branch := cmp.Or(result.Repo.DefaultBranch, "unknown")
			return outcome{Notice: &notice{Text: "The remote can be read. The default branch is " + branch + "."}}, err
		},
	}
}

// clonePanel shows the credentials that suit the repository's protocol, and any others that are still stored.
func (s *settingScope) clonePanel(repo api.Repo) *panel {
	ssh := strings.HasPrefix(repo.CloneURL, "ssh:")
	pn := &panel{
		ID: "clone", Title: "Cloning", Empty: "Credentials apply only to HTTPS and SSH clone URLs.",
		Intro: "A private repository needs credentials for HTTPS, or a deploy key for SSH.",
		Rows: s.rows(func(v api.Setting) bool {
			if v.Name == settings.CloneCredentials {
				return v.Own || strings.HasPrefix(repo.CloneURL, "http")
			}
			return slices.Contains(cloneSettings, v.Name) && (v.Own || ssh)
		}),
	}
	if repo.ForgeCredentials {
		pn.Intro = "Nodes clone with the credentials of " + repo.ConnectedForge + ". Private submodules need credentials here."
	}
	if repo.DeployKey != "" {
		pn.Copies = []copyField{deployKeyField(repo)}
	}
	s.addGenerateButton(pn, settings.DeployKey, api.RepoOptions{GenerateDeployKey: true}, repo.DeployKey != "",
		"The current key is deleted. Builds cannot clone the repository until you add the new key at the forge.")
	return pn
}

func deployKeyField(repo api.Repo) copyField {
	return copyField{"deploy-key", "Deploy key: add it to the repository at the forge, with read access", repo.DeployKey}
}

func (s *settingScope) webhookPanel(repo api.Repo) *panel {
	if repo.RegisteredWebhook != "" {
		return &panel{ID: "webhook", Title: webhookTab, Rows: []row{s.registeredWebhookRow(repo)}}
	}
	pn := &panel{
		ID: "webhook", Title: webhookTab, Intro: webhookInstructions, Copies: webhookFields(repo),
		Rows: s.rows(func(v api.Setting) bool { return v.Name == settings.WebhookSecret }),
	}
	hasSecret := slices.ContainsFunc(s.all, func(v api.Setting) bool { return v.Name == settings.WebhookSecret && v.HasValue })
	s.addGenerateButton(pn, settings.WebhookSecret, api.RepoOptions{GenerateWebhookSecret: true}, hasSecret,
		"The repository's webhooks are rejected until you enter the new secret at the forge.")
	if repo.ConnectedForge != "" {
		pn.Rows = append(pn.Rows, s.registeredWebhookRow(repo))
	}
	return pn
}

const webhookInstructions = "At the forge, add a JSON webhook for pushes and pull requests, with this URL and the secret."

// webhookFields returns the webhook URL for the repository's forge, or those of all forges if that is unknown.
func webhookFields(repo api.Repo) (fields []copyField) {
	for _, h := range repo.Webhooks {
		if repo.Forge == "" || strings.HasSuffix(h.URL, "/"+repo.Forge) {
			fields = append(fields, copyField{formID("hook", h.Forge), h.Forge + ": payload URL", h.URL})
		}
	}
	return fields
}

// addGenerateButton adds a button to a setting's row that generates its value. Replacing a value needs a confirmation.
func (s *settingScope) addGenerateButton(pn *panel, name string, o api.RepoOptions, replaces bool, consequence string) {
	i := slices.IndexFunc(pn.Rows, func(r row) bool { return r.Key == name })
	if i < 0 || !s.mayWrite {
		return
	}
	f := &form{
		ID: formID("generate", name), Button: "Generate", Target: "a new " + strings.ReplaceAll(name, "-", " "),
		submit: func(values) (outcome, error) { return changeRepo(s.userAPI, s.repo, api.RepoChange{RepoOptions: o}) },
	}
	if replaces {
		f.Confirm = consequence
	}
	pn.Rows[i].Buttons = append([]*form{f}, pn.Rows[i].Buttons...)
}

func removeRepoPanel(u *userAPI, name string) *panel {
	const consequence = "This deletes the repository's builds, secrets, settings, schedules and caches. It cannot be undone."
	remove := &form{
		ID: "remove-repo", Button: "Remove", Target: "repository " + name, Confirm: consequence,
		submit: func(values) (outcome, error) {
			return outcome{Next: "/repos"}, u.write(http.MethodDelete, "/repos/"+segment(name), nil, nil)
		},
	}
	return &panel{ID: "removal", Title: "Removal", Tab: generalTab, Rows: []row{{
		Name: "Remove this repository", Help: consequence + " To stop only new builds, turn off New builds.",
		Buttons: []*form{remove},
	}}}
}
