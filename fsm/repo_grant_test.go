package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// runNames applies steps such as "add NAME PATH USER", "mv NAME NAME" and "rm NAME USER". The step "grant" gives the
// name "app" a setting, the token "bot" and the flags of a node.
func (env *repoEnv) runNames(steps string) {
	env.t.Helper()
	app := []string{"app"}
	for step := range strings.SplitSeq(steps, "; ") {
		switch f := append(strings.Fields(step), ByAdmin); f[0] {
		case "add":
			env.must(Command{AddRepo: &AddRepo{Name: f[1], CloneURL: "https://forge.test/" + f[2], By: f[3]}})
		case "mv":
			env.must(Command{RenameRepo: &RenameRepo{From: f[1], To: f[2], By: ByAdmin}})
		case "rm":
			env.must(Command{RemoveRepo: &RemoveRepo{Name: f[1], By: f[2]}})
		case "push":
			env.must(pushOf(f[1], apiURL, "a", RepoFacts{}))
		case "grant":
			env.must(settingOf("", SettingValue{Name: AllowTriggersSetting, Value: "app"}))
			env.must(Command{AddGrant: &AddAPIToken{Grant: APIToken{
				Digest: make([]byte, tokenDigestLen), Name: "bot", Role: RoleAdmin, Repos: app,
			}}})
			env.runNames("flags app")
		case "flags":
			env.must(Command{UpsertNode: &UpsertNode{Node: Node{ID: "n2", ReservedFor: f[1:2], PublicRead: f[1:2]}}})
		case "upgrade":
			env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		case "fill-audit-log":
			env.must(Command{ChangeSettings: &ChangeSettings{Set: slices.Repeat([]SettingValue{{Name: "a"}}, maxAuditEvents)}})
		default:
			env.t.Fatalf("unknown step %q", step)
		}
	}
}

func TestGrantsAfterRenamesAndRemovals(t *testing.T) {
	// The results are those of the setting, the token, --reserve-for and --public-read. "-" has ended.
	for steps, want := range map[string]string{
		"add app 1; grant; mv app new": "app new app app",
		"add app 1; grant; rm app":     "app app app app",

		"add app 1; grant; mv app new; upgrade; flags app; add app 2":          "new new new -",
		"add app 1; grant; mv app new; add app 2; upgrade":                     "new new app app",
		"add app 1; grant; mv app new; add app 2; fill-audit-log; upgrade":     "new new app app",
		"add app 1; mv app new; add app 2; grant; upgrade":                     "app app app app",
		"add app 1; mv app new; add app 2; grant; fill-audit-log; upgrade":     "app app app app",
		"add app 1; add b 2; grant; mv app c; mv b app; mv c b; upgrade":       "b b app app",
		"add app 1; grant; rm app; upgrade; flags app":                         "- - - -",
		"add app 1; grant; rm app; add app 2; upgrade":                         "- - app app",
		"add app 1; grant; rm app; add app 1; upgrade":                         "app app app app",
		"add app 1; grant; add new 2; rm new; mv app new; upgrade; flags app":  "new new new -",
		"grant; upgrade; flags app; add app 1; mv app new; flags app":          "new new new new",
		"upgrade; add app 1; grant; mv app new; add app 2; flags b; flags app": "new new app app",
		"upgrade; add app 1; grant; rm app; add app 1; flags app":              "- - - -",
		"upgrade; add app 1; grant; rm app bot; add app 1 bot; push app":       "- app - -",
		"upgrade; add app 1; grant; rm app bot; add app 2":                     "- - - -",
		"upgrade; add app 1; grant; rm app bot; push app":                      "- - - -",
		"upgrade; add app 1; grant; rm app bot; add other 2; mv other app":     "- - - -",
	} {
		env := newRepoEnv(t, stateversion.Outcomes)
		env.runNames(steps)

		setting, _ := env.Setting("", AllowTriggersSetting)
		token, _ := env.APITokenByName("bot")
		node, _ := env.Node("n2")
		got := fmt.Sprintf("%s %s %s %s",
			setting.Value, token.Repos[0], node.Renamed.current("app"), env.RenamedPublicRead().current("app"))
		if got = strings.ReplaceAll(got, "app"+removedSuffix, "-"); got != want {
			t.Errorf("%s: got %q, want %q", steps, got, want)
		}
	}
}
