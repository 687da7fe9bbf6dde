package compat

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

const (
	// reusableJob stores a result with an output and a summary.
	reusableJob = `
jobs:
  version:
    clone: {skip: true}
    reuse: {paths: []}
    steps: [{command: 'echo number=7 > "$NARWHAL_OUTPUT"; echo "# Version 7" > "$NARWHAL_SUMMARY"'}]
`
	// deployPipeline holds a deployment, which needs an output, a variable and a secret of its environment.
	deployPipeline = reusableJob + `
  deploy:
    needs: [version]
    environment: {name: production, url: "https://app.example.com"}
    secrets: [DEPLOY_TOKEN]
    steps: [{command: 'test "${needs.version.outputs.number} $REGION $DEPLOY_TOKEN" = "7 north ` + secretValue + `"'}]
`
	// reportPipeline also stores a generated job, a named artifact, a test report and a skipped job.
	reportPipeline = deployPipeline + `
  report:
    generate: jobs.yml
    artifacts: [{name: reports, paths: [report.xml], reports: {junit: [report.xml]}}]
    steps:
      - command: |
          echo '<testsuite name="unit"><testcase name="adds" time="1.5"/></testsuite>' > report.xml
          echo 'jobs: {child: {resources: {cpu: 50m, memory: 16Mi}, steps: [{command: "true"}]}}' > jobs.yml
  tagged:
    when: {event: tag}
    steps: [{command: "true"}]
`
	// checkpointPipeline fails after its checkpoint. It passes only in another build that continues from there.
	checkpointPipeline = `
steps:
  - {name: compile, command: echo $NARWHAL_BUILD > compiled, checkpoint: true}
  - {name: test, command: test -s compiled && test $(cat compiled) != $NARWHAL_BUILD}
`
)

// laterProject is a repository with the kinds of data that the second release added.
type laterProject struct {
	repo                         *testcluster.Repository
	deployed, checkpointed, held api.Build
	responses                    recordings
}

func createLaterProject(ctx context.Context, t *testing.T, n *node, name string) *laterProject {
	t.Helper()
	repo, err := newRepository("later/" + name)
	must(t, err)
	_, err = repo.Commit("Start", nil)
	must(t, err)
	p := &laterProject{repo: repo}
	p.configure(ctx, t, n, name)

	p.deployed = p.buildUntilHeld(ctx, t, n, reportPipeline)
	p.deployed, err = deploy(ctx, n, p.deployed)
	must(t, err)
	p.checkpointed, err = n.build(ctx, repo, checkpointPipeline)
	must(t, err)
	if job := jobNamed(p.checkpointed, "build"); len(job.Checkpoints) != 1 {
		t.Fatalf("want a failed job with a checkpoint, got %+v", p.checkpointed)
	}
	p.held = p.buildUntilHeld(ctx, t, n, deployPipeline)
	return p
}

// configure stores the repository's record, its settings and its environment, a chat webhook and a sign-in provider.
func (p *laterProject) configure(ctx context.Context, t *testing.T, n *node, name string) {
	t.Helper()
	repo := p.repo.Name
	options := api.RepoOptions{Settings: map[string]string{"var.REGION": "north"}, GenerateWebhookSecret: true}
	_, err := n.client.AddRepo(ctx, api.NewRepo{Name: repo, CloneURL: p.repo.URL(), RepoOptions: options})
	must(t, err)
	must(t, n.client.SetSetting(ctx, "later/**", "default-memory", "32Mi"))

	onMain := api.RestrictionChange{Refs: []string{"main"}}
	rules := api.EnvironmentChange{RestrictionChange: onMain, Approvers: []string{"admin"}}
	_, err = n.client.SetEnvironment(ctx, repo, "production", rules)
	must(t, err)
	key := client.SecretKey{Repo: repo, Environment: "production", Name: "DEPLOY_TOKEN"}
	must(t, n.client.StoreSecret(ctx, key, api.SecretChange{Value: secretValue}))
	key = client.SecretKey{Repo: repo, Name: "RESTRICTED"}
	must(t, n.client.StoreSecret(ctx, key, api.SecretChange{Value: secretValue, RestrictionChange: onMain}))

	server := httptest.NewServer(http.NotFoundHandler())
	t.Cleanup(server.Close)
	_, err = n.client.SetWebhook(ctx, name,
		api.NewWebhook{URL: server.URL + "/chat", Repos: "unbuilt/*", Format: "slack", OnChange: true})
	must(t, err)
	_, err = n.client.SetSignInProvider(ctx, name, api.NewSignInProvider{
		Kind: fsm.SignInGitea, URL: server.URL, ClientID: "narwhal", ClientSecret: secretValue, AllowHTTP: true,
	})
	must(t, err)
	_, err = n.client.AddSignInRule(ctx, name, api.NewSignInRule{Who: "group:ops", Role: fsm.RoleReader})
	must(t, err)
}

func (p *laterProject) buildUntilHeld(ctx context.Context, t *testing.T, n *node, file string) api.Build {
	t.Helper()
	build, err := n.submit(ctx, p.repo, file)
	must(t, err)
	build, err = awaitHeld(ctx, n, build.ID)
	must(t, err)
	return build
}

