package origin

import (
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestResolve(t *testing.T) {
	push := func(repo, id string) fsm.Command {
		c := fsm.Commit{
			Repo: repo, CloneURL: "https://forge.test/" + repo + ".git", SHA: "a", Ref: "refs/heads/main",
			Event: fsm.EventPush, Forge: "gitea", Facts: fsm.RepoFacts{ID: id},
		}
		return fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}
	}
	const docsURL = "ssh://git@forge.test:2222/acme/docs.git"
	ofManual := push("manual", "3")
	ofManual.AddBuild.Commit.CloneURL = "https://forge.test/acme/docs.git"
	s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		push("acme/old", "1"), push("acme/web", "2"),
		{RenameRepo: &fsm.RenameRepo{From: "acme/old", To: "acme/api", CloneURL: "https://forge.test/acme/api.git", By: fsm.ByWebhook}},
		{AddRepo: &fsm.AddRepo{Name: "manual", CloneURL: docsURL, By: "ann"}}, ofManual,
	})
	for name, tc := range map[string]struct {
		host, repo, id string
		want           string
		move           Move
	}{
		"known":                {"forge.test", "acme/api", "1", "acme/api", Move{}},
		"new":                  {"forge.test", "acme/new", "9", "acme/new", Move{}},
		"renamed":              {"forge.test", "beta/core", "1", "acme/api", Move{"beta/core", "https://forge.test/beta/core.git"}},
		"ID on another host":   {"other.test", "beta/core", "1", "beta/core", Move{}},
		"ID on another port":   {"forge.test:8443", "beta/core", "1", "beta/core", Move{}},
		"ID and a name in use": {"forge.test", "acme/web", "1", "acme/web", Move{}},
		"former name":          {"forge.test", "acme/old", "1", "acme/api", Move{}},
		"former name reused":   {"forge.test", "acme/old", "9", "acme/old", Move{}},
		"another letter case":  {"forge.test", "Acme/Web", "", "acme/web", Move{}},
		"added under a name":   {"forge.test", "Acme/Docs", "", "manual", Move{}},
		"added and renamed":    {"forge.test", "acme/book", "3", "manual", Move{"manual", "ssh://git@forge.test:2222/acme/book.git"}},
	} {
		got := Resolve(s, Claim{Name: tc.repo, CloneURL: "https://" + tc.host + "/" + tc.repo + ".git", ForgeID: tc.id})
		if got.Name != tc.want || got.Move != tc.move {
			t.Errorf("%s: got %+v, want %s and %+v", name, got, tc.want, tc.move)
		}
	}
	for _, c := range []Claim{
		{Name: "acme/api", CloneURL: "https://forge.test/mallory/acme/api.git", ForgeID: "1"},
		{Name: "acme/book", CloneURL: "https://forge.test/mallory/acme/book.git", ForgeID: "3"},
	} {
		if got := Resolve(s, c); got.Move != (Move{}) {
			t.Errorf("%s: got %+v, want no move below an unknown prefix", c.CloneURL, got.Move)
		}
		if c.KnownForge = true; Resolve(s, c).Move == (Move{}) {
			t.Errorf("%s: no move below the prefix of a configured forge", c.CloneURL)
		}
	}
}

// TestResolveWithRootURL has two connected forges that both name themselves http://localhost:3000.
func TestResolveWithRootURL(t *testing.T) {
	const root = "http://localhost:3000"
	connect := func(host string) fsm.Command {
		return fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
			Name: fsm.ForgeTargetName(host), Kind: fsm.KindGitea, URL: "https://" + host + "/api/v1", Sealed: []byte("token"),
			Connection: &fsm.ForgeConnection{WebURL: "https://" + host},
		}}}
	}
	add := func(name, location, id string) fsm.Command {
		link := &fsm.ForgeLink{ForgeID: id, RootURL: root}
		return fsm.Command{AddRepo: &fsm.AddRepo{Name: name, CloneURL: "https://" + location + ".git", Link: link, By: "ann"}}
	}
	s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{
		{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}, connect("a.test"), connect("b.test"),
		add("acme/api", "a.test/acme/api", "1"), add("docs", "b.test/acme/docs", "1"), add("fork", "b.test/acme/api", "2"),
		{AddRepo: &fsm.AddRepo{Name: "local", CloneURL: root + "/acme/local.git", By: "ann"}},
	})
	for name, tc := range map[string]struct {
		root, repo, id string
		want           string
		move           Move
	}{
		"same name":    {root, "acme/api", "1", "acme/api", Move{}},
		"same ID":      {root, "acme/docs", "1", "docs", Move{}},
		"same path":    {root, "acme/api", "2", "fork", Move{}},
		"renamed":      {root, "acme/core", "2", "fork", Move{"fork", "https://b.test/acme/core.git"}},
		"unknown":      {root, "acme/new", "9", "acme/new", Move{}},
		"URL in use":   {root, "acme/local", "2", "local", Move{}},
		"another root": {"http://localhost:4000", "acme/core", "2", "acme/core", Move{}},
	} {
		got := Resolve(s, Claim{Name: tc.repo, CloneURL: tc.root + "/" + tc.repo + ".git", ForgeID: tc.id})
		if got.Name != tc.want || got.Move != tc.move || got.Elsewhere != (tc.move != Move{}) {
			t.Errorf("%s: got %+v, want %s and %+v", name, got, tc.want, tc.move)
		}
	}
}

func TestResolveRefusesAnotherID(t *testing.T) {
	const name, moved = "acme/api", "https://forge.test/acme/core.git"
	apply := func(s *fsm.State, commands ...fsm.Command) *fsm.State {
		next, results := fsm.Apply(s, s.Index()+1, 1, commands)
		for _, r := range results {
			if r.Err != nil {
				t.Fatal(r.Err)
			}
		}
		return next
	}
	link, target := &fsm.ForgeLink{ForgeID: "1"}, fsm.ForgeTargetName("forge.test")
	linked := apply(fsm.New(), fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		fsm.Command{SetListener: &fsm.SetNotificationTarget{Listener: fsm.NotificationTarget{
			Name: target, Kind: fsm.KindGitea, URL: "https://forge.test/api/v1", Sealed: []byte("token"),
			Connection: &fsm.ForgeConnection{WebURL: "https://forge.test"},
		}}},
		fsm.Command{AddRepo: &fsm.AddRepo{Name: name, CloneURL: "https://forge.test/acme/api.git", Link: link, By: "ann"}})
	withNewURL := apply(linked, fsm.Command{ChangeRepo: &fsm.ChangeRepo{Name: name, CloneURL: moved, Link: link, By: "ann"}})
	disconnected := apply(linked, fsm.Command{RemoveListener: &fsm.RemoveNotificationTarget{Name: target}})
	for step, tc := range map[string]struct {
		state    *fsm.State
		host, id string
		refused  bool
	}{
		"same ID":                {linked, "forge.test", "1", false},
		"no ID":                  {linked, "forge.test", "", false},
		"another ID":             {linked, "forge.test", "2", true},
		"mirror":                 {linked, "mirror.test", "2", false},
		"at the old path":        {withNewURL, "forge.test", "2", true},
		"forge is not connected": {disconnected, "forge.test", "2", false},
	} {
		got := Resolve(tc.state, Claim{Name: name, CloneURL: "https://" + tc.host + "/acme/api.git", ForgeID: tc.id})
		if got.Name != name || (got.Refusal != "") != tc.refused {
			t.Errorf("%s: got %+v", step, got)
		}
	}
}
