package e2e

import (
	"bytes"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestPipelineFields checks each field of narwhal.yml on a cluster, from the file to the container and back.
func TestPipelineFields(t *testing.T) {
	t.Parallel()
	tc, e := dockerCluster(t, testcluster.Options{Args: []string{"--stop-grace", "1s", "--cpu", "4"}})
	for name, test := range map[string]func(*testing.T, *testcluster.Cluster, engine){
		"matrix and inputs":     matrixAndInputs,
		"services":              services,
		"parallel steps":        parallelSteps,
		"step image":            stepImage,
		"when":                  conditions,
		"changed paths":         changedPaths,
		"retry":                 retries,
		"timeouts":              stepTimeout,
		"resources.disk":        diskLimit,
		"allow_failure":         allowFailure,
		"manual":                manualJobs,
		"concurrency":           concurrency,
		"cancel in progress":    cancelInProgress,
		"secrets":               secrets,
		"secrets and forks":     forkSecrets,
		"artifacts and reports": artifactsAndReports,
		"cache":                 cacheAcrossNodes,
		"cache scopes":          cacheScopes,
		"schedule":              cronSchedule,
		"missing input":         missingInput,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, tc, e)
		})
	}
}

// buildFile builds a pipeline in a new repository, and returns the finished build.
func buildFile(t *testing.T, c *client.Client, file string) api.Build {
	t.Helper()
	r := repository(t)
	return awaitEnd(t, c, trigger(t, c, r, commit(t, r, file)).ID)
}

// wantLogLines stops the test unless a job's log has these lines in this order.
func wantLogLines(t *testing.T, c *client.Client, id fsm.JobID, want ...string) {
	t.Helper()
	text := logText(t, c, id)
	rest := "\n" + text
	for _, line := range want {
		_, after, ok := strings.Cut(rest, "\n"+line+"\n")
		if !ok {
			t.Fatalf("line %q is missing or out of order in the log of %s:\n%s", line, id, text)
		}
		rest = "\n" + after
	}
}

func matrixAndInputs(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, inBusybox+`
inputs:
  level: {type: choice, options: [info, debug], default: info}
  count: {type: number, required: true}
jobs:
  test:
    matrix:
      go: ["1.25", "1.26"]
      db: [a, b]
      exclude: [{go: "1.25", db: b}]
      include: [{go: tip, db: a}]
    env: {VERSION: "go ${matrix.go}"}
    steps: [{command: 'echo "$VERSION with ${matrix.db}, $MATRIX_GO, ${inputs.level} ${inputs.count}"'}]
  after:
    needs: [test]
    steps: [{command: echo after}]
`)
	created, err := c.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
		Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main",
		Inputs: map[string]string{"level": "debug", "count": "3; echo $(id)"},
	}, client.NewKey())
	must(t, err)
	bad := awaitEnd(t, c, created.ID)
	wantStatus(t, bad, fsm.Errored)
	if bad.Cause != fsm.CauseConfig || !strings.Contains(bad.Reason, "count") {
		t.Errorf("want a config error for an invalid number: %s", summarize(bad))
	}
	created, err = c.CreateBuild(deadline(t, waitTimeout), api.NewBuild{
		Repo: r.Name, CloneURL: r.URL(), SHA: sha, Ref: "refs/heads/main", Inputs: map[string]string{"level": "debug", "count": "3"},
	}, client.NewKey())
	must(t, err)
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	for name, line := range map[string]string{
		"test (1.25, a)": "go 1.25 with a, 1.25, debug 3", "test (1.26, a)": "go 1.26 with a, 1.26, debug 3",
		"test (1.26, b)": "go 1.26 with b, 1.26, debug 3", "test (tip, a)": "go tip with a, tip, debug 3",
	} {
		wantLogLines(t, c, job(t, b, name).ID, line)
	}
	if len(b.Jobs) != 6 || len(job(t, b, "after").Needs) != 4 {
		t.Errorf("want a plan job, four matrix jobs and one job that needs them: %s", summarize(b))
	}
}

