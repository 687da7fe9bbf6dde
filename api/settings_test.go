package api_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

const settingsPath = "/api/v1/settings"

// newSettingsWorld returns a cluster whose state version has settings.
func newSettingsWorld(t *testing.T, change func(*api.Config), names ...string) (*apitest.World, *apitest.Node) {
	w := newWorld(t, change, names...)
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	return w, w.Nodes["a"]
}

func putSetting(n *apitest.Node, repo, name, value string, headers ...string) *apitest.Response {
	n.World.T.Helper()
	return n.Call("PUT", settingsPath+"/"+name+"?repo="+repo, fmt.Sprintf(`{"value":%q}`, value), headers...)
}

func TestSettingSources(t *testing.T) {
	w, n := newSettingsWorld(t, func(c *api.Config) { c.Jobs.DefaultImage = "of-flag" }, "a", "b")
	want := func(repo, name, value, source string) {
		t.Helper()
		var s api.Setting
		w.Nodes["b"].Call("GET", settingsPath+"/"+name+"?repo="+repo, "").Want(200).Decode(&s)
		if s.Value != value || s.Source != source {
			t.Errorf("%s of %q is %q from %s, want %q from %s", name, repo, s.Value, s.Source, value, source)
		}
	}
	want("acme/api", "default-cpu", "1", api.SourceDefault)
	want("acme/api", "default-image", "of-flag", api.SourceFlag)
	for _, c := range [][2]string{{"", api.SourceCluster}, {"acme/**", api.SourceGroup}, {"acme/api", api.SourceRepository}} {
		putSetting(n, c[0], "default-image", "of-"+c[1]).Want(204)
		want("acme/api", "default-image", "of-"+c[1], c[1])
	}
	want("other/api", "default-image", "of-cluster", api.SourceCluster)
	n.Call("DELETE", settingsPath+"/default-image?repo=acme/api", "").Want(204)
	want("acme/api", "default-image", "of-group", api.SourceGroup)

	var status api.Status
	if n.Call("GET", "/api/v1/status", "").Want(200).Decode(&status); status.Settings.DefaultImage != "of-cluster" {
		t.Errorf("status shows %+v", status.Settings)
	}
}

func TestSecretSettingIsNeverReturned(t *testing.T) {
	_, n := newSettingsWorld(t, nil, "a")
	const value = "swordfish-and-more"
	putSetting(n, "acme/api", "webhook-secret", value).Want(204)
	for _, path := range []string{settingsPath + "?repo=acme/api", settingsPath + "/webhook-secret?repo=acme/api", "/api/v1/audit"} {
		if body := n.Call("GET", path, "").Want(200).Body; strings.Contains(body, value) || !strings.Contains(body, "webhook-secret") {
			t.Errorf("%s: %s", path, body)
		}
	}
	stored, _ := n.State().Setting("acme/api", "webhook-secret")
	if got, err := apitest.Box(t).Open("acme/api", fsm.SealedSetting(stored.Name), stored.Sealed); got != value || stored.Value != "" {
		t.Errorf("stored %+v, decrypted %q, error %v", stored, got, err)
	}
}

func TestInvalidSettingsChangeNothing(t *testing.T) {
	_, n := newSettingsWorld(t, nil, "a")
	many := `{"set":{"var.V":"x"`
	for i := range 200 {
		many += fmt.Sprintf(`,"var.V%d":"x"`, i)
	}
	for _, c := range []struct {
		repo, body string
		status     int
	}{
		{"", `{"set":{"default-cpu":"2","default-memory":"lots"}}`, 422},
		{"", `{"set":{"default-cpu":"2"},"unset":["default-cpus"]}`, 422},
		{"", `{"set":{"default-cpu":"2"},"unset":["default-cpu"]}`, 422},
		{"", `{"set":{"poll":"30s"}}`, 422},
		{"acme/api", `{"set":{"allow-protocol":"file"}}`, 422},
		{"acme/**", `{"set":{"clone-credentials":"user:token"}}`, 422},
		{"acme/*", `{"set":{"default-cpu":"2"}}`, 422},
		{"", many + "}}", 413},
		{"", `{"set":{"var.A":"` + strings.Repeat("<", 60<<10) + `"}}`, 413},
	} {
		if resp := n.Call("PATCH", settingsPath+"?repo="+c.repo, c.body); resp.Status != c.status {
			t.Errorf("%q %.70s: status %d, want %d", c.repo, c.body, resp.Status, c.status)
		}
	}
	for s := range n.State().Settings() {
		t.Errorf("a rejected change stored %s", s.Name)
	}
}

func TestSettingsNeedStateVersion(t *testing.T) {
	putSetting(newWorld(t, nil, "a").Nodes["a"], "", "default-cpu", "2").WantProblem(409, api.CodeConflict)
}

