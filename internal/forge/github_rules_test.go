package forge_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/testing/forgetest"
)

func TestRequiredChecksAreBoundToAnApp(t *testing.T) {
	const repo = "acme/api"
	fake := (&forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Projects: []string{repo}}).Start(t)
	sha := fake.Commit(t, repo, "main", map[string]string{"README": "text"})
	client, err := forge.New(forge.Config{
		Kind: fsm.KindGitHub, APIURL: fake.URL + fake.Path(), Secret: fake.App.Key(), AppID: fake.App.ID,
	})
	if err != nil {
		t.Fatal(err)
	}

	rules := []forgetest.RequiredCheck{{Name: "test", AppID: forgetest.ActionsAppID}, {Name: "any"}}
	for id := range int64(101) { // two pages
		rules = append(rules, forgetest.RequiredCheck{Name: fmt.Sprint("rule ", id), AppID: id, Ruleset: id + 1})
	}
	fake.RequireChecks(repo, rules...)

	got, err := client.(forge.BranchRules).RequiredChecks(t.Context(), repo, "main")
	same := func(a forge.RequiredCheck, b forgetest.RequiredCheck) bool { return a == forge.RequiredCheck(b) }
	if err != nil || !slices.EqualFunc(got, rules, same) {
		t.Errorf("checks = %v, %v", got, err)
	}

	if _, err := client.SetStatus(t.Context(), repo, forge.Status{SHA: sha, Name: "test", State: fsm.Passed}); err != nil {
		t.Fatal(err)
	}
	for app, want := range map[int64]string{forgetest.ActionsAppID: "expected GitHub App", fake.App.ID: "<nil>", 0: "<nil>"} {
		fake.RequireChecks(repo, forgetest.RequiredCheck{Name: "test", AppID: app})
		if got := fmt.Sprint(fake.MergeRefusal(repo, sha)); !strings.Contains(got, want) {
			t.Errorf("bound to App %d: the merge returns %s, want %s", app, got, want)
		}
	}
}
