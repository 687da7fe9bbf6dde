package web

import (
	"cmp"
	"net/http"
	"net/url"
	"strings"

	"github.com/codepr/narwhal/api"
)

// secretKind describes one of the two kinds of secret that the API lists together.
type secretKind struct {
	noun        string
	route       string // in the API's access table
	key         field  // the field that names an item
	keyOf       func(api.Secret) string
	valueFields func() []*field
	save        func(u *userAPI, path string, in values) error
	consequence string // of removing an item
}

// secretsPanel lists the secrets that repo can use, or all secrets if repo is empty.
func secretsPanel(u *userAPI, repo string) (*panel, error) {
	pn := &panel{
		ID: "secrets", Title: "Secrets", Empty: "No secrets.",
		Intro: "A job that lists a secret under secrets: gets it as an environment variable. " +
			"Values are stored encrypted and are never shown again.",
	}
	return pn, secretKind{
		noun: "secret", route: "/secrets/{name}", consequence: "Jobs that use it will fail. Its value cannot be recovered.",
		key:   field{Name: "name", Kind: textField, Label: "Name", Placeholder: "DEPLOY_KEY", Required: true},
		keyOf: func(s api.Secret) string { return s.Name },
		valueFields: func() []*field {
			return []*field{{Name: "value", Kind: secretLinesField, Label: "Value", Required: true}}
		},
		save: func(u *userAPI, path string, in values) error {
			return u.write(http.MethodPut, path, map[string]string{"value": in.text("value")}, nil)
		},
	}.fill(u, pn, repo)
}

// registriesPanel lists the registry credentials that repo can use, or all of them if repo is empty.
func registriesPanel(u *userAPI, repo string) (*panel, error) {
	pn := &panel{
		ID: "registries", Title: "Registries", Empty: "No registry credentials.",
		Intro: "Nodes use these credentials to pull private images.",
	}
	return pn, secretKind{
		noun: "registry", route: "/registries/{host}", consequence: "Jobs will no longer pull images with these credentials.",
		key:   field{Name: "host", Kind: textField, Label: "Host", Placeholder: "registry.example.com:5000", Required: true},
		keyOf: func(s api.Secret) string { return s.Registry },
		valueFields: func() []*field {
			return []*field{
				{Name: "username", Kind: textField, Label: "User name", Required: true},
				{Name: "password", Kind: passwordField, Label: "Password or access token", Required: true},
			}
		},
		save: func(u *userAPI, path string, in values) error {
			return u.write(http.MethodPut, path, api.Credentials{Username: in.Get("username"), Password: in.Get("password")}, nil)
		},
	}.fill(u, pn, repo)
}

func (k secretKind) path(key, repo string) string {
	collection, _, _ := strings.Cut(k.route, "{")
	return collection + segment(key) + "?" + url.Values{"repo": {repo}}.Encode()
}

// fill adds the rows and the form to pn. On a repository's page, inherited items are listed but cannot be changed.
func (k secretKind) fill(u *userAPI, pn *panel, repo string) error {
	all, err := readList[api.Secret](u, "secrets", url.Values{"repo": {repo}})
	if err != nil {
		return err
	}
	mayWrite, clusterWide := u.may(http.MethodPut, k.route), permissionsOf(u.request).ManageCluster
	for _, s := range all {
		if k.keyOf(s) == "" {
			continue
		}
		scope := "for " + cmp.Or(s.Repo, "all repositories")
		r := row{Name: k.keyOf(s), Facts: []fact{{Text: scope}, {"set by " + s.By, s.At}}}
		if mayWrite && (s.Repo != "" || clusterWide) && (repo == "" || s.Repo == repo) {
			path, target := k.path(r.Name, s.Repo), k.noun+" "+r.Name+" "+scope
			r.Edit = &form{
				ID: formID("edit", path), Button: "Save", Target: target, Fields: k.valueFields(),
				submit: func(in values) (outcome, error) { return saved, k.save(u, path, in) },
			}
			r.Buttons = []*form{u.removeButton(target, path, k.consequence)}
		}
		pn.Rows = append(pn.Rows, r)
	}
	if mayWrite {
		pn.Form = k.addForm(u, repo, clusterWide)
	}
	return nil
}

func (k secretKind) addForm(u *userAPI, repo string, clusterWide bool) *form {
	k.key.Help = "If it is already set for this scope, its value is replaced."
	f := &form{
		ID: "add-" + k.noun, Title: "Add a " + k.noun, Button: "Save " + k.noun,
		Fields: append([]*field{&k.key}, k.valueFields()...),
		submit: func(in values) (outcome, error) {
			return saved, k.save(u, k.path(in.Get(k.key.Name), cmp.Or(repo, in.Get("repo"))), in)
		},
	}
	if repo == "" {
		scope := &field{
			Name: "repo", Kind: textField, Label: "Repository", Required: !clusterWide,
			Help: "A repository such as acme/api, or a group such as acme/**.",
		}
		if clusterWide {
			scope.Help += " Leave it empty for all repositories."
		}
		f.Fields = append(f.Fields, scope)
	}
	return f
}
