package web

import (
	"encoding/csv"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// unrestrictedLabel marks a secret or an environment that any branch can use.
var unrestrictedLabel = &statusLabel{fsm.Held, "unrestricted"}

// restrictionFields returns the fields for a restriction, which may be nil.
func restrictionFields(r *api.Restriction) []*field {
	refs := &field{
		Name: "refs", Kind: textField, Label: "Allowed refs", Placeholder: "main, v*",
		Help: "A pattern that starts like a version matches tags, and any other matches branches. You can also write " +
			"refs/tags/NAME, or protected for the setting protected-refs. Empty allows any ref.",
	}
	events := &field{
		Name: "events", Kind: checkboxesField, Label: "Allowed events", Help: "If none is selected, all are allowed.",
	}
	for _, event := range api.BuildEvents {
		events.Options = append(events.Options, option{string(event), eventName(event)})
	}
	if r != nil {
		refs.Value = strings.Join(r.Refs, ", ")
		for _, event := range r.Events {
			events.Checked = append(events.Checked, string(event))
		}
	}
	return []*field{refs, events}
}

// restrictionChange returns the change for the fields of restrictionFields. An empty field removes its limit if
// replace is true, and otherwise keeps it.
func restrictionChange(in values, replace bool) (change api.RestrictionChange) {
	if replace {
		change = api.RestrictionChange{Refs: []string{}, Events: []fsm.Event{}}
	}
	change.Refs = append(change.Refs, in.list("refs")...)
	for _, event := range in.Values["events"] {
		change.Events = append(change.Events, fsm.Event(event))
	}
	return change
}

func environmentPath(name, repo string) string {
	return "/environments/" + segment(name) + "?" + url.Values{"repo": {repo}}.Encode()
}

func environmentsPanel(u *userAPI, repo string) (*panel, error) {
	all, err := readList[api.Environment](u, "environments", url.Values{"repo": {repo}})
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "environments", Title: "Environments", Empty: "No environments.",
		Intro: "A job with environment: NAME gets that environment's secrets, if its rules allow the build.",
	}
	mayWrite := u.may(http.MethodPut, "/environments/{name}")
	for _, env := range all {
		pn.Rows = append(pn.Rows, environmentRow(u, env, mayWrite))
	}
	if mayWrite {
		name := &field{Name: "name", Kind: textField, Label: "Name", Placeholder: "production", Required: true}
		defaults := api.Environment{RequireRollback: true}
		fields := environmentFields(defaults)
		fields[0].Placeholder = fsm.ProtectedRefs
		fields[0].Help = "Branches and tags, such as main, v*. Empty allows only the protected refs."
		pn.Form = &form{
			ID: "add-environment", Title: "Add an environment", Button: "Save environment",
			Fields: append([]*field{name}, fields...),
			submit: func(in values) (outcome, error) {
				return saved, u.write(http.MethodPut, environmentPath(in.Get("name"), repo), environmentChange(in, defaults), nil)
			},
		}
	}
	return pn, nil
}

func environmentRow(u *userAPI, env api.Environment, mayWrite bool) row {
	r := row{Name: env.Name, Status: unrestrictedLabel, Facts: []fact{{Text: "no approval"}, {"set by " + env.By, env.At}}}
	if env.Restriction != nil {
		r.Status, r.Value = nil, env.Allowed()
	}
	if len(env.Approvers) > 0 {
		r.Facts[0].Text = "approved by " + strings.Join(env.Approvers, " or ")
	}
	if env.ForbidSelfApproval {
		r.Facts[0].Text += ", no self-approval"
	}
	if !env.RequireRollback {
		r.Facts = append(r.Facts, fact{Text: "only warns about older commits"})
	}
	if mayWrite {
		path, target := environmentPath(env.Name, env.Repo), "environment "+env.Name
		r.Edit = &form{
			ID: formID("edit", path), Button: "Save", Target: target, Fields: environmentFields(env),
			submit: func(in values) (outcome, error) {
				return saved, u.write(http.MethodPut, path, environmentChange(in, env), nil)
			},
		}
		r.Buttons = []*form{u.removeButton(target, path,
			"Its secrets and its list of deployments are deleted. Jobs that use it will fail.")}
	}
	return r
}

