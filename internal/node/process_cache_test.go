package node_test

import (
	"bytes"
	"context"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/pipeline"
)

// pathCacheAction restores a directory, or else runs a script and saves the directory. As with GitHub's client, the
// version is a digest of the path as it is written, and the archive has paths relative to the workspace.
const pathCacheAction = `
const {execSync} = require('child_process'), env = process.env
const version = require('crypto').createHash('sha256').update(env.INPUT_PATH + '|gzip').digest('hex')
const call = (method, route, body, headers) => fetch(env.ACTIONS_CACHE_URL + '_apis/artifactcache/' + route,
  {method, body, headers: {Authorization: 'Bearer ' + env.ACTIONS_RUNTIME_TOKEN, ...headers}})

async function main() {
  if (env.NODE_OPTIONS !== '--no-warnings') throw new Error('NODE_OPTIONS is ' + env.NODE_OPTIONS)
  const found = await call('GET', 'cache?keys=same&version=' + version)
  if (found.status === 200) {
    const archive = await fetch((await found.json()).archiveLocation)
    return execSync('tar -xzPf -', {input: Buffer.from(await archive.arrayBuffer())})
  }

  const dir = require('path').relative('.', env.INPUT_PATH.replace('~', env.HOME))
  const data = execSync('mkdir -p $D && (cd $D && sh -c "$INPUT_FILL") && tar -czPf - $D', {env: {...env, D: dir}})
  const {cacheId} = await (await call('POST', 'caches', JSON.stringify({key: 'same', version}))).json()
  await call('PATCH', 'caches/' + cacheId, data, {'Content-Range': 'bytes 0-' + (data.length - 1) + '/*'})
  await call('POST', 'caches/' + cacheId, JSON.stringify({size: data.length}))
}
main()`

// pathCacheWorkflow has a job that saves caches under one key, and two that restore and change them at the same time.
const pathCacheWorkflow = `
on: push
env: {NODE_OPTIONS: --no-warnings}
jobs:
  first:
    runs-on: ubuntu-latest
    env: {WHO: first}
    steps: STEPS
  later:
    runs-on: ubuntu-latest
    needs: first
    strategy: {matrix: {who: [a, b]}}
    env: {WHO: "${{ matrix.who }}"}
    steps: STEPS
      - run: |
          files="$HOME/home/f $HOME/tilde/f workspace/f $RUNNER_TOOL_CACHE/tool/f $RUNNER_TEMP/temp/f"
          for f in $files; do echo $WHO >>$f; done
          touch SHARED/$WHO; until [ -e SHARED/a -a -e SHARED/b ]; do sleep 0.05; done
          for f in $files; do test "$(echo $(cat $f))" = "first $WHO"; done
          test "$(cat $HOME/script/f)" = "#!$HOME/python" -a "$(readlink $HOME/link/f)" = "$HOME/python"
          test "$(cat venv/f)" = "#!$HOME/python"`

const pathCacheSteps = `
      - uses: actions/checkout@v4
      - run: echo "OWN_HOME=$HOME" >>$GITHUB_ENV
      - {uses: ./cache, with: {path: "${{ env.OWN_HOME }}/home"}}
      - {uses: ./cache, with: {path: "~/tilde"}}
      - {uses: ./cache, with: {path: "${{ github.workspace }}/workspace"}}
      - {uses: ./cache, with: {path: "${{ runner.tool_cache }}/tool"}}
      - {uses: ./cache, with: {path: "${{ runner.temp }}/temp"}}
      - {uses: ./cache, with: {path: "${{ env.OWN_HOME }}/script", fill: 'echo "#!$HOME/python" >f'}}
      - {uses: ./cache, with: {path: venv, fill: 'echo "#!$HOME/python" >f'}}
      - {uses: ./cache, with: {path: "${{ env.OWN_HOME }}/link", fill: 'ln -s $HOME/python f'}}`

func TestProcessJobsShareCachesWithAbsolutePaths(t *testing.T) {
	needs.Packages(t, "nodejs")
	needs.Time(t)
	admin := testnode.Start(t, 1, func(cfg *node.Config) {
		cfg.Worker.Resources = pipeline.Resources{CPU: 64000, Memory: 256 << 30} // no job waits for room
	}).Nodes[0].Client(t)
	testnode.Await(t, "the state version to allow settings", func(ctx context.Context) (bool, error) {
		err := admin.SetSetting(ctx, "", "workflows", "true")
		return err == nil, err
	})

	dir, ctx := t.TempDir(), testnode.Context(t)
	repo, err := localcluster.NewRepository(filepath.Join(dir, "repository"), "acme/app")
	must(t, err)
	_, err = repo.Commit("caches", map[string]string{
		".github/workflows/ci.yml": strings.NewReplacer("STEPS", pathCacheSteps, "SHARED", dir).Replace(pathCacheWorkflow),
		"cache/action.yml":         "inputs: {path: {}, fill: {default: echo $WHO >f}}\nruns: {using: node24, main: main.js}",
		"cache/main.js":            pathCacheAction,
	})
	must(t, err)

	_, err = admin.AddRepo(ctx, api.NewRepo{Name: "acme/app", CloneURL: repo.URL()})
	must(t, err)
	build, err := admin.CreateBuild(ctx, api.NewBuild{Repo: "acme/app", Event: fsm.EventPush}, client.NewKey())
	must(t, err)
	build = waitBuild(t, admin, build.ID)

	var log bytes.Buffer
	must(t, admin.ReadLog(ctx, fsm.JobID{Build: build.ID, Seq: 1}, 0, &log))
	if build.Status != fsm.Passed || strings.Count(log.String(), "contains this job's path") != 3 {
		t.Fatalf("%s; the first job's log:\n%s", describe(build), &log)
	}
}
