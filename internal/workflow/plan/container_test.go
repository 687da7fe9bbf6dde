package plan

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestContainerAndServices(t *testing.T) {
	in := push(files{"ci.yml": `
on: push
env: {PASSWORD: "${{ secrets.DB }}", USER: app, URL: "x${{ secrets.OTHER }}"}
jobs:
  a:
    runs-on: ubuntu-latest
    container:
      image: docker://node:24
      env: {A: 1, TOKEN: "Bearer ${{ secrets.T }}"}
      options: --user 1001 --privileged -e B=2 --cpus 1
      volumes: ["/srv/data:/data:ro", /scratch]
      credentials: {username: me, password: "${{ secrets.PULL }}"}
    services:
      none: {image: "${{ vars.UNSET }}"}
      My_DB:
        image: postgres
        env: {P: "${{ env.PASSWORD }}", U: "${{ env.USER }}"}
        ports: [5432, "53:5353/udp"]
        options: --health-cmd "pg_isready -q" --health-interval 10s --health-timeout=5s --health-retries 5 --entrypoint run --link cache
    steps: [{run: make}]
`})
	j := runnable(t, in)[0]
	equal(t, j.Image, "node:24")
	equal(t, j.Env, map[string]string{"A": "1", "B": "2"})
	equal(t, programOf(t, j).Env[0].Get("TOKEN").String(), "Bearer ${{ secrets.T }}")
	equal(t, j.Workflow.Secrets, []string{"DB", "GITHUB_TOKEN", "OTHER", "T"})
	equal(t, j.Container, &pipeline.Container{User: "1001"})
	equal(t, j.Host.String(), "privileged, volume /srv/data:/data:ro")
	equal(t, j.Services, []pipeline.Service{{
		Name: "my_db", Image: "postgres", Env: map[string]string{"U": "app"}, SecretEnv: map[string]string{"P": "DB"},
		Ready:     &pipeline.Ready{Command: []string{"sh", "-c", "pg_isready -q"}, Timeout: 75 * time.Second},
		Container: &pipeline.Container{Entrypoint: []string{"run"}},
	}})
	equal(t, j.Workflow.HealthIntervals, map[string]time.Duration{"my_db": 10 * time.Second})
	equal(t, j.Workflow.Ports, []jobspec.Port{{Service: "my_db", Port: 5432}, {Service: "my_db", Port: 5353, Local: 53, UDP: true}})
	if warnings := mustPlan(t, in).Warnings.Error(); !strings.Contains(warnings, "registry set") || !strings.Contains(warnings, "--cpus") {
		t.Errorf("warnings: %s", warnings)
	}
}

func TestResultOfAnExpressionIsNotEvaluated(t *testing.T) {
	in := ci(`a: {container: "${{ fromJSON(vars.C) }}", services: {s: {image: a, env: {A: "${{ vars.A }}"}}}, RUNS}`)
	in.Work.Variables = map[string]string{"C": `{"image": "a", "env": {"A": "${{ secrets.X }}"}}`, "A": "${{ secrets.X }}"}
	j := runnable(t, in)[0]
	equal(t, j.Env, map[string]string{"A": "${{ secrets.X }}"})
	equal(t, j.Services[0].Env, j.Env)
	equal(t, append(j.SecretNames(), j.Workflow.Secrets...), []string{"GITHUB_TOKEN"})
}

func TestRunsOnUser(t *testing.T) {
	in := ci(`a: {runs-on: "${{ matrix.os }}", strategy: {matrix: {os: [ubuntu-latest, ubuntu-22.04, linux]}}, steps: [{run: a}]}`)
	in.Work.Workflow.Runners.Labels = []string{"ubuntu-22.04 user=root; ubuntu-* user=runner"}
	var got []bool
	for _, j := range runnable(t, in) {
		got = append(got, j.Workflow.AsRunner)
	}
	equal(t, got, []bool{true, false, false})
}

func TestWarnsAboutUbuntuReleaseWithoutImage(t *testing.T) {
	for _, tt := range []struct {
		job, setting string
		warns        bool
	}{
		{"runs-on: ubuntu-26.04", "", true},
		{"runs-on: ubuntu-26.04-arm", "ubuntu-* memory=8Gi", true},
		{"runs-on: ubuntu-26.04", "ubuntu-26.04* image=a", false},
		{"runs-on: ubuntu-26.04, container: a", "", false},
		{"runs-on: ubuntu-22.04", "", false},
	} {
		in := ci("a: {" + tt.job + ", steps: [{run: a}]}")
		in.Work.Workflow.Runners.Labels = []string{tt.setting}
		if warnings := mustPlan(t, in).Warnings.Error(); strings.Contains(warnings, "Ubuntu 26.04") != tt.warns {
			t.Errorf("%s with %q: warnings: %s", tt.job, tt.setting, warnings)
		}
	}
}

func TestRunsOnSetting(t *testing.T) {
	in := ci(`a: {runs-on: "${{ matrix.os }}", container: "", strategy: {matrix: {os: [ubuntu-latest, macos-14]}}, steps: [{run: a}]}`)
	in.Work.Workflow.Runners.Labels = []string{"ubuntu-* image=debian:13 cpu=2", "macos* skip"}
	jobs := runnable(t, in)
	if j := jobs[0]; j.Image != "debian:13" || j.Resources.CPU != 2000 || j.CPUBurst || !j.AutoMemory || jobs[1].Skip == "" {
		t.Errorf("got %+v", jobs)
	}
}

func TestSocketOfTheJobsContainerIsThePrivateEngines(t *testing.T) {
	for _, private := range []bool{false, true} {
		in := push(files{"ci.yml": `
on: push
jobs:
  a:
    runs-on: ubuntu-latest
    container: {image: docker, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}
    services: {proxy: {image: traefik, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}}
    steps: [{run: make}]
`})
		in.Work.Workflow.Actions.PrivateEngine = private

		j := runnable(t, in)[0]
		equal(t, j.Host == nil, private)
		equal(t, j.Services[0].Host, &pipeline.HostAccess{Docker: true})
	}
}
