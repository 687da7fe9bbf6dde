package supervise_test

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
	"github.com/codepr/narwhal/supervise"
)

// runWithForgeTokens runs the job with a node that responds with the tokens in turn. Each is due for renewal at once. An
// empty one is an error, and so is each request after the last.
func (j *job) runWithForgeTokens(tokens ...string) fsm.Outcome {
	j.t.Helper()
	in, out := filepath.Join(j.dir, supervise.InDir), filepath.Join(j.dir, supervise.OutDir)
	for _, dir := range []string{in, out} {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			j.t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(j.t.Context())
	var node sync.WaitGroup
	defer node.Wait()
	defer cancel()
	node.Go(func() {
		for n := 1; backoff.Sleep(ctx, time.Millisecond); {
			request, err := channel.ReadJSON[channel.CredentialRequest](out, channel.CredentialFile(n))
			if err != nil {
				continue
			}
			response := channel.CredentialResponse{Error: "GitHub is down"}
			if n <= len(tokens) && tokens[n-1] != "" {
				response.Error = ""
				response.Encrypted, err = request.Encrypt(credential.Response{
					Value: tokens[n-1], Server: "https://git.example.com", ExpiresAt: time.Now().Add(time.Hour),
				})
			}
			if err := errors.Join(err, channel.WriteJSON(in, channel.CredentialFile(n), response)); err != nil {
				j.t.Error(err)
			}
			n++
		}
	})
	j.task.ForgeToken = true
	return j.run(j.t.Context())
}

// forgeTokens end with their index. Steps print only that, so that it is not masked.
var forgeTokens = []string{"ghs_token-0", "ghs_token-1", "ghs_token-2", "ghs_token-3", "ghs_token-4"}

func TestWorkflowStepsGetTheCurrentToken(t *testing.T) {
	j := newWorkflowJob(t, `
env: {OF_JOB: "Bearer ${{ github.token }}"}
steps:
  - run: |
      echo "SAVED=$OF_JOB" >>$GITHUB_ENV; echo "= ${OF_JOB#*-} $OF_JOB"
      printf x-access-token:${{ github.token }} | base64 >$RUNNER_TEMP/git-credentials-a.config
  - run: t=${{ secrets.GITHUB_TOKEN }}; echo "= ${t#*-} ${OF_JOB#*-} ${SAVED#*-} $(base64 -d $RUNNER_TEMP/git-c* | cut -d- -f4)"
  - uses: acme/composite@v1`)
	j.addAction("acme/composite@v1", "action.yml", `
inputs: {token: {default: "${{ github.token }}"}}
runs: {using: composite, steps: [{shell: sh, run: 't=${{ inputs.token }}; echo "= ${t#*-}"'}]}`)
	j.runWithForgeTokens(forgeTokens...)
	j.expectPrinted("1 Bearer ***", "2 2 2 2", "4")
	if strings.Contains(j.wholeLog(), "ghs_") {
		t.Errorf("the log has a token:\n%s", j.wholeLog())
	}
}

func TestStepsKeepTheTokenIfItsRenewalFails(t *testing.T) {
	const show = `echo "= ${GITHUB_TOKEN#*-} ${SAVED#*-}"`
	j := workflowJob{newJob(t, `echo SAVED=$GITHUB_TOKEN >>$NARWHAL_ENV`, show, show, show)}
	j.task.Credentials = &credential.Spec{Permissions: credential.Permissions{"contents": credential.Read}}
	j.runWithForgeTokens(forgeTokens[0], forgeTokens[1], forgeTokens[2], "", forgeTokens[3])
	j.expectPrinted("2 2", "2 2", "2 2") // the last step does not wait for another request
	j.expectLogged("cannot renew GITHUB_TOKEN")
}

func TestCommandDirectsGHToTheForgeOfItsToken(t *testing.T) {
	const show = `echo "= $GH_HOST ${GH_ENTERPRISE_TOKEN#*-}."`
	j := workflowJob{newJob(t, show, `echo GH_TOKEN=other >>$NARWHAL_ENV`, show)}
	j.task.Credentials = &credential.Spec{Permissions: credential.Permissions{"contents": credential.Read}}
	j.runWithForgeTokens(forgeTokens...)
	j.expectPrinted("git.example.com 1.", " .")
}

func TestJobRunsWithoutItsFirstToken(t *testing.T) {
	j := newWorkflowJob(t, "\nsteps: [{run: 'echo = [${{ github.token }}]'}]")
	j.runWithForgeTokens()
	j.expectPrinted("[]")
	j.expectLogged("GITHUB_TOKEN is empty: GitHub is down")
}
