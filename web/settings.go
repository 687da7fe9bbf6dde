package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/codepr/narwhal/api"
)

// maxSettingsBytes limits a submitted settings form. URL encoding can triple the size of a value.
const maxSettingsBytes = 3 << 20

// settingsTab is a page of the Settings area.
type settingsTab struct {
	Title, Path string
	load        func(*userAPI) ([]*panel, error)
}

// onePanel returns the loader of a tab that has a single panel.
func onePanel(load func(*userAPI) (*panel, error)) func(*userAPI) ([]*panel, error) {
	return func(u *userAPI) ([]*panel, error) {
		pn, err := load(u)
		return []*panel{pn}, err
	}
}

func settingsTabs() []settingsTab {
	return []settingsTab{
		{"Cluster", "/settings/cluster", clusterSettingsPanels},
		{"Variables", "/settings/variables", onePanel(clusterVariablesPanel)},
		{"Secrets", "/settings/secrets", onePanel(func(u *userAPI) (*panel, error) { return secretsPanel(u, "") })},
		{"Registries", "/settings/registries", onePanel(func(u *userAPI) (*panel, error) { return registriesPanel(u, "") })},
		{"Groups", groupsPath, onePanel(groupsPanel)},
		{"Sign-in providers", "/settings/sign-in", onePanel(providersPanel)},
		{"Sign-in rules", "/settings/sign-in-rules", onePanel(rulesPanel)},
		{"Sessions", "/settings/sessions", onePanel(sessionsPanel)},
		{"Tokens", "/settings/tokens", onePanel(tokensPanel)},
		{"Worker tokens", "/settings/worker-tokens", onePanel(workerTokensPanel)},
		{"Forges", "/settings/forges", onePanel(forgesPanel)},
		{"Outgoing webhooks", "/settings/webhooks", onePanel(webhooksPanel)},
		{"Keys", "/settings/keys", onePanel(keysPanel)},
		{"Backup", "/settings/backup", onePanel(backupPanel)},
	}
}

// allowedTabs returns the tabs that the user may open.
func allowedTabs(r *http.Request) (tabs []link) {
	for _, t := range settingsTabs() {
		if api.Allowed(r.Context(), "GET "+t.Path) {
			tabs = append(tabs, link{t.Path, t.Title})
		}
	}
	return tabs
}

// settingsPage is the data for settings.html. Its forms are posted to the page's own path.
type settingsPage struct {
	Title   string
	Crumbs  []link
	Tabs    []link
	Panels  []*panel
	Path    string // with the query of the current tab, if the panels have tabs
	Notice  *notice
	Editing string // ID of the edit form that is open
}

// panel is a list of items of one kind, with the form that adds one.
type panel struct {
	ID, Title, Intro string
	Tab              string // title of the tab that shows the panel, if the page is split; see settingsLoader.tab
	Empty            string // shown if there are no rows
	Rows             []row
	Links            []link // shown as buttons
	Copies           []copyField
	Search           *string // the text in the search box, if the panel has one
	Form             *form   // nil if the user may not use it
	Alternative      *form   // shown after Form; may be nil
	Deliveries       *repoDeliveries
}

// Forms returns the forms that are shown below the rows.
func (pn *panel) Forms() []*form {
	return slices.DeleteFunc([]*form{pn.Form, pn.Alternative}, func(f *form) bool { return f == nil })
}

// row is one item of a panel.
type row struct {
	Name    string
	URL     string // makes the name a link
	Key     string // name of a setting in the CLI and the API
	Value   string
	Help    string
	Facts   []fact
	Lines   []string // paragraphs below Help
	Command *copyField
	Status  *statusLabel
	Edit    *form // shown when the user follows the row's Edit link
	Buttons []*form
}

// fact is a short detail of a row, optionally followed by a time.
type fact struct {
	Text string
	At   time.Time
}

// findForm returns the form with the given ID, or nil.
func (pn *panel) findForm(id string) *form {
	all := pn.Forms()
	for _, r := range pn.Rows {
		all = append(append(all, r.Edit), r.Buttons...)
	}
	if i := slices.IndexFunc(all, func(f *form) bool { return f != nil && f.ID == id }); i >= 0 {
		return all[i]
	}
	return nil
}

// findForm returns the form with the given ID, or nil.
func (v *settingsPage) findForm(id string) *form {
	for _, pn := range v.Panels {
		if f := pn.findForm(id); f != nil {
			return f
		}
	}
	return nil
}

// EditURL returns the URL that opens the edit form with the given ID.
func (v *settingsPage) EditURL(id string) string { return withQuery(v.Path, url.Values{"edit": {id}}) }

// IsCurrent reports whether a tab is the one that the page shows.
func (v *settingsPage) IsCurrent(tab link) bool { return tab.URL == v.Path }

// settingsLoader reads a page's items from the API and describes its forms.
type settingsLoader func(*userAPI) (*settingsPage, error)

