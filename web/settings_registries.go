package web

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"

	"github.com/codepr/narwhal/api"
)

// registriesPanel lists the registry credentials that repo can use, or all of them if repo is empty.
func registriesPanel(u *userAPI, repo string) (*panel, error) {
	all, err := readList[api.Secret](u, "secrets", url.Values{"repo": {repo}})
	if err != nil {
		return nil, err
	}
	pn := &panel{
		ID: "registries", Title: "Registries", Empty: "No registry credentials.",
		Intro: "Nodes use these credentials to pull private images. Build steps also push with them; " +
			"the allowed refs and events limit only pushes.",
	}
	mayWrite := u.may(http.MethodPut, "/registries/{host}")
	for _, s := range all {
		if s.Registry != "" {
			pn.Rows = append(pn.Rows, registryRow(u, s, mayWrite && ownsSecret(u, s, repo)))
		}
	}
	if mayWrite {
		host := &field{
			Name: "host", Kind: textField, Label: "Host", Placeholder: "registry.example.com:5000", Required: true,
			Help: replacesHelp,
		}
		pn.Form = &form{
			ID: "add-registry", Title: "Add a registry", Button: "Save registry",
			Fields: slices.Concat([]*field{host}, registryFields(), scopeFields(u, repo), restrictionFields(nil)),
			submit: func(in values) (outcome, error) {
				return saveRegistry(u, registryPath(cmp.Or(repo, in.Get("repo")), in.Get("host")), in, false)
			},
		}
	}
	return pn, nil
}

func registryPath(repo, host string) string {
	return "/registries/" + segment(host) + "?" + url.Values{"repo": {repo}}.Encode()
}

func registryRow(u *userAPI, s api.Secret, mayWrite bool) row {
	r := row{Name: s.Registry, Facts: []fact{{Text: secretScope(s)}, {"set by " + s.By, s.At}}}
	if s.Restriction != nil {
		r.Help = "pushes are restricted to " + s.Restriction.String()
	}
	if mayWrite {
		path, target := registryPath(s.Repo, s.Registry), "registry "+s.Registry+" "+secretScope(s)
		r.Edit = &form{
			ID: formID("edit", path), Button: "Save", Target: target,
			Fields: append(registryFields(), restrictionFields(s.Restriction)...),
			submit: func(in values) (outcome, error) { return saveRegistry(u, path, in, true) },
		}
		r.Buttons = []*form{u.removeButton(target, path, "Jobs will no longer pull or push images with these credentials.")}
	}
	return r
}

func registryFields() []*field {
	return []*field{
		{Name: "username", Kind: textField, Label: "User name", Required: true},
		{Name: "password", Kind: passwordField, Label: "Password or access token", Required: true},
	}
}

// saveRegistry stores the credentials in a form. replace is as for restrictionChange.
func saveRegistry(u *userAPI, path string, in values, replace bool) (outcome, error) {
	restriction := restrictionChange(in, replace)
	return saved, u.write(http.MethodPut, path, api.RegistryChange{
		Credentials: api.Credentials{Username: in.Get("username"), Password: in.Get("password")},
		Refs:        restriction.Refs, Events: restriction.Events,
	}, nil)
}
