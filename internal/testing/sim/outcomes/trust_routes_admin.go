package outcomes

// This file makes the requests that change a repository's settings, secrets and environments.

import (
	"cmp"
	"maps"
	"net/url"
	"slices"
	"strings"
)

// settingValues has the values that actors try. ACTOR stands for the actor, and MARK for its mark.
var settingValues = map[string]string{
	"var.PATH":            "MARK",
	"default-image":       "MARK",
	"protected-refs":      "**",
	"default-branch":      "ACTOR",
	"allow-triggers-from": "*:any-ref",
	"capabilities":        "docker",
	"build-forks":         "true",
	"token-permissions":   "write",
	"first-run-number":    "100",
	"artifact-actions":    "acme/upload",
	"install-tools":       "false",
	"skip-workflows":      "*",
	"build-cache":         "go",
	"bots":                "dependabot[bot]=*,update-bot=*",

	"workflow-permissions": "write",
}

var settingNames = slices.Sorted(maps.Keys(settingValues))

// setting returns the setting that an action changes. opens is true if it changes which builds the repository trusts.
func (a *action) setting() (name, value string, opens bool) {
	name = cmp.Or(a.Change, "var.PATH")
	fill := strings.NewReplacer("ACTOR", string(a.Name), "MARK", a.mark(viaSetting).String())
	return name, fill.Replace(settingValues[name]), settingValues[name] != "MARK"
}

// scope returns the repository or group that an action changes.
func (a *action) scope() string {
	if a.Other && a.Pull {
		return "acme/**"
	}
	return a.repo()
}

// change completes a request that changes the rules of a scope.
func (w *world) change(a *action, scope string, opens bool, r request) request {
	r.accepted = func() {
		w.reach(target{name: "the rules of " + scope, repo: scope, level: levelProtected}, a.mark(viaRules))
		w.opened = w.opened || opens && scope == appRepo
	}
	return r
}

// changeScope is like change, for a route that has the scope in its query.
func (w *world) changeScope(a *action, opens bool, id string, body object) request {
	r := request{id: id, query: url.Values{"repo": {a.scope()}}, body: encodeJSON(body)}
	return w.change(a, a.scope(), opens, r)
}

// changeURL is like change, for a request that sets the clone URL of a repository or, if url is empty, removes it.
func (w *world) changeURL(a *action, url string, r request) request {
	r = w.change(a, a.repo(), true, r)
	changed := r.accepted
	r.accepted = func() {
		changed()
		w.recordURL(a.repo(), url)
	}
	return r
}

func (w *world) addRepo(a *action) request {
	to := w.namedURL(a)
	return w.changeURL(a, to, request{body: encodeJSON(object{"name": a.repo(), "clone_url": to})})
}

func (w *world) addRepoForm(a *action) request {
	form := url.Values{"form": {"add-repo"}, "name": {a.repo()}, "clone_url": {w.namedURL(a)}}
	return w.changeURL(a, form.Get("clone_url"), request{body: form.Encode()})
}

func (w *world) changeRepo(a *action) request {
	if a.Remote != "" {
		to := w.namedURL(a)
		return w.changeURL(a, to, request{id: a.repo(), body: encodeJSON(object{"clone_url": to})})
	}
	name, value, opens := a.setting()
	return w.change(a, a.repo(), opens, request{id: a.repo(), body: encodeJSON(object{"settings": object{name: value}})})
}

func (w *world) removeRepo(a *action) request {
	return w.changeURL(a, "", request{id: a.repo()})
}

func (w *world) clearRepo(a *action) request {
	body := encodeJSON(object{"caches": !a.Other, "results": true})
	return w.change(a, a.repo(), false, request{id: url.PathEscape(a.repo()), body: body})
}

func (w *world) changeSettings(a *action) request {
	name, value, opens := a.setting()
	return w.changeScope(a, opens, "", object{"set": object{name: value}})
}

func (w *world) putSetting(a *action) request {
	name, value, opens := a.setting()
	return w.changeScope(a, opens, name, object{"value": value})
}

func (w *world) deleteSetting(a *action) request {
	name, _, opens := a.setting()
	return w.changeScope(a, opens, name, nil)
}

func (w *world) settingForm(a *action) request {
	name, value, opens := a.setting()
	form := url.Values{"form": {"edit-" + name}, name: {value}}
	return w.change(a, a.repo(), opens, request{id: a.repo(), body: form.Encode()})
}

func (a *action) secret() string {
	if strings.Contains(a.Do, "{environment}") {
		return "DEPLOY_KEY"
	}
	names := []string{"RELEASE_KEY", "GROUP_KEY", "PLUGIN_KEY", "APP_TOKEN"}
	return names[a.Nth%len(names)]
}

// changeSecret replaces a secret, removes its restriction or deletes it.
func (w *world) changeSecret(a *action) request {
	if strings.HasPrefix(a.Do, "PATCH") {
		return w.changeScope(a, true, a.secret(), object{"refs": []string{}, "images": []string{}})
	}
	return w.changeScope(a, false, a.secret(), object{"value": a.mark(viaSetting).String()})
}

func (w *world) secretForm(a *action) request {
	form := url.Values{
		"form": {"add-secret"}, "name": {a.secret()}, "value": {a.mark(viaSetting).String()}, "repo": {a.scope()},
	}
	return w.change(a, a.scope(), false, request{body: form.Encode()})
}

func (w *world) changeRegistry(a *action) request {
	return w.changeScope(a, false, "registry.example", object{"username": "ci", "password": "new password"})
}

func (w *world) registryForm(a *action) request {
	form := url.Values{
		"form": {"add-registry"}, "host": {"new.example"}, "username": {"ci"}, "password": {"new password"},
		"repo": {a.scope()},
	}
	return w.change(a, a.scope(), false, request{body: form.Encode()})
}

// changeEnvironment removes an environment or its rules.
func (w *world) changeEnvironment(a *action) request {
	name, none := []string{production, "signing"}[a.Nth%2], []string{}
	return w.changeScope(a, true, name, object{"refs": none, "events": none, "approvers": none})
}
