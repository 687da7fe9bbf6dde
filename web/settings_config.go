package web

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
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

func clusterSettingsPanel(u *userAPI) (*panel, error) {
	s, err := readSettings(u, "")
	return &panel{
		ID: "cluster", Title: "Cluster settings", Rows: s.rows(func(v api.Setting) bool { return !isVariable(v) }),
		Intro: "A change applies to all nodes without a restart. " +
			"While a setting is unset, each node's own flag applies, or else the default.",
	}, err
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
		r.Help, target = v.Summary, v.Name
	}
	if !s.mayWrite || s.repo != "" && v.Scope == string(settings.ClusterOnly) {
		return r
	}
	r.Edit = &form{
		ID: formID("edit", v.Name), Button: "Save", Target: target, Fields: []*field{settingField(v)},
		submit: func(in values) (outcome, error) { return s.set(v.Name, in.text(v.Name)) },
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
	switch lines := strings.Count(strings.TrimSuffix(v.Value, "\n"), "\n") + 1; {
	case v.Secret && v.HasValue:
		return "(hidden)"
	case v.HasValue && v.Value == "":
		return "(empty)"
	case lines > 1:
		return fmt.Sprintf("(%d lines)", lines)
	case len(v.Value) > maxShownValue:
		return strings.ToValidUTF8(v.Value[:maxShownValue], "") + "…"
	}
	return v.Value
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

// settingField returns the control for a setting's kind. The API's errors start with the setting's name.
func settingField(v api.Setting) *field {
	f := &field{Name: v.Name, Kind: textField, Label: "Value", Value: v.Value, Required: !isVariable(v)}
	switch kind := settings.Kind(v.Kind); {
	case v.Secret && kind == settings.KindFile:
		f.Kind = secretLinesField
	case v.Secret:
		f.Kind = passwordField
	case kind == settings.KindFile:
		f.Kind = linesField
	case kind == settings.KindBool:
		f.Kind, f.Options = selectField, options("false", "true")
	case kind == settings.KindChoice:
		f.Kind, f.Options = selectField, options(v.Choices...)
	case kind == settings.KindList:
		f.Help = "Separate the entries with commas."
	case kind == settings.KindDuration:
		f.Help = "A duration such as 30s, 12h or 90d."
	}
	return f
}