func (p *Pages) registerSettings(withGzip func(http.HandlerFunc) http.HandlerFunc) {
	p.api.HandlePage("GET /settings", func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, allowedTabs(r)[0].URL, http.StatusSeeOther) // this route needs the role of the Secrets tab
	})
	handle := func(pattern string, load settingsLoader) {
		p.api.HandlePage("GET "+pattern, withGzip(func(w http.ResponseWriter, r *http.Request) { p.showSettings(w, r, load) }))
		// Not compressed: the response can hold a secret beside the user's input.
		p.api.HandlePage("POST "+pattern, func(w http.ResponseWriter, r *http.Request) { p.submitSettings(w, r, load) })
	}
	handle("/account", accountPage)
	handle(api.CLILoginPath+"{key}", cliLoginPage)
	handle("/settings/repos", addRepoPage)
	handle("/settings/repos/{repo...}", repoSettingsPage)
	handle(groupsPath+"/{group...}", groupSettingsPage)
	handle("/settings/forges/{address...}", pickerPage)
	for _, tab := range settingsTabs() {
		handle(tab.Path, func(u *userAPI) (*settingsPage, error) {
			panels, err := tab.load(u)
			return &settingsPage{Title: "Settings", Tabs: allowedTabs(u.request), Panels: panels}, err
		})
	}
}

func (p *Pages) showSettings(w http.ResponseWriter, r *http.Request, load settingsLoader) {
	v, err := load.tab(&userAPI{pages: p, request: r}, r.URL.Query().Get("edit"))
	if err != nil {
		p.fail(w, r, err)
		return
	}
	if text, ok := doneNotices[r.URL.Query().Get("done")]; ok {
		v.Notice = &notice{Text: text}
	}
	if f := v.findForm(r.URL.Query().Get("edit")); f != nil {
		v.Editing = f.ID
		f.focus()
	}
	p.renderSettings(w, r, http.StatusOK, v)
}

func (p *Pages) submitSettings(w http.ResponseWriter, r *http.Request, load settingsLoader) {
	r.Body = http.MaxBytesReader(w, r.Body, maxSettingsBytes)
	if err := r.ParseForm(); err != nil {
		p.Problem(w, r, newProblem(http.StatusBadRequest, api.CodeInvalid, "invalid form: %s", err))
		return
	}
	u := &userAPI{pages: p, request: r, response: w}
	v, err := load.tab(u, r.PostFormValue("form"))
	if err != nil {
		p.fail(w, r, err)
		return
	}
	f := v.findForm(r.PostFormValue("form"))
	switch {
	case f == nil && !api.AllowedHere(r, r.Pattern):
		p.Problem(w, r, newProblem(http.StatusForbidden, api.CodeForbidden,
			"changing the settings of %.200s requires the role admin on it", r.PathValue("repo")))
	case f == nil:
		v.Notice = &notice{Bad: true, Text: "Nothing was changed: the item no longer exists, or you may not change it."}
		p.renderSettings(w, r, http.StatusNotFound, v)
	case f.Confirm != "" && !r.PostForm.Has("confirmed"):
		p.render(w, http.StatusOK, "confirm", f.Button+" "+f.Target+"?", viewer{Can: permissionsOf(r)}, struct {
			Form *form
			Path string
		}{f, v.Path})
	default:
		out, status := f.run(r.PostForm)
		if status == http.StatusOK {
			p.showOutcome(w, u, load, v.Path, out)
			return
		}
		v.Editing = f.ID
		f.focus()
		p.renderSettings(w, r, status, v)
	}
}

// showOutcome responds to an accepted form with a page that includes its change. path is the form's page.
func (p *Pages) showOutcome(w http.ResponseWriter, u *userAPI, load settingsLoader, path string, out outcome) {
	r := u.request
	if out.Sent {
		return
	}
	if out.Page != nil {
		p.renderSettings(w, r, http.StatusOK, out.Page)
		return
	}
	if out.Notice == nil {
		q := url.Values{"index": {strconv.FormatUint(u.index, 10)}}
		if out.Done != "" {
			q.Set("done", out.Done)
		}
		http.Redirect(w, r, withQuery(cmp.Or(out.Next, path), q), http.StatusSeeOther)
		return
	}
	v, err := load.tab(u, r.PostFormValue("form"))
	if err != nil { // the notice may hold the only copy of a secret, so it is shown without the list
		p.log.Warn("reload settings page", "error", err)
		v = &settingsPage{Title: "Settings", Tabs: allowedTabs(r)}
	}
	v.Notice = out.Notice
	p.renderSettings(w, r, http.StatusOK, v)
}

func (p *Pages) renderSettings(w http.ResponseWriter, r *http.Request, status int, v *settingsPage) {
	v.Path = cmp.Or(v.Path, r.URL.EscapedPath())
	title := v.Title
	if i := slices.IndexFunc(v.Tabs, v.IsCurrent); i >= 0 {
		title = v.Tabs[i].Text + " · " + title
	}
	p.render(w, status, "settings", title, viewer{Can: permissionsOf(r), Back: api.ReturnPath(r)}, v)
}
