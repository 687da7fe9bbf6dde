package web_test

import (
	"testing"
)

func TestGroupSettingsPage(t *testing.T) {
	w, admin := adminOnFollower(t)
	const list, path = "/settings/groups", "/settings/groups/acme/backend"
	for _, name := range []string{"acme/backend", "acme/backend/", "acme/backend/**"} {
		wantText(t, name, admin.save(list, "open-group", "repo", name), []string{"Settings of acme/backend/**"}, nil)
	}
	wantText(t, "an invalid name", admin.post(list, "open-group", "repo", "acme/*").Want(422).Body, []string{"aria-invalid"}, nil)

	admin.post(path, "edit-keep-builds", "keep-builds", "many").Want(422)
	wantText(t, "its limits", admin.save(path, "edit-keep-builds", "keep-builds", "4321"), []string{"4321 builds"}, nil)
	page := admin.save(path, "add-variable", "name", "REGION", "value", "north")
	wantText(t, "the group", page, []string{"north"}, []string{"?tab=general"})
	for repo, want := range map[string]string{"acme/backend/api": "north", "acme/web": "", "": ""} {
		if got := w.Nodes["a"].State().Variables(repo)["REGION"]; got != want {
			t.Errorf("REGION of %q is %q, want %q", repo, got, want)
		}
	}
	wantText(t, "the list", admin.page(list), []string{`href="` + path + `"`}, nil)

	admin.withToken(`{"name": "dev", "role": "developer"}`).post(path, "edit-keep-builds", "keep-builds", "1").Want(403)
	other := admin.withToken(`{"name": "other", "role": "admin", "repos": ["other/**"]}`)
	wantText(t, "the list of a limited token", other.page(list), nil, []string{"acme/backend"})
	other.get(path).Want(403)
	other.save("/settings/groups/other", "add-variable", "name", "REGION", "value", "south")

	page = withoutHead(admin.save(path, "unset-keep-builds", "confirmed", "yes"))
	wantText(t, "after a reset", page, []string{"keep-builds"}, []string{"4321"})
}