func TestScopedAdminCannotWidenSettings(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	scoped := token(w, "lead", fsm.RoleAdmin, "acme/api")
	putSetting(n, "", "queue-limit", "50").Want(204)
	for _, c := range []struct {
		repo, name, value string
		status            int
	}{
		{"acme/api", "default-image", "debian", 204},
		{"", "default-image", "debian", 403},
		{"acme/**", "default-image", "debian", 403},
		{"acme/web", "default-image", "debian", 403},
		{"acme/api", "build-forks", "false", 204},
		{"acme/api", "build-forks", "1", 403},
		{"acme/api", "public-read", "true", 403},
		{"acme/api", "queue-limit", "50", 204},
		{"acme/api", "queue-limit", "51", 403},
		{"acme/api", "keep-builds-for", "30d", 204},
		{"acme/api", "keep-builds-for", "9000h", 403},
	} {
		if resp := putSetting(n, c.repo, c.name, c.value, scoped...); resp.Status != c.status {
			t.Errorf("%+v: status %d", c, resp.Status)
		}
	}
	n.Call("GET", settingsPath+"?repo=acme/web", "", scoped...).WantProblem(403, api.CodeForbidden)
	n.Call("DELETE", settingsPath+"/queue-limit", "", scoped...).WantProblem(403, api.CodeForbidden)
}

func TestPublicReadSetting(t *testing.T) {
	w, n := newSettingsWorld(t, func(c *api.Config) { c.PublicRead = []string{"oss/*"} }, "a", "b", "c")
	for _, repo := range []string{"acme/api", "oss/app", "oss/lib"} {
		addPlannedBuild(w, repo)
	}
	w.Nodes["c"].StopReplicating()
	want := func(repos ...string) {
		t.Helper()
		for _, node := range w.Nodes {
			resp := node.CallWithoutToken("GET", "/api/v1/builds", "")
			if len(repos) == 0 {
				resp.WantProblem(401, api.CodeUnauthorized)
			}
			for _, repo := range []string{"acme/api", "oss/app", "oss/lib"} {
				if strings.Contains(resp.Body, repo) != slices.Contains(repos, repo) {
					t.Fatalf("node %s: want only %v, got %s", node.ID, repos, resp.Body)
				}
			}
		}
	}
	want("oss/app", "oss/lib")
	putSetting(n, "oss/lib", "public-read", "false").Want(204)
	want("oss/app")
	putSetting(n, "", "public-read", "false").Want(204)
	want()
	putSetting(n, "acme/**", "public-read", "true").Want(204)
	want("acme/api")
}

func TestStreamEndsWhenRepositoryBecomesPrivate(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	putSetting(n, "acme/api", "public-read", "true").Want(204)
	stream := n.Stream("/api/v1/builds/events", "Authorization", "")
	putSetting(n, "", "default-cpu", "2").Want(204)
	public := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "public", Commit: fsm.Commit{
		Repo: "acme/api", CloneURL: "https://example.org/acme/api", SHA: sha, Ref: "refs/heads/other", Event: fsm.EventPush,
	}}}).Build
	if e := stream.Next(); e.Name != "build" {
		t.Fatalf("event %+v, want build %d", e, public)
	}
	putSetting(n, "acme/api", "public-read", "false").Want(204)
	addPlannedBuild(w, "acme/api")
	if e := stream.Next(); e.Name != "" {
		t.Errorf("the stream of a private repository sent %+v", e)
	}
}

func TestPolicyOnNonVoter(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a", "b", "c")
	nonVoter := w.Nodes["c"]
	nonVoter.StopReplicating()
	putSetting(n, "", "public-read", "true").Want(204)
	want := func(wantCurrent bool) {
		t.Helper()
		policy, current, err := nonVoter.Server.Policy(t.Context())
		if err != nil || current != wantCurrent || !policy.IsPublic("acme/api", nil) {
			t.Fatalf("policy %+v, current %t, error %v", policy, current, err)
		}
	}
	want(true)
	n.Disconnect()
	want(false)
	w.Nodes["b"].Disconnect()
	if _, _, err := nonVoter.Server.Policy(t.Context()); err == nil {
		t.Error("the non-voter returned a policy without a voter")
	}
	nonVoter.CallWithoutToken("GET", "/api/v1/builds", "").WantProblem(503, api.CodeNoLeader)
}