func services(t *testing.T, tc *testcluster.Cluster, e engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
services:
  - name: web
    image: `+busyboxImage+`
    env: {WORD: served}
    command: [sh, -c, 'mkdir /www; echo "$WORD" > /www/index.html; sleep 1; exec httpd -f -p 8080 -h /www']
    ready: {port: 8080, timeout: 5m}
  - name: side
    image: `+busyboxImage+`
    command: 'sleep 1; touch /tmp/up; exec sleep 600'
    ready: {command: [test, -e, /tmp/up], timeout: 5m}
steps:
  - command: |
      ip=$(nslookup web 127.0.0.11 | awk '/^Address/ {a=$NF} END {print a}')
      printf 'GET / HTTP/1.0\r\n\r\n' | nc "$ip" 8080 | tail -n 1
`)
	wantStatus(t, b, fsm.Passed)
	j := job(t, b, "build")
	wantLogLines(t, c, j.ID, "served")
	e.awaitNoContainers(t, j.ID)
	bad := buildFile(t, c, inBusybox+"services: [{name: web, image: "+busyboxImage+", command: [sh, -c, 'echo no luck; exit 3'], ready: {port: 8080, timeout: 5m}}]\nsteps: [{command: echo never}]\n")
	if j := job(t, bad, "build"); bad.Status == fsm.Passed || !strings.Contains(j.Reason, "web") {
		t.Errorf("want a failure that names the service that exited: %s", summarize(bad))
	}
}

func parallelSteps(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
steps:
  - {name: first, command: mkfifo a b}
  - {name: left, needs: [first], command: 'echo left > a; cat b'}
  - {name: right, needs: [first], command: 'cat a; echo right > b'}
  - {name: last, command: echo last}
`)
	wantStatus(t, b, fsm.Passed) // the steps would deadlock if they ran in sequence
	j := job(t, b, "build")
	wantLogLines(t, c, j.ID, "left", "last")
	wantLogLines(t, c, j.ID, "right", "last")
}

func stepImage(t *testing.T, tc *testcluster.Cluster, e engine) {
	needs.Docker(t, "debian")
	c := anyNode(t, tc)
	b := buildFile(t, c, "image: "+busyboxImage+`
resources: {cpu: 500m, memory: 128Mi}
steps:
  - {name: here, command: 'echo from busybox > file; test ! -e /etc/debian_version'}
  - {name: there, image: `+debianImage+`, command: 'cat file; cat /etc/debian_version | cut -d. -f1; echo from debian > file2'}
  - {name: back, command: cat file2}
`)
	wantStatus(t, b, fsm.Passed)
	j := job(t, b, "build")
	wantLogLines(t, c, j.ID, "from busybox", "12", "from debian")
	e.awaitNoContainers(t, j.ID)
}

func conditions(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
jobs:
  main: {when: {branch: main}, steps: [{command: echo main}]}
  tags: {when: {event: tag}, steps: [{command: echo tags}]}
  either: {when: [{event: tag}, {branch: "m*"}], steps: [{command: echo either}]}
  breaks:
    steps:
      - {name: bad, command: exit 1}
      - {name: skipped, command: echo skipped}
      - {name: told, when: on_failure, command: echo told}
      - {name: always, when: always, command: echo always}
  rescue: {needs: [breaks], when: on_failure, steps: [{command: echo rescue}]}
  whatever: {needs: [breaks], when: always, steps: [{command: echo whatever}]}
  depends: {needs: [breaks], steps: [{command: echo never}]}
  follows: {needs: [tags], steps: [{command: echo never}]}
`)
	wantStatus(t, b, fsm.Failed)
	for name, want := range map[string]fsm.Status{
		"main": fsm.Passed, "tags": fsm.Skipped, "either": fsm.Passed, "breaks": fsm.Failed, "rescue": fsm.Passed,
		"whatever": fsm.Passed, "depends": fsm.Canceled, "follows": fsm.Skipped,
	} {
		if j := job(t, b, name); j.Status != want {
			t.Errorf("%s is %s, want %s", name, j.Status, want)
		}
	}
	j := job(t, b, "breaks")
	wantLogLines(t, c, j.ID, "told", "always")
	var got []string
	for _, s := range j.Attempts[0].Steps {
		got = append(got, string(s.Status))
	}
	if strings.Join(got, " ") != "failed skipped passed passed" {
		t.Errorf("step statuses = %v", got)
	}
}

func changedPaths(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	const file = inBusybox + `
jobs:
  web: {when: {path: "web/**"}, steps: [{command: echo web}]}
  docs: {when: {path: ["docs/*.md", README]}, steps: [{command: echo docs}]}
`
	before := commit(t, r, file)
	after, err := r.Commit("web", map[string]string{"web/app/x.js": "1"})
	must(t, err)
	created, err := c.CreateBuild(deadline(t, waitTimeout),
		api.NewBuild{Repo: r.Name, CloneURL: r.URL(), SHA: after, Ref: "refs/heads/main", Before: before}, client.NewKey())
	must(t, err)
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	if job(t, b, "web").Status != fsm.Passed || job(t, b, "docs").Status != fsm.Skipped {
		t.Errorf("want web passed and docs skipped: %s", summarize(b))
	}
	all := awaitEnd(t, c, trigger(t, c, r, after).ID)
	if job(t, all, "docs").Status != fsm.Passed {
		t.Errorf("want all jobs to run when the changed paths are unknown: %s", summarize(all))
	}
}

func retries(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
jobs:
  again:
    retry: {max: 2, when: [failure], exit_codes: [75]}
    steps: [{command: 'test "$NARWHAL_ATTEMPT" = 3 || exit 75'}]
  once:
    retry: {max: 2, when: [failure], exit_codes: [75]}
    steps: [{command: exit 1}]
  step:
    steps:
      - {name: flaky, retry: 3, command: 'echo x >> n; test $(wc -l < n) = 3'}
`)
	wantStatus(t, b, fsm.Failed)
	if j := job(t, b, "again"); j.Status != fsm.Passed || len(j.Attempts) != 3 {
		t.Errorf("again: %s", summarize(b))
	}
	if j := job(t, b, "once"); j.Status != fsm.Failed || len(j.Attempts) != 1 {
		t.Errorf("once: %s", summarize(b))
	}
	if j := job(t, b, "step"); j.Status != fsm.Passed || len(j.Attempts) != 1 || j.Attempts[0].Steps[0].Tries != 3 {
		t.Errorf("step: %s", summarize(b))
	}
}

