package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/settings"
)

// maxShownValue limits a value in a list, in bytes. Its edit form has the whole value.
const maxShownValue = 200

// settingScope holds the settings and variables that apply to the cluster, a group or one repository.
type settingScope struct {
	*userAPI
	repo     string // empty for the cluster
	all      []api.Setting
	mayWrite bool
}

func readSettings(u *userAPI, repo string) (*settingScope, error) {
	all, err := readList[api.Setting](u, "settings", url.Values{"repo": {repo}})
	mayWrite := u.may(http.MethodPatch, "/settings") && (repo != "" || permissionsOf(u.request).ManageCluster)
	return &settingScope{u, repo, all, mayWrite}, err
}

func clusterSettingsPanels(u *userAPI) ([]*panel, error) {
	s, err := readSettings(u, "")
	intro := &panel{
		ID: "cluster", Intro: "A change applies to all nodes without a restart. " +
			"While a setting is unset, each node's own flag applies, or else the default.",
	}
	return append([]*panel{intro}, s.sectionPanels(func(api.Setting) bool { return true })...), err
}

// overridePanels returns the settings that the scope can inherit from the cluster, except those that are named.
func (s *settingScope) overridePanels(intro string, except ...string) []*panel {
	panels := s.sectionPanels(func(v api.Setting) bool {
		return v.Scope == string(settings.Anywhere) && !slices.Contains(except, v.Name)
	})
	for _, pn := range panels {
		pn.Intro = intro
	}
	return panels
}

// sectionPanels returns a panel for each section of the catalog that has selected settings.
func (s *settingScope) sectionPanels(selected func(api.Setting) bool) (panels []*panel) {
	for _, v := range s.all {
		if isVariable(v) || !selected(v) {
			continue
		}
		section := cmp.Or(definitionOf(v).Section, "Other")
		i := slices.IndexFunc(panels, func(pn *panel) bool { return pn.Title == section })
		if i < 0 {
			i, panels = len(panels), append(panels, &panel{ID: slug(section), Title: section})
		}
		panels[i].Rows = append(panels[i].Rows, s.row(v))
	}
	return panels
}

func clusterVariablesPanel(u *userAPI) (*panel, error) {
	s, err := readSettings(u, "")
	return s.variablesPanel(), err
}

func isVariable(v api.Setting) bool { return strings.HasPrefix(v.Name, settings.VariablePrefix) }

func (s *settingScope) variablesPanel() *panel {
	pn := &panel{
		ID: "variables", Title: "Variables", Empty: "No variables.", Rows: s.rows(isVariable),
		Intro: "Every job gets these environment variables. They are not masked in logs, so use secrets for passwords and keys.",
	}
	if s.mayWrite {
		pn.Form = &form{
			ID: "add-variable", Title: "Add a variable", Button: "Save variable",
			Fields: []*field{
				{Name: "name", Kind: textField, Label: "Name", Placeholder: "GOPROXY", Required: true},
				{Name: "value", Kind: linesField, Label: "Value"},
			},
			submit: func(in values) (outcome, error) {
				return s.set(settings.VariablePrefix+in.Get("name"), in.text("value"))
			},
		}
	}
	return pn
}

// change applies changes to the scope. A repository's changes use its own route, which also tests new credentials.
func (s *settingScope) change(changes api.SettingChanges) (outcome, error) {
	if s.repo == "" || fsm.IsGroup(s.repo) {
		return saved, s.write(http.MethodPatch, "/settings?repo="+url.QueryEscape(s.repo), changes, nil)
	}
	return changeRepo(s.userAPI, s.repo, api.RepoChange{Unset: changes.Unset, RepoOptions: api.RepoOptions{Settings: changes.Set}})
}

func (s *settingScope) set(name, value string) (outcome, error) {
	return s.change(api.SettingChanges{Set: map[string]string{name: value}})
}

// rows returns a row for each selected setting.
func (s *settingScope) rows(selected func(api.Setting) bool) (rows []row) {
	for _, v := range s.all {
		if selected(v) {
			rows = append(rows, s.row(v))
		}
	}
	return rows
}

func (s *settingScope) row(v api.Setting) row {
	r := row{Name: strings.TrimPrefix(v.Name, settings.VariablePrefix), Value: shownValue(v), Facts: settingFacts(v)}
	target := "variable " + r.Name
	if !isVariable(v) {
		r.Name, r.Key, r.Help = definitionOf(v).Label, v.Name, v.Summary
		target = r.Name
	}
	if !s.mayWrite || s.repo != "" && v.Scope == string(settings.ClusterOnly) {
		return r
	}
	input := settingField(v)
	r.Edit = &form{
		ID: formID("edit", v.Name), Button: "Save", Target: target, Fields: []*field{input},
		submit: func(in values) (outcome, error) { return s.set(v.Name, submittedValue(v, input, in)) },
	}
	if v.Own {
		reset := &form{
			ID: formID("unset", v.Name), Button: "Reset", Target: target,
			Confirm: "The stored value is deleted. The inherited or default value applies again, if there is one.",
			submit:  func(values) (outcome, error) { return s.change(api.SettingChanges{Unset: []string{v.Name}}) },
		}
		if isVariable(v) {
			reset.Button = "Remove"
		}
		r.Buttons = []*form{reset}
	}
	return r
}

// shownValue summarizes a setting's value for a list. It is empty if there is none.
func shownValue(v api.Setting) string {
	text := labeledValue(definitionOf(v), v.Value)
	switch lines := strings.Count(strings.TrimSuffix(text, "\n"), "\n") + 1; {
	case v.Secret && v.HasValue:
		return "(hidden)"
	case v.HasValue && v.Value == "":
		return "(empty)"
	case lines > 1:
		return fmt.Sprintf("(%d lines)", lines)
	}
	return display.Truncate(text, maxShownValue)
}

// settingFacts says where a value comes from, and who overrides it.
func settingFacts(v api.Setting) []fact {
	source := fact{Text: "default"}
	switch {
	case v.Own:
		source = fact{"set by " + v.By, v.At}
	case !v.HasValue:
		source.Text = "not set"
	case v.Source == api.SourceFlag:
		source.Text = "from this node's flags"
	case v.Source != api.SourceDefault:
		source.Text = "inherited from " + cmp.Or(v.From, "the cluster")
	}
	if n := len(v.Overrides); n > 0 {
		const maxNames = 5
		text := "overridden by " + strings.Join(v.Overrides[:min(n, maxNames)], ", ")
		if n > maxNames {
			text += fmt.Sprintf(" and %d more", n-maxNames)
		}
		return []fact{source, {Text: text}}
	}
	return []fact{source}
}
