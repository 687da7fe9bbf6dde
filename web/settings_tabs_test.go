package web_test

import (
	"fmt"
	"html"
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/settings"
)

// adminOfRepository is adminOnFollower with the repository acme/api.
func adminOfRepository(t *testing.T) user {
	t.Helper()
	w, u := adminOnFollower(t)
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{
		Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", DefaultBranch: "main", By: "ann",
	}})
	return u
}

// currentTab returns the title of the settings tab that a page shows.
func currentTab(t *testing.T, page string) string {
	t.Helper()
	return capture(t, page, `<nav aria-label="Settings">.*aria-current="page">([^<]+)<`)
}

func TestSettingsTabs(t *testing.T) {
	u := adminOfRepository(t)
	const path = repoSettingsPath
	first := u.page(path)
	wantText(t, "the first tab", first, []string{"Clone URL", "Remove this repository"}, []string{"add-secret", "default-image"})
	for name, test := range map[string]struct{ page, want string }{
		"no tab":                 {first, "General"},
		"an edit link":           {u.page(path + "?edit=edit-default-image"), "Job defaults"},
		"an accepted form":       {u.save(path, "add-variable", "name", "LEVEL", "value", "debug"), "Variables"},
		"a form with its tab":    {u.save(path+"?tab=limits", "edit-queue-limit", "queue-limit", "5"), "Limits"},
		"a rejected form":        {u.post(path, "add-secret", "name", "KEY").Want(422).Body, "Secrets"},
		"a secret shown once":    {u.post(path, "generate-webhook-secret").Want(200).Body, "Webhook"},
		"a form that is no more": {u.post(path+"?tab=secrets", "remove-nothing").Want(404).Body, "Secrets"},
	} {
		if got := currentTab(t, test.page); got != test.want {
			t.Errorf("%s: the tab is %q, want %q", name, got, test.want)
		}
	}
	wantText(t, "a confirmation", u.post(path, "unset-queue-limit").Want(200).Body,
		[]string{`action="` + path + `?tab=limits"`, `href="` + path + `?tab=limits">Cancel`}, nil)
	wantText(t, "an unknown tab", u.get(path+"?tab=%3Cb%3E").Want(404).Body, []string{"unknown tab", "&lt;b&gt;"}, nil)

	all := u.allTabs(path)
	for _, d := range settings.Catalog() {
		want := 1
		if d.Scope == settings.ClusterOnly || d.Name == settings.DeployKey || d.Name == settings.SSHHostKeys {
			want = 0
		}
		if got := strings.Count(all, "<code>"+d.Name+"</code>"); got != want {
			t.Errorf("the tabs show %s %d times, want %d", d.Name, got, want)
		}
	}
}

// TestDeveloperMayReplay checks that a developer, who may change no setting, can replay a webhook.
func TestDeveloperMayReplay(t *testing.T) {
	u := adminOfRepository(t)
	d := inbox.Delivery{Path: "/hooks/github", Event: "ping", Repo: "acme/api"}
	if err := u.node.Inbox.Keep(&d, []byte("{}")); err != nil {
		t.Fatal(err)
	}
	developer := u.withToken(`{"name":"d","role":"developer"}`)
	wantText(t, "a developer's page", developer.page(repoSettingsPath+"?tab=webhook"),
		[]string{`action="/deliveries/` + d.ID + `/replay"`}, []string{`name="form"`})
}