func awaitHeld(ctx context.Context, n *node, id fsm.BuildID) (api.Build, error) {
	hasHeldJob := func(b api.Build) bool { return slices.ContainsFunc(b.Jobs, isHeld) }
	build, err := n.follow(ctx, id, hasHeldJob)
	if err == nil && !hasHeldJob(build) {
		err = fmt.Errorf("want a held deployment, got %+v", build)
	}
	return build, err
}

func isHeld(j api.Job) bool { return j.Status == fsm.Held }

// record stores the responses that project.read expects.
func (p *laterProject) record(ctx context.Context, t *testing.T, n *node) {
	t.Helper()
	repo, deployed := "?repo="+p.repo.Name, fmt.Sprint("/builds/", p.deployed.ID)
	record, report := "/repos/"+p.repo.Name, jobNamed(p.deployed, "report").ID
	p.responses = recordings{
		"repository":                 {path: record, has: "has_webhook_secret", ignore: "reason badge webhooks"},
		"settings":                   {path: "/settings" + repo, has: `"from":"later/**"`, ignore: "summary"},
		"environments":               {path: "/environments" + repo, has: `"current"`},
		"deployments":                {path: "/deployments" + repo, has: `"approved_by":"admin"`},
		"secret list":                {path: "/secrets" + repo, has: `"restriction"`},
		"webhooks":                   {path: "/webhooks", has: `"on_change":true`},
		"sign-in providers":          {path: "/sign-in/providers", has: "group:ops"},
		"audit log":                  {path: "/audit?cursor=50", has: `"repo":"later/`},
		"build list":                 {path: "/builds" + repo, has: p.deployed.SHA, ignore: "reason"},
		"outputs and generated jobs": {path: deployed, has: `"generated_by"`, ignore: "reason"},
		"timeline":                   {path: deployed + "/timeline", has: "admin"},
		"test report":                {path: deployed + "/tests", has: "adds"},
		"named artifact":             {path: fmt.Sprintf("/jobs/%s/artifacts?name=reports", report), has: "report.xml"},
		"held build":                 {path: fmt.Sprint("/builds/", p.held.ID), has: `"reused_from"`, ignore: "reason"},
	}
	for _, r := range p.responses {
		must(t, r.record(ctx, n))
	}
}

// countHeldBuild corrects a recorded result. b1312b20 leaves the held build, whose other jobs have passed, out of the
// trend, and so out of the pass rate and the usual duration. The median of two durations is the longer one.
func (p *laterProject) countHeldBuild(t *testing.T) {
	t.Helper()
	summary := p.responses["repository"]
	var released api.Repo
	must(t, json.Unmarshal(summary.body, &released))
	last := slices.MaxFunc(p.held.Jobs, func(a, b api.Job) int { return a.EndedAt.Compare(b.EndedAt) })
	took := last.EndedAt.Sub(p.held.StartedAt)
	summary.body = []byte(strings.NewReplacer(
		`"passed_percent":50`, `"passed_percent":66`,
		fmt.Sprintf(`"usual":%d`, released.Usual), fmt.Sprintf(`"usual":%d`, max(released.Usual, took)),
	).Replace(string(summary.body)))
	p.responses["trend"] = &recording{path: summary.path, body: fmt.Appendf(nil, `{"trend":[{"build":%d,"took":%d}]}`, p.held.ID, took)}
}

// use adds the data that does not work to lost.
func (p *laterProject) use(ctx context.Context, n *node, lost losses) {
	_, err := deploy(ctx, n, p.held)
	lost.check("approval", err)
	lost.check("reusable result", p.reuseResult(ctx, n))
	lost.check("checkpoint", p.continueFromCheckpoint(ctx, n))
}

// deploy approves a build's held deployment, and checks that the build passes.
func deploy(ctx context.Context, n *node, held api.Build) (api.Build, error) {
	if _, err := n.client.Approve(ctx, held.Jobs[slices.IndexFunc(held.Jobs, isHeld)].ID); err != nil {
		return held, err
	}
	return awaitPass(ctx, n, held.ID)
}

func (p *laterProject) reuseResult(ctx context.Context, n *node) error {
	build, err := n.build(ctx, p.repo, reusableJob)
	if job := jobNamed(build, "version"); err == nil && (job.ReusedFrom == nil || job.Outputs["number"] != "7") {
		return fmt.Errorf("the job did not take the stored result: %+v", job)
	}
	return err
}

func (p *laterProject) continueFromCheckpoint(ctx context.Context, n *node) error {
	job := jobNamed(p.checkpointed, "build").ID
	build, err := n.client.RetryJobWith(ctx, job, api.JobRetry{FromStep: "test"}, client.NewKey())
	if err == nil {
		_, err = awaitPass(ctx, n, build.ID)
	}
	return err
}

func awaitPass(ctx context.Context, n *node, id fsm.BuildID) (api.Build, error) {
	build, err := n.follow(ctx, id, hasEnded)
	if err == nil && build.Status != fsm.Passed {
		err = fmt.Errorf("build %d %s: %s", id, build.Status, build.Reason)
	}
	return build, err
}

// jobNamed returns a job of a build, or the zero value.
func jobNamed(b api.Build, name string) api.Job {
	if i := slices.IndexFunc(b.Jobs, func(j api.Job) bool { return j.Name == name }); i >= 0 {
		return b.Jobs[i]
	}
	return api.Job{}
}
