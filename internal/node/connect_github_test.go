package node_test

import (
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	forgeapi "github.com/codepr/narwhal/internal/forge"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// testQuota uses up most of the installation's quota with a token like that of a job.
func (fx *connectFixture) testQuota(t *testing.T) {
	ctx := testnode.Context(t)
	fx.connect(t, api.NewConnection{AppID: fx.App.ID, Token: fx.App.Key()})
	fx.add(t)

	app, err := forgeapi.New(forgeapi.Config{
		Kind: fsm.KindGitHub, APIURL: fx.URL + fx.Path(), AppID: fx.App.ID, Secret: fx.App.Key(),
	})
	must(t, err)
	token, err := app.(forgeapi.App).CreateToken(ctx, forgeapi.TokenRequest{Repo: fx.api})
	must(t, err)

	const limit, used = 100, 85
	fx.LimitRate(limit, time.Now().Add(time.Hour))
	for range used {
		getWithToken(t, fx.URL+fx.Path()+"/repos/"+fx.api, token.Value)
	}

	checks, err := fx.c.HealthChecks(ctx)
	must(t, err)
	if !slices.ContainsFunc(checks.Findings, func(f api.Finding) bool {
		return f.Result == api.CheckWarning && strings.Contains(f.Message, "installation on quota") && strings.Contains(f.Message, "of 100")
	}) {
		t.Errorf("the findings are %+v", checks.Findings)
	}

	want := `narwhal_forge_quota_requests{forge="` + fx.address() + `",installation="quota"} 100`
	if metrics := getWithToken(t, fx.node.API+"/metrics", fx.node.Token); !strings.Contains(metrics, want) {
		t.Errorf("the metrics lack %s", want)
	}
}

func getWithToken(t *testing.T, url, token string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+token)
	req.Close = true

	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatalf("GET %s: %s: %v", url, resp.Status, err)
	}
	return string(body)
}

// testBots pushes the same files as Dependabot and as a person. Only the webhook's sender differs.
func (fx *connectFixture) testBots(t *testing.T) {
	fx.connect(t, api.NewConnection{AppID: fx.App.ID, Token: fx.App.Key()})
	fx.add(t)
	must(t, fx.c.SetSecret(testnode.Context(t), fx.api, "KEY", "the value"))

	files := map[string]string{"narwhal.yml": smallJobs + "steps: [{command: 'test -n \"$KEY\"', secrets: [KEY]}]\n"}
	for login, want := range map[string]fsm.Status{"dependabot[bot]": fsm.Failed, "otter": fsm.Passed} {
		fx.PushFilesAs(t, login, fx.api, "update-"+string(want), files)
		wantStatus(t, waitBuild(t, fx.c, slices.Max(buildIDs(t, fx.c))), want)
	}
}