func TestSettingPickers(t *testing.T) {
	u := adminOfRepository(t)
	const cluster = "/settings/cluster"
	for _, test := range []struct {
		name          string
		fields        []string
		stored, shown string
		inForm        []string
	}{
		{"keep-builds-for", []string{"keep-builds-for", "36", "keep-builds-for-unit", "h"}, "36h", "36 hours",
			[]string{`type="number"`, `value="36"`, `value="h" selected`}},
		{"keep-builds-for", []string{"keep-builds-for", "1h30m"}, "1h30m", "1h30m", []string{`value="1h30m"`}},
		{"default-cpu", []string{"default-cpu", "0.5", "default-cpu-unit", ""}, "0.5", "0.5 CPUs", []string{`value="0.5"`}},
		{"default-memory", []string{"default-memory", "512", "default-memory-unit", "Mi"}, "512Mi", "512 MiB",
			[]string{`value="Mi" selected`}},
		{"queue-limit", []string{"queue-limit", "1"}, "1", "1 build", []string{"<span>builds</span>"}},
		{"public-read", []string{"public-read", "true"}, "true", "On", []string{`value="true" selected>On`}},
		{"build-forks", []string{"build-forks", "approve"}, "approve", "Build after approval", []string{`value="approve" selected`}},
		{"allow-protocol", []string{"allow-protocol", "ssh", "allow-protocol", "file"}, "ssh,file", "SSH, Local paths",
			[]string{`value="https">`, `value="ssh" checked`, `value="file" checked`}},
		{"gitlab-host", []string{"gitlab-host", "a.test\r\nb.test\r\n"}, "a.test,b.test", "a.test, b.test",
			[]string{"a.test\nb.test</textarea>"}},
		{"capabilities", []string{"capabilities", "image-build", "capabilities", "", "capabilities", "gpus:protected"},
			"image-build,gpus:protected", "Image builds, GPUs (protected refs only)",
			[]string{`value="image-build" selected`, `value="gpus:protected" selected`}},
		{"capabilities", []string{"capabilities", "", "capabilities", ""}, "none", "none", []string{`value="docker">`}},
	} {
		page := u.save(cluster, "edit-"+test.name, test.fields...)
		u.wantSetting("", test.name, test.stored)
		wantText(t, test.stored, page, []string{`<span class="value">` + test.shown + "<"}, nil)
		wantText(t, "the form for "+test.stored, u.page(cluster+"?edit=edit-"+test.name), test.inForm, nil)
	}
	wantText(t, "a unit without a number", u.post(cluster, "edit-backup-every", "backup-every-unit", "h").Want(422).Body,
		[]string{"This field is required.", `value="h" selected`}, nil)
	wantText(t, "no protocol", u.post(cluster, "edit-allow-protocol").Want(422).Body, []string{"This field is required."}, nil)
	wantText(t, "an unset interval", u.page(repoSettingsPath+"?edit=edit-poll"), []string{`value="m" selected`}, nil)
}

// A browser sends line breaks as CRLF, and the entries of a list in the order of its controls.
func TestUnchangedFormKeepsTheValue(t *testing.T) {
	w, u := adminOnFollower(t)
	for _, test := range []struct {
		page, name, stored string
		sent               []string
	}{
		{"/settings/variables", "var.A", "debug\n", []string{"debug\r\n"}},
		{"/settings/variables", "var.B", "a\r\nb\rc\n", []string{"a\r\nb\r\nc\r\n"}},
		{"/settings/cluster", "allow-protocol", "file,https", []string{"https", "file"}},
		{"/settings/cluster", "capabilities", "gpus:protected,docker", []string{"", "docker", "gpus:protected"}},
	} {
		change := fmt.Sprintf(`{"set":{%q:%q}}`, test.name, test.stored)
		w.Nodes["a"].Call("PATCH", "/api/v1/settings", change).Want(204)
		var fields []string
		for _, value := range test.sent {
			fields = append(fields, test.name, value)
		}
		u.save(test.page, "edit-"+test.name, fields...)
		u.wantSetting("", test.name, test.stored)
	}
	u.save("/settings/variables", "edit-var.A", "var.A", "info\r\n")
	u.wantSetting("", "var.A", "info")
}

func TestApproverWithAComma(t *testing.T) {
	w, u := adminOnFollower(t)
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", By: "ann"}})
	const path, approvers = "/api/v1/environments/live?repo=acme/api", `"approvers":["group:sso:ops,admin","group:sso:\"a\" b"]`
	w.Nodes["a"].Call("PUT", path, "{"+approvers+"}").Want(200)
	form := u.formOf(u.page(repoSettingsPath+"?tab=environments"), "Edit", "environment live")
	shown := capture(t, u.page(repoSettingsPath+"?edit="+url.QueryEscape(form)), `name="approvers">\n([^<]*)<`)
	for text, want := range map[string]string{
		html.UnescapeString(shown):    approvers,
		"admin, github:ann\r\n\r\n ,": `"approvers":["admin","github:ann"]`,
	} {
		u.save(repoSettingsPath, form, "approvers", text)
		wantText(t, text, w.Nodes["a"].Call("GET", "/api/v1/environments?repo=acme/api", "").Want(200).Body, []string{want}, nil)
	}
}
