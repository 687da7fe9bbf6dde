package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// TestRunsAPIInJobs runs the real gh against the API that narwhal serves inside a job.
func TestRunsAPIInJobs(t *testing.T) {
	t.Parallel()
	needs.Packages(t, "gh", "curl")

	t.Run("nodes", func(t *testing.T) {
		s := newWorkflowSuite(t, cluster(t, workflowOptions(3)))
		s.testGH(t, s.addRepo(t), on(s.tc.Nodes[1]), on(s.tc.Nodes[2]))
		t.Run("declared and uploaded", func(t *testing.T) { testDeclaredAndUploaded(s.addRepo(t)) })
	})

	t.Run("workers", func(t *testing.T) {
		s := newWorkerSuite(t, cluster(t, planOnly(1)))
		r := s.addRepo(t)
		s.twoWorkers(r)
		s.testGH(t, r, "[ubuntu-latest, a]", "[ubuntu-latest, b]")
	})
}

// testGH uploads an artifact on the runner first, and downloads it in two other runs on second.
func (s *workflowSuite) testGH(t *testing.T, r workflowRepo, first, second string) {
	env := "\nenv: {GH_ENTERPRISE_TOKEN: unused, GH_REPO: '${{ github.repository }}', GH_HOST: '" +
		strings.TrimPrefix(s.fake.URL, "http://") + "'}\n"
	r.set("token-permissions", "read,actions=write:protected")

	r.commitWorkflow("deploy.yml", `name: Deploy
on: {workflow_dispatch: {inputs: {run: {required: true}}}}`+env+`jobs:
  deploy:
    runs-on: `+second+`
    steps:
      - run: |
          gh run download ${{ inputs.run }} --name dist --dir by-id; cat by-id/app
          gh run download --name dist --dir latest; cat latest/app
          gh run list --workflow CI --json conclusion,headBranch
          echo "$GITHUB_ACTOR"; echo "run $GITHUB_RUN_ID"`)
	r.commitWorkflow("follow.yml", `on: {workflow_run: {workflows: [CI], types: [completed]}}
permissions: {actions: write}`+env+`jobs:
  follow:
    runs-on: `+second+`
    env: {RUN: '${{ github.event.workflow_run.id }}'}
    steps:
      - run: |
          gh run download $RUN; cat dist/app
          gh run view $RUN --json jobs --jq '.jobs[] | .name + " " + .conclusion'
          gh workflow run deploy.yml --ref main -f typo=1 || echo rejected
          gh workflow run deploy.yml --ref main -f run=$RUN
          gh workflow run Deploy --ref main -f run=$RUN
          printf '{"ref": "main", "inputs": {"run": "%s"}, "return_run_details": true}' $RUN |
            gh api repos/$GH_REPO/actions/workflows/deploy.yml/dispatches --input - --jq '"run \(.workflow_run_id)"'`)

	built := r.run("name: CI"+env+oneJob(first, `
- run: git init -q; echo "version 1" >app; git add app; git archive -o app.zip $(git write-tree)
- {uses: acme/actions/artifact@v1, with: {upload: app.zip, unzip-as: dist}}
- run: curl -fs $GITHUB_API_URL/repos/$GITHUB_REPOSITORY/actions/runs/$GITHUB_RUN_ID/artifacts | grep -q '"name":"dist"'
- run: gh run download $GITHUB_RUN_ID; cmp app dist/app`), fsm.Passed)

	followed := r.finish(r.awaitCreated(activity.WorkflowRun, built.SHA), fsm.Passed)
	r.wantLines(followed, "follow/follow", "version 1", "test success", "rejected")

	deployed := r.finish(r.awaitCreated(fsm.EventManual, built.SHA), fsm.Passed)
	runID := new(jobspec.Numbering).Identify(uint64(deployed.ID), 0, "").ID
	r.wantLines(deployed, "deploy/deploy", "version 1", "version 1", `[{"conclusion":"success","headBranch":"main"}]`,
		"github-actions[bot]", fmt.Sprint("run ", runID))
	r.wantLines(followed, "follow/follow", fmt.Sprint("run ", runID))

	list, err := r.c.Builds(t.Context(), client.Filter{Repo: r.path, Event: fsm.EventManual})
	if err != nil || len(list.Builds) != 1 {
		t.Errorf("equal requests have started %d builds: %v", len(list.Builds), err)
	}
}

func testDeclaredAndUploaded(r workflowRepo) {
	sha := r.commit("narwhal.yml", `jobs:
  build:
    artifacts: {paths: [report]}
    steps:
      - command: echo uploaded >report
      - {uses: acme/actions/artifact@v1, with: {upload: report}}
      - command: rm report; mkdir report; echo declared >report/app
  use:
    needs: [build]
    steps:
      - command: test "$(ls report)" = app; cat report/app; rm -r report
      - {uses: acme/actions/artifact@v1, with: {download: report}}
      - command: cat report
`)
	r.push("HEAD:refs/heads/main")

	b := r.finish(r.awaitCreated(fsm.EventPush, sha), fsm.Passed)
	r.wantLines(b, "use", "declared", "uploaded")

	list, err := r.c.Artifacts(r.t.Context(), job(r.t, b, "build").ID, 0)
	must(r.t, err)
	if got := fmt.Sprint(list); !strings.Contains(got, "report/app") || !strings.Contains(got, "report.upload/report") {
		r.t.Errorf("the two kinds do not have their own directories: %s", got)
	}
}
