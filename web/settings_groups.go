package web

import (
	"cmp"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/settings"
)

const (
	groupsPath  = "/settings/groups"
	groupSuffix = "/**"
)

// groupName returns the pattern of a group that is given as acme, acme/ or acme/**.
func groupName(text string) string {
	return strings.TrimSuffix(strings.TrimSuffix(text, groupSuffix), "/") + groupSuffix
}

func groupSettingsURL(group string) string {
	return groupsPath + strings.TrimPrefix(repoURL(strings.TrimSuffix(group, groupSuffix)), "/repos")
}

// groupsPanel lists the groups that have settings, and opens the page of any group.
func groupsPanel(u *userAPI) (*panel, error) {
	pn := &panel{
		ID: "groups", Title: "Repository groups",
		Intro: "The settings and variables of a group such as acme/** apply to all repositories below acme/.",
		Form: &form{
			ID: "open-group", Title: "Open a group", Button: "Open",
			Fields: []*field{{Name: "repo", Kind: textField, Label: "Group", Placeholder: "acme/**", Required: true}},
			submit: func(in values) (outcome, error) {
				group := groupName(in.Get("repo"))
				_, err := readSettings(u, group) // checks the name and the token's scope
				return outcome{Next: groupSettingsURL(group)}, err
			},
		},
	}
	if !api.Allowed(u.request.Context(), http.MethodGet+" /settings/cluster") {
		return pn, nil // a token that is limited to some repositories must not see the other groups
	}
	names := make(map[string][]string) // of the settings, by group
	for s := range api.StateOf(u.request.Context()).Settings() {
		if fsm.IsGroup(s.Repo) {
			d, _ := settings.Lookup(s.Name)
			names[s.Repo] = append(names[s.Repo], cmp.Or(d.Label, s.Name))
		}
	}
	pn.Empty = "No group has settings."
	for _, group := range slices.Sorted(maps.Keys(names)) {
		pn.Rows = append(pn.Rows, row{Name: group, URL: groupSettingsURL(group), Help: strings.Join(names[group], ", ")})
	}
	return pn, nil
}

func groupSettingsPage(u *userAPI) (*settingsPage, error) {
	s, err := readSettings(u, groupName(u.request.PathValue("group")))
	if err != nil {
		return nil, err
	}
	overrides := s.overridePanels(
		"A value that you set here replaces the cluster's for the group's repositories, unless they have their own.")
	return &settingsPage{
		Title: "Settings of " + s.repo, Crumbs: []link{{groupsPath, "Repository groups"}},
		Panels: withOwnTabs(append(overrides, s.variablesPanel())),
	}, nil
}