func stepTimeout(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
steps:
  - {name: slow, timeout: 1s, command: sleep 600}
  - {name: told, when: on_failure, command: echo told}
`)
	wantStatus(t, b, fsm.Failed)
	j := job(t, b, "build")
	if j.Cause != fsm.CauseTimeout || j.Attempts[0].Steps[0].Cause != fsm.CauseTimeout {
		t.Errorf("want timeout: %s", summarize(b))
	}
	wantLogLines(t, c, j.ID, "told")
}

func diskLimit(t *testing.T, tc *testcluster.Cluster, _ engine) {
	b := buildFile(t, anyNode(t, tc), inBusybox+`
jobs:
  fill:
    resources: {cpu: 100m, memory: 64Mi, disk: 16Mi}
    steps: [{command: head -c 20000000 /dev/urandom > large; exec sleep 600}]
`)
	wantStatus(t, b, fsm.Failed)
	if j := job(t, b, "fill"); len(j.Attempts) != 1 || !strings.Contains(j.Reason, "disk limit of 16 MiB") {
		t.Errorf("want one attempt, stopped at its limit: %s", summarize(b))
	}
}

func allowFailure(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+`
jobs:
  may: {allow_failure: true, steps: [{command: exit 4}]}
  gone: {allow_failure: true, image: "127.0.0.1:1/gone:1", retry: {max: 0, when: [image_pull]}, steps: [{command: exit 0}]}
  next: {needs: [may, gone], steps: [{name: lint, command: exit 5, allow_failure: true}, {command: echo on}]}
  scan:
    steps:
      - {name: scan, image: "127.0.0.1:1/gone:2", allow_failure: true, command: echo never}
      - {name: later, command: echo went on}
`)
	wantStatus(t, b, fsm.Passed)
	if j := job(t, b, "may"); j.Status != fsm.Failed || !j.Allowed {
		t.Errorf("may: %s", summarize(b))
	}
	if j := job(t, b, "gone"); j.Status != fsm.Errored || j.Cause != fsm.CauseImagePull || !j.Allowed || len(j.Attempts) != 1 {
		t.Errorf("gone: %s", summarize(b))
	}
	if j := job(t, b, "next"); j.Status != fsm.Passed || !j.Attempts[0].Steps[0].Allowed {
		t.Errorf("next: %s", summarize(b))
	}
	scan := job(t, b, "scan")
	if s := scan.Attempts[0].Steps[0]; scan.Status != fsm.Passed || len(scan.Attempts) != 1 ||
		s.Status != fsm.Errored || s.Cause != fsm.CauseImagePull || !s.Allowed {
		t.Errorf("scan: %s, %+v", summarize(b), s)
	}
	wantLogLines(t, c, scan.ID, "went on")
}

func manualJobs(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	created := trigger(t, c, r, commit(t, r, inBusybox+`
jobs:
  test: {steps: [{command: echo test}]}
  deploy: {needs: [test], when: manual, steps: [{command: echo deployed}]}
  other: {when: manual, steps: [{command: echo never}]}
`))
	b := awaitBuild(t, c, created.ID, "both jobs are held", func(b api.Build) bool {
		d, ok := findJob(b, "deploy")
		o, _ := findJob(b, "other")
		return ok && d.Status == fsm.Held && o.Status == fsm.Held
	})
	why, err := c.Why(deadline(t, waitTimeout), job(t, b, "deploy").ID)
	must(t, err)
	if len(why.Reasons) != 1 || !strings.Contains(why.Reasons[0].Message, "narwhal approve") {
		t.Errorf("why = %+v", why)
	}
	_, err = c.Approve(deadline(t, waitTimeout), job(t, b, "deploy").ID)
	must(t, err)
	_, err = c.Reject(deadline(t, waitTimeout), job(t, b, "other").ID)
	must(t, err)
	b = awaitEnd(t, c, created.ID)
	if d, o := job(t, b, "deploy"), job(t, b, "other"); d.Status != fsm.Passed || d.ApprovedBy == "" ||
		o.Status != fsm.Canceled || o.Cause != fsm.CauseRejected {
		t.Errorf("want one approved, one rejected: %s", summarize(b))
	}
}

// concurrency starts five builds in a group with a limit of two, and uses the start and end times of their steps to
// check the limit.
func concurrency(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, inBusybox+"concurrency: {group: \"${NARWHAL_REPO}\", limit: 2}\nsteps: [{command: sleep 1}]\n")
	var all []api.Build
	for range 5 {
		all = append(all, trigger(t, c, r, sha))
	}
	type span struct{ from, to int64 }
	var spans []span
	for _, created := range all {
		b := awaitEnd(t, c, created.ID)
		wantStatus(t, b, fsm.Passed)
		a := job(t, b, "build").Attempts[0]
		spans = append(spans, span{a.Steps[0].StartedAt.UnixNano(), a.Steps[0].EndedAt.UnixNano()})
	}
	for _, at := range spans {
		n := 0
		for _, s := range spans {
			if s.from <= at.from && at.from < s.to {
				n++
			}
		}
		if n > 2 {
			t.Errorf("%d jobs ran at once in a group with limit 2", n)
		}
	}
}

func cancelInProgress(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	sha := commit(t, r, inBusybox+"concurrency: {group: \"${NARWHAL_REPO}/${NARWHAL_BRANCH}\", cancel_in_progress: true}\nsteps: [{command: 'test -e fast || sleep 600'}]\n")
	old := trigger(t, c, r, sha)
	awaitRunning(t, c, old.ID, "build")
	fast, err := r.Commit("fast", map[string]string{"fast": ""})
	must(t, err)
	created := trigger(t, c, r, fast)
	wantStatus(t, awaitEnd(t, c, created.ID), fsm.Passed)
	b := awaitEnd(t, c, old.ID)
	if j := job(t, b, "build"); j.Status != fsm.Canceled || j.Cause != fsm.CauseReplaced ||
		!strings.Contains(j.Reason, fmt.Sprint(created.ID)) {
		t.Errorf("want it replaced by build %d: %s", created.ID, summarize(b))
	}
}

func secrets(t *testing.T, tc *testcluster.Cluster, e engine) {
	c, r := anyNode(t, tc), repository(t)
	const token = "swordfish-is-the-word\nand a second line"
	must(t, c.SetSecret(deadline(t, waitTimeout), r.Name, "TOKEN", token))
	created := trigger(t, c, r, commit(t, r, inBusybox+`
steps:
  - {name: with, secrets: [TOKEN], command: 'echo "[$TOKEN]"; echo "$TOKEN" | base64; printf sword; sleep 0.3; echo fish-is-the-word; test "${#TOKEN}" = 39'}
  - {name: without, command: 'echo "none: [$TOKEN]"; cat /proc/1/environ /narwhal/job/secrets /narwhal/job/spec.json 2>/dev/null | grep -c sword"fish" || true'}
  - {name: holds, command: 'while test ! -e go; do sleep 0.1; done'}
`))
	j := awaitRunning(t, c, created.ID, "build")
	awaitLog(t, c, j.ID, "none: []\n")
	info := e.container(t, j.ID)
	touchInWorkspace(t, info, "go")
	b := awaitEnd(t, c, created.ID)
	wantStatus(t, b, fsm.Passed)
	wantLogLines(t, c, j.ID, "[***]", "***Cg==", "***", "none: []", "0") // Cg== encodes the newline from echo
	if text := rawLog(t, c, j.ID); strings.Contains(text, "swordfish") || strings.Contains(text, "second line") ||
		strings.Contains(text, "c3dvcmRmaXNo") {
		t.Errorf("the log shows the secret:\n%s", text)
	}
	if strings.Contains(fmt.Sprintf("%+v %+v", info.Config, info.HostConfig), "swordfish") {
		t.Error("the container's configuration contains the secret")
	}
	for _, n := range tc.Nodes {
		wantNotOnDisk(t, n.Dir, "swordfish")
	}
	missing := buildFile(t, c, inBusybox+"secrets: [NOBODY_HAS_SET]\nsteps: [{command: echo never}]\n")
	if missing.Cause != fsm.CauseConfig || !strings.Contains(missing.Reason, "narwhal secret set NOBODY_HAS_SET") {
		t.Errorf("want a config error for the missing secret: %s", summarize(missing))
	}
}

// wantNotOnDisk reports an error for each file under dir that contains text.
func wantNotOnDisk(t *testing.T, dir, text string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, d os.DirEntry, err error) error {
		if err != nil || !d.Type().IsRegular() {
			return nil //nolint:nilerr // it is being removed
		}
		if data, err := os.ReadFile(path); err == nil && bytes.Contains(data, []byte(text)) {
			t.Errorf("%s contains %q", path, text)
		}
		return nil
	})
	must(t, err)
}

// buildPullRequest builds a commit as a pull request, and returns the finished build.
func buildPullRequest(t *testing.T, tc *testcluster.Cluster, r *testcluster.Repository, sha string, number int, fork bool) api.Build {
	t.Helper()
	return awaitEnd(t, anyNode(t, tc), postCommit(t, tc, r,
		fmt.Sprintf(`{"repo":%q,"clone_url":%q,"commit":%q,"ref":"refs/pull/%d/head","event":"pull_request","pull_request":%d,"base":"main","fork":%v}`,
			r.Name, r.URL(), sha, number, number, fork)))
}

// postCommit posts body to /commit, as a generic forge does, and returns the ID of the repository's newest build.
func postCommit(t *testing.T, tc *testcluster.Cluster, r *testcluster.Repository, body string) fsm.BuildID {
	t.Helper()
	n := leader(t, tc)
	req, err := http.NewRequestWithContext(deadline(t, waitTimeout), http.MethodPost, n.API+"/commit", strings.NewReader(body))
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+n.Token)
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	var text bytes.Buffer
	_, err = text.ReadFrom(resp.Body)
	must(t, err)
	if resp.StatusCode != http.StatusAccepted {
		t.Fatalf("%s: %s %s", body, resp.Status, text.String())
	}
	page, err := nodeClient(t, n).Builds(deadline(t, waitTimeout), client.Filter{Repo: r.Name, Limit: 1}) // another node may lag
	must(t, err)
	if len(page.Builds) == 0 {
		t.Fatalf("%s: %s, but no build was created", body, resp.Status)
	}
	return page.Builds[0].ID
}

func forkSecrets(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c, r := anyNode(t, tc), repository(t)
	must(t, c.SetSecret(deadline(t, waitTimeout), r.Name, "TOKEN", "swordfish"))
	sha := commit(t, r, inBusybox+"steps: [{secrets: [TOKEN], command: 'echo \"length ${#TOKEN}\"'}]\n")
	for number, fork := range []bool{true, false} {
		want := "length 9"
		if fork {
			want = "length 0"
		}
		b := buildPullRequest(t, tc, r, sha, number+1, fork)
		wantStatus(t, b, fsm.Passed)
		wantLogLines(t, c, job(t, b, "build").ID, want)
	}
}

func missingInput(t *testing.T, tc *testcluster.Cluster, _ engine) {
	c := anyNode(t, tc)
	b := buildFile(t, c, inBusybox+"inputs: {who: {required: true}}\nsteps: [{command: echo never}]\n")
	if b.Status != fsm.Errored || b.Cause != fsm.CauseConfig || !strings.Contains(b.Reason, "who") {
		t.Errorf("want a config error for the missing input: %s", summarize(b))
	}
}