func TestScopedAdminCannotLoosenInheritedSettings(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	scoped := token(w, "lead", fsm.RoleAdmin, "acme/api")
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", By: "ann"}})
	for _, s := range [][3]string{
		{"acme/**", "queue-limit", "10"}, {"", "build-forks", "true"}, {"acme/api", "build-forks", "false"},
		{"", "keep-builds-for", "365d"}, {"", "capabilities", "docker"}, {"acme/api", "capabilities", "none"},
		{"acme/api", "public-read", "false"}, {"acme/api", "keep-builds", "5"}, {"acme/api", "keep-builds-for", "900d"},
	} {
		putSetting(n, s[0], s[1], s[2]).Want(204)
	}
	putSetting(n, "acme/api", "queue-limit", "11", scoped...).Want(403)
	putSetting(n, "acme/api", "queue-limit", "10", scoped...).Want(204)
	putSetting(n, "acme/api", "keep-builds", "6", scoped...).Want(403)
	putSetting(n, "acme/api", "capabilities", "docker", scoped...).Want(403)
	for name, status := range map[string]int{
		"build-forks": 403, "public-read": 403, "keep-builds": 403, "keep-builds-for": 204, "queue-limit": 204, "ca-bundle": 204,
		"capabilities": 403,
	} {
		if resp := n.Call("DELETE", settingsPath+"/"+name+"?repo=acme/api", "", scoped...); resp.Status != status {
			t.Errorf("unset %s: status %d, want %d", name, resp.Status, status)
		}
	}
	n.Call("PATCH", "/api/v1/repos/acme/api", `{"unset":["build-forks"]}`, scoped...).Want(403)
	n.Call("DELETE", "/api/v1/repos/acme/api", "", scoped...).Want(403)
	n.Call("DELETE", settingsPath+"/build-forks?repo=acme/api", "").Want(204)
}

func TestCredentialsRequireMatchingCloneURL(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/ssh", CloneURL: "ssh://git@forge.test/acme/ssh.git", By: "ann"}})
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/web", CloneURL: "https://forge.test/acme/web.git", By: "ann"}})
	putSetting(n, "acme/new", "clone-credentials", "ci:token").Want(422)
	putSetting(n, "acme/new", "poll", "30s").Want(422)
	putSetting(n, "acme/ssh", "clone-credentials", "ci:token").Want(422)
	putSetting(n, "acme/web", "clone-credentials", "ci:token").Want(204)
}

func TestScopedAdminCannotWidenProtectedRefs(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	lead := token(w, "lead", fsm.RoleAdmin, "acme/api")
	w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", By: "ann"}})
	for adminOf, caller := range map[string][]string{"acme/api": lead, "acme/**": token(w, "group", fsm.RoleAdmin, "acme/*")} {
		putSetting(n, "acme/api", "protected-refs", "**", caller...).Want(204)
		if s, _ := n.State().Setting("acme/api", "protected-refs"); s.AdminOf != adminOf {
			t.Errorf("the setting is from an admin of %q, want %s", s.AdminOf, adminOf)
		}
	}
	putSetting(n, "acme/api", "protected-refs", "release").Want(204)
	putSetting(n, "", "capabilities", "docker:protected").Want(204)
	putSetting(n, "acme/api", "protected-refs", "**", lead...).WantProblem(403, api.CodeForbidden)
	n.Call("DELETE", settingsPath+"/protected-refs?repo=acme/api", "", lead...).WantProblem(403, api.CodeForbidden)
	n.Call("DELETE", settingsPath+"/protected-refs?repo=acme/api", "").Want(204)
	n.Call("DELETE", "/api/v1/repos/acme%2Fapi", "", lead...).WantProblem(403, api.CodeForbidden)
	putSetting(n, "", "capabilities", "docker").Want(204)
	n.Call("DELETE", "/api/v1/repos/acme%2Fapi", "", lead...).Want(204)
}

// Without the cluster's list, the default branch would be protected, and could trigger the deployment.
func TestScopedAdminCannotWidenTriggerSources(t *testing.T) {
	w, n := newSettingsWorld(t, nil, "a")
	lead := token(w, "lead", fsm.RoleAdmin, "acme/api")
	for _, name := range []string{"acme/api", "ops/deploy"} {
		w.Must(fsm.Command{AddRepo: &fsm.AddRepo{Name: name, CloneURL: "https://forge.test/" + name + ".git", By: "ann"}})
	}
	putSetting(n, "acme/api", "protected-refs", "release").Want(204)
	putSetting(n, "ops/deploy", fsm.AllowTriggersSetting, "acme/api").Want(204)

	putSetting(n, "acme/api", "protected-refs", "main", lead...).WantProblem(403, api.CodeForbidden)
	n.Call("DELETE", settingsPath+"/protected-refs?repo=acme/api", "", lead...).WantProblem(403, api.CodeForbidden)

	putSetting(n, "ops/deploy", fsm.AllowTriggersSetting, "acme/api"+fsm.AnyRefSuffix).Want(204)
	n.Call("DELETE", settingsPath+"/protected-refs?repo=acme/api", "", lead...).Want(204)

	// A pattern would admit the next repository of this name. The name itself ends with the repository.
	putSetting(n, "ops/deploy", fsm.AllowTriggersSetting, "acme/api,acme/*").Want(204)
	n.Call("DELETE", "/api/v1/repos/acme%2Fapi", "", lead...).WantProblem(403, api.CodeForbidden)
	putSetting(n, "ops/deploy", fsm.AllowTriggersSetting, "acme/api").Want(204)
	n.Call("DELETE", "/api/v1/repos/acme%2Fapi", "", lead...).Want(204)
}
