package web_test

import (
	"net/url"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestSecretRestrictionForms(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, target, marked = "/settings/secrets", "secret KEY for acme/api", "<span>unrestricted</span>"
	const restricted = "restricted to refs/heads/main, refs/tags/v* on push, tag"
	page := u.save(path, "add-secret", "name", "KEY", "value", "first-value", "repo", "acme/api")
	wantText(t, "a new secret", page, []string{marked}, nil)

	edit := u.formOf(page, "Edit", target)
	page = u.save(path, edit, "refs", "main, v*", "events", "push", "events", "tag")
	wantText(t, "after restricting", page, []string{restricted}, []string{marked})
	if got := secretValue(t, u.node, "acme/api", "KEY"); got != "first-value" {
		t.Errorf("restricting the secret changed its value to %q", got)
	}
	wantText(t, "after an edit of the value", u.save(path, edit, "value", "second-value"), []string{restricted}, nil)
	page = u.save(path, "add-secret", "name", "KEY", "value", "third-value", "repo", "acme/api")
	wantText(t, "after adding it again", page, []string{restricted}, nil)
	wantText(t, "a bad pattern", u.post(path, edit, "refs", "!main").Want(422).Body, []string{"exclusions are not supported"}, nil)

	page = u.save(path, u.formOf(page, "Unrestrict", target), "confirmed", "yes")
	wantText(t, "after unrestricting", page, []string{marked}, []string{restricted})
}

func TestSecretImageForms(t *testing.T) {
	_, u := adminOnFollower(t)
	const path, target, marked = "/settings/secrets", "secret KEY for acme/api", "<span>unrestricted</span>"
	const s3, chat = "the plugin docker.io/plugins/s3:1.4", "r.example/chat"
	page := u.save(path, "add-secret", "name", "KEY", "value", "first-value", "repo", "acme/api", "images", "plugins/s3:1.4")
	wantText(t, "a new secret", page, []string{s3}, []string{marked})

	edit := u.formOf(page, "Edit", target)
	form := u.page(path + "?edit=" + url.QueryEscape(edit))
	wantText(t, "the edit form", form, []string{`value="docker.io/plugins/s3:1.4"`}, nil)
	wantText(t, "after an edit of the value", u.save(path, edit, "value", "second-value"), []string{s3}, nil)
	wantText(t, "after an edit of the refs", u.save(path, edit, "refs", "main"), []string{s3, "refs/heads/main"}, nil)
	wantText(t, "a bad image", u.post(path, edit, "images", "plugins/s3:").Want(422).Body,
		[]string{`id="` + edit + `-images-help"><p class="error"`}, nil)
	page = u.save(path, edit, "images", chat+", r.example/mail")
	wantText(t, "after an edit of the images", page, []string{chat, "r.example/mail", "refs/heads/main"}, []string{s3})

	page = u.save(path, u.formOf(page, "Unrestrict", target), "confirmed", "yes")
	wantText(t, "after unrestricting", page, []string{marked}, []string{chat})
}

func TestEnvironmentPages(t *testing.T) {
	w, u := adminOnFollower(t)
	const path, cloneURL = "/settings/repos/acme/api", "https://forge.test/acme/api.git"
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: cloneURL, DefaultBranch: "main", By: "ann"}})
	wantText(t, "an unknown approver", u.post(path, "add-environment", "name", "production", "approvers", "ann").Want(422).Body,
		[]string{"there is no token"}, nil)
	page := u.save(path, "add-environment", "name", "production", "approvers", "admin\r\ngroup:okta:Site Ops\r\n")
	wantText(t, "after adding", page, []string{"protected (refs/heads/main)", "approved by admin or group:okta:Site Ops"}, nil)
	page = u.save(path, "add-secret", "name", "KEY", "value", "value", "environment", "production")
	wantText(t, "its secret", page, []string{"for environment production of acme/api"}, []string{"<span>unrestricted</span>"})

	c := fsm.Commit{Repo: "acme/api", CloneURL: cloneURL, SHA: sha, Ref: "refs/heads/main", Event: fsm.EventPush, Author: "<ann>"}
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}).Build
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{
		Status: fsm.Passed, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: sha},
		Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", Environment: "production", EnvironmentURL: "https://acme.test"}}},
	})
	wantText(t, "the build", u.page("/builds/1"), []string{"environment production", "Awaiting approval by admin or group:okta:Site Ops"}, nil)
	w.Nodes["a"].Call("POST", "/api/v1/jobs/1.1/approve", "").Want(200)
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Passed})
	wantText(t, "the deployments", u.page("/repos/acme/api?tab=deployments"),
		[]string{"push by &lt;ann&gt; · approved by admin", `href="https://acme.test"`}, []string{"Nothing is deployed"})

	page = u.save(path, u.formOf(u.page(path+"?tab=environments"), "Edit", "environment production"))
	wantText(t, "without rules", page, []string{"no approval", "<span>unrestricted</span>"}, nil)
	page = u.save(path, u.formOf(page, "Remove", "environment production"), "confirmed", "yes")
	wantText(t, "after removing", page, []string{"No environments."}, nil)
	wantText(t, "its secrets", u.page(path+"?tab=secrets"), []string{"No secrets."}, nil)
}
