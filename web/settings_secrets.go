package web

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
)

// secretsPanel lists the secrets that repo can use, or all secrets if repo is empty.
func secretsPanel(u *userAPI, repo string) (*panel, error) {
	all, err := readList[api.Secret](u, "secrets", url.Values{"repo": {repo}})
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "secrets", Title: "Secrets", Empty: "No secrets.",
		Intro: "A job that lists a secret under secrets: gets it as an environment variable. " +
			"Values are stored encrypted and are never shown again. Anyone who can push a branch can read an " +
			"unrestricted secret.",
	}
	mayWrite := u.may(http.MethodPut, "/secrets/{name}")
	for _, s := range all {
		if s.Name != "" {
			pn.Rows = append(pn.Rows, secretSettingsRow(u, s, mayWrite && ownsSecret(u, s, repo)))
		}
	}
	if mayWrite {
		pn.Form = addSecretForm(u, repo)
	}
	return pn, nil
}

// ownsSecret reports whether a secret can be changed on the page of repo. Inherited secrets are only listed there.
func ownsSecret(u *userAPI, s api.Secret, repo string) bool {
	return (s.Repo != "" || permissionsOf(u.request).ManageCluster) && (repo == "" || s.Repo == repo)
}

func secretPath(repo, environment, name string) string {
	path := "/secrets/" + segment(name) + "?" + url.Values{"repo": {repo}}.Encode()
	if environment != "" {
		return "/environments/" + segment(environment) + path
	}
	return path
}

func secretScope(s api.Secret) string {
	if s.Environment != "" {
		return "for environment " + s.Environment + " of " + s.Repo
	}
	return "for " + cmp.Or(s.Repo, "all repositories")
}

func secretSettingsRow(u *userAPI, s api.Secret, mayWrite bool) row {
	r := row{Name: s.Name, Facts: []fact{{Text: secretScope(s)}, {"set by " + s.By, s.At}}}
	if s.Unrestricted {
		r.Status = unrestrictedLabel
	}
	if s.Restriction != nil {
		r.Help = "restricted to " + s.Restriction.String()
	}
	if !mayWrite {
		return r
	}
	path, target := secretPath(s.Repo, s.Environment, s.Name), "secret "+s.Name+" "+secretScope(s)
	value := &field{Name: "value", Kind: secretLinesField, Label: "Value", Help: "Leave it empty to keep the value."}
	r.Edit = &form{
		ID: formID("edit", path), Button: "Save", Target: target,
		Fields: append([]*field{value}, secretRestrictionFields(s.Restriction)...),
		submit: func(in values) (outcome, error) {
			// Empty fields keep the restriction, which may be newer than the page. Removing it has its own button.
			restricts := in.Get("refs") != "" || len(in.Values["events"]) > 0
			change := api.SecretChange{Value: in.text("value"), RestrictionChange: restrictionChange(in, restricts)}
			change.Images = append(change.Images, in.list("images")...)
			if change.Value == "" {
				return saved, u.write(http.MethodPatch, path, change.RestrictionChange, nil)
			}
			return saved, u.write(http.MethodPut, path, change, nil)
		},
	}
	r.Buttons = []*form{u.removeButton(target, path, "Jobs that use it will fail. Its value cannot be recovered.")}
	if s.Restriction != nil {
		r.Edit.Fields[1].Help += " To clear both refs and events, use Unrestrict."
		r.Edit.Fields[3].Help += " To clear the images, use Unrestrict."
		r.Buttons = append([]*form{unrestrictButton(u, target, path)}, r.Buttons...)
	}
	return r
}

// secretRestrictionFields returns the fields for the restriction of a secret, which may be nil.
func secretRestrictionFields(r *api.Restriction) []*field {
	images := &field{
		Name: "images", Kind: textField, Label: "Allowed plugin images", Placeholder: "plugins/s3:1.4",
		Help: "Only plugin steps with one of these images get the secret. A name without a tag or digest allows any version.",
	}
	if r != nil {
		images.Value = strings.Join(r.Images, ", ")
	}
	return append(restrictionFields(r), images)
}

func unrestrictButton(u *userAPI, target, path string) *form {
	return &form{
		ID: formID("unrestrict", path), Button: "Unrestrict", Target: target,
		Confirm: "Any step, in builds of any ref and event, will get the secret, unless its environment refuses them.",
		submit: func(in values) (outcome, error) {
			change := restrictionChange(in, true)
			change.Images = []string{}
			return saved, u.write(http.MethodPatch, path, change, nil)
		},
	}
}

const replacesHelp = "If it is already set for this scope, its value is replaced."

func addSecretForm(u *userAPI, repo string) *form {
	f := &form{
		ID: "add-secret", Title: "Add a secret", Button: "Save secret",
		Fields: append([]*field{
			{Name: "name", Kind: textField, Label: "Name", Placeholder: "DEPLOY_KEY", Required: true, Help: replacesHelp},
			{Name: "value", Kind: secretLinesField, Label: "Value", Required: true},
		}, scopeFields(u, repo)...),
		submit: func(in values) (outcome, error) {
			path := secretPath(cmp.Or(repo, in.Get("repo")), in.Get("environment"), in.Get("name"))
			change := api.SecretChange{Value: in.text("value"), RestrictionChange: restrictionChange(in, false)}
			change.Images = append(change.Images, in.list("images")...)
			return saved, u.write(http.MethodPut, path, change, nil)
		},
	}
	f.Fields = append(f.Fields, environmentField(u, repo))
	f.Fields = append(f.Fields, secretRestrictionFields(nil)...)
	return f
}

// environmentField returns the field that limits a new secret to an environment. If the page belongs to a repository,
// it offers that repository's environments.
func environmentField(u *userAPI, repo string) *field {
	f := &field{
		Name: "environment", Kind: textField, Label: "Environment",
		Help: "Only jobs with this environment of the repository get the secret.",
	}
	if repo == "" {
		return f
	}
	if all, err := readList[api.Environment](u, "environments", url.Values{"repo": {repo}}); err == nil {
		f.Kind, f.Options = selectField, []option{{"", "None: all jobs"}}
		for _, env := range all {
			f.Options = append(f.Options, option{env.Name, env.Name})
		}
	}
	return f
}

// scopeFields returns the field that selects the repository of a new item, unless the page belongs to one.
func scopeFields(u *userAPI, repo string) []*field {
	if repo != "" {
		return nil
	}
	clusterWide := permissionsOf(u.request).ManageCluster
	scope := &field{
		Name: "repo", Kind: textField, Label: "Repository", Required: !clusterWide,
		Help:        "A repository such as acme/api, or a group such as acme/**.",
		Suggestions: api.RepoNames(u.request.Context(), maxSuggestions),
	}
	if clusterWide {
		scope.Help += " Leave it empty for all repositories."
	}
	return []*field{scope}
}