func environmentFields(env api.Environment) []*field {
	rules := &field{
		Name: "rules", Kind: checkboxesField, Label: "Rules",
		Options: []option{{allowOlderRule, "Allow older commits without a rollback"}, {noSelfApprovalRule, "Forbid self-approval"}},
		Help: "A job that deploys an older commit than the current one is refused, or else gets a warning. " +
			"Self-approval is by the commit's author or pusher, or by a user who started or retried the build.",
	}
	if !env.RequireRollback {
		rules.Checked = append(rules.Checked, allowOlderRule)
	}
	if env.ForbidSelfApproval {
		rules.Checked = append(rules.Checked, noSelfApprovalRule)
	}
	return append(restrictionFields(env.Restriction), &field{
		Name: "approvers", Kind: linesField, Label: "Approvers", Value: formatApprovers(env.Approvers),
		Help: "One on each line: a person such as github:alice, a group such as group:okta:deployers, a team such as " +
			"team:github:acme/ops, or the name of a token. Put an entry that has a comma in double quotes. " +
			"One of them must approve each job.",
	}, rules)
}

// The values of an environment's field "rules".
const (
	allowOlderRule     = "allow_older"
	noSelfApprovalRule = "forbid_self_approval"
)

// environmentChange returns the change for a form that showed old, which has no name if it is new. It omits unchanged
// rules, so that the form also works while some nodes do not support them.
func environmentChange(in values, old api.Environment) api.EnvironmentChange {
	edit := old.Name != ""
	change := api.EnvironmentChange{RestrictionChange: restrictionChange(in, edit)}
	if edit {
		change.Approvers = []string{}
	}
	if require := !slices.Contains(in.Values["rules"], allowOlderRule); require != old.RequireRollback {
		change.RequireRollback = &require
	}
	if forbid := slices.Contains(in.Values["rules"], noSelfApprovalRule); forbid != old.ForbidSelfApproval {
		change.ForbidSelfApproval = &forbid
	}
	change.Approvers = append(change.Approvers, parseApprovers(in.Get("approvers"))...)
	return change
}

// formatApprovers returns the text for parseApprovers, with one entry on each line.
func formatApprovers(approvers []string) string {
	lines := slices.Clone(approvers)
	for i, entry := range lines {
		if strings.ContainsAny(entry, `,"`) {
			lines[i] = `"` + strings.ReplaceAll(entry, `"`, `""`) + `"`
		}
	}
	return strings.Join(lines, "\n")
}

// parseApprovers splits text at line breaks and at commas outside double quotes, like the flag --approvers. The name of
// a group can have commas.
func parseApprovers(text string) (approvers []string) {
	for line := range strings.Lines(text) {
		r := csv.NewReader(strings.NewReader(strings.TrimSpace(line)))
		r.LazyQuotes, r.TrimLeadingSpace = true, true
		entries, _ := r.Read() // with LazyQuotes, it fails only for an empty line
		for _, entry := range entries {
			if entry = strings.TrimSpace(entry); entry != "" {
				approvers = append(approvers, entry)
			}
		}
	}
	return approvers
}

// deploymentsPage is the data for repo_deployments.html.
type deploymentsPage struct {
	Head         repoHead
	Environments []api.Environment
	Deployments  []api.Deployment
	More         bool // the long list, with ?all, has older deployments
}

func (p *Pages) repoDeployments(w http.ResponseWriter, r *http.Request, head repoHead) {
	environments, err := listAll[api.Environment](p, r, "environments", url.Values{"repo": {head.Name}})
	if err != nil {
		p.fail(w, r, err)
		return
	}
	query, all := url.Values{"repo": {head.Name}, "limit": {"10"}}, r.URL.Query().Has("all")
	if all {
		query.Set("limit", "200")
	}
	var list struct {
		Deployments []api.Deployment `json:"deployments"`
		Next        string           `json:"next"`
	}
	call := api.Call{Method: http.MethodGet, Path: prefix + "/deployments?" + query.Encode()}
	if _, err := p.api.Do(r, call, &list); err != nil {
		p.fail(w, r, err)
		return
	}
	v := deploymentsPage{Head: head, Environments: environments, Deployments: list.Deployments, More: list.Next != "" && !all}
	p.page(w, r, "repo_deployments", head.title(), v)
}
