package node_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// checklistCase is a repository with its expected checklist.
type checklistCase struct {
	name     string
	files    map[string]string // workflows by their names, and narwhal.yml
	settings map[string]string
	checks   []forgetest.RequiredCheck
	noApp    bool // it is on a forge that is not connected

	items []string // all of them, as "RESULT KIND NAME: COMMAND" without "narwhal" and --repo
	texts []string // parts of the files' descriptions and of the messages
	ready bool
}

// checklistActions is the repository acme/actions.
var checklistActions = map[string]string{
	"engine/action.yml": "runs: {using: composite, steps: [{run: docker run alpine, shell: sh}]}",
	"swap/action.yml":   "runs: {using: composite, steps: [{run: sudo swapoff -a, shell: sh}]}",
	"scan/action.yml":   "runs: {using: composite, steps: [{uses: github/codeql-action/upload-sarif@v3}]}",
	".github/workflows/ship.yml": `on: {workflow_call: {secrets: {KEY: {}}, inputs: {sign: {type: boolean}}}}
jobs:
  ship: {runs-on: linux, steps: [{run: "a ${{ secrets.KEY }} ${{ vars.REGION }}"}]}
  sign: {if: inputs.sign, runs-on: linux, environment: signing, steps: [{run: a}]}`,
}

func ciWorkflow(text string) map[string]string { return map[string]string{"ci.yml": text} }

var checklistCases = []checklistCase{{
	name: "events", ready: true,
	files: map[string]string{"skipped.yml": "invalid", "ci.yml": `on:
  push: {branches: [main, "release/**"], tags: ["v[0-9]+.[0-9]+"], paths: [src/**]}
  pull_request: {types: [opened, closed]}
  merge_group:
  schedule: [{cron: "0 1 * * *"}]
  workflow_dispatch: {inputs: {count: {type: number, required: true}}}
  release: {types: [published]}
  issue_comment:
  workflow_run: {workflows: [Other]}
  discussion:
jobs:
  test: {runs-on: ubuntu-latest, steps: [{uses: actions/checkout@v4}, {uses: actions/attest@v1}]}
  windows: {runs-on: windows-latest, steps: [{run: "${{ secrets.UNUSED }} ${{ vars.UNUSED }}"}]}`},
	settings: map[string]string{"skip-workflows": "skipped.yml"},
	texts: []string{
		"[push main push release/** tag v[0-9]+.[0-9]+ pull_request pull_request closed merge_group schedule " +
			"workflow_dispatch release issue_comment workflow_run] [ci/test]",
		"discussion is not supported", "job ci/windows:", "a step of ci/test: actions/attest", "skip-workflows turns it off",
	},
}, {
	name: "conditions",
	files: ciWorkflow(`on: [push, pull_request]
jobs:
  a: {runs-on: linux, steps: [{run: "${{ secrets.PAT || 'none' }} ${{ vars.set }}"}]}
  matrix:
    needs: a
    strategy: {matrix: "${{ fromJSON(needs.a.outputs.all) }}"}
    runs-on: x-${{ matrix.os }}
    steps: [{run: "${{ secrets.AFTER_OUTPUT }}"}]
  alarm: {needs: a, if: failure(), runs-on: linux, steps: [{run: "${{ secrets.CHAT }}"}]}
  label:
    if: contains(github.event.pull_request.labels.*.name, 'e2e')
    runs-on: ${{ vars.RUNNER }}
    steps: [{run: "${{ secrets.LABELED }}"}]
  never: {if: "github.repository == 'a/b'", runs-on: linux, steps: [{run: "${{ secrets.UNUSED }}"}]}`),
	settings: map[string]string{"var.SET": "1"},
	items: []string{
		"failure secret AFTER_OUTPUT: secret set AFTER_OUTPUT", "failure secret CHAT: secret set CHAT",
		"failure secret LABELED: secret set LABELED", "warning secret PAT: secret set PAT",
		"failure variable RUNNER: config set var.RUNNER VALUE", "warning job ci/never: ",
	},
}, {
	name: "alternatives",
	files: ciWorkflow(`on: push
jobs:
  a:
    runs-on: linux
    steps:
      - run: ${{ vars.SET || vars.SECOND || vars.THIRD }} ${{ vars.UNSET || vars.LAST }} ${{ vars.FAST && '-O' || '' }}
      - if: success() && !vars.OFF
        run: a
      - if: github.ref_type == 'branch' && vars.ON
        run: a
      - if: fromJSON(vars.PARSED)
        run: a`),
	settings: map[string]string{"var.SET": "1"},
	items: []string{
		"warning variable FAST: config set var.FAST VALUE", "failure variable LAST: config set var.LAST VALUE",
		"warning variable OFF: config set var.OFF VALUE", "warning variable ON: config set var.ON VALUE",
		"failure variable PARSED: config set var.PARSED VALUE", "warning variable SECOND: config set var.SECOND VALUE",
		"warning variable THIRD: config set var.THIRD VALUE", "warning variable UNSET: config set var.UNSET VALUE",
	},
}, {
	name: "names",
	files: ciWorkflow(`on: push
jobs:
  a: {runs-on: linux, steps: [{run: "${{ secrets.MATRIX_TOKEN }} ${{ vars.CI }} ${{ vars.a-b }} ${{ secrets['QUOTED'] }}"}]}
  b: {runs-on: linux, steps: [{run: "${{ secrets[format('KEY_{0}', github.ref_name)] }}"}]}`),
	items: []string{
		"failure secret MATRIX_TOKEN: secret set matrix_token", "failure secret QUOTED: secret set QUOTED",
		"failure variable A-B: ", "failure variable CI: config set var.ci VALUE", "warning secret of ci/b: ",
	},
}, {
	name: "dispatch", noApp: true,
	files: ciWorkflow(`on: {push: {branches: [main]}}
jobs: {a: {runs-on: linux, permissions: {actions: write, contents: write}, steps: [{run: a}]}}`),
	items: []string{"failure grant actions=write: config set token-permissions 'read,actions=write:protected'"},
}, {
	name: "hosted-permissions",
	files: ciWorkflow(`on: push
permissions: {security-events: write, attestations: write}
jobs: {scan: {runs-on: linux, steps: [{run: scan}, {uses: github/codeql-action/upload-sarif@v3}]}}`),
	items: []string{
		"failure grant attestations=write: config set token-permissions 'read,attestations=write'",
		"warning grant the token's permission security-events: write: ",
	},
}, {
	name: "default-permissions", ready: true,
	files: ciWorkflow(`on: push
jobs:
  tag: {runs-on: linux, steps: [{run: git push --tags}]}
  own: {runs-on: linux, permissions: {contents: read}, steps: [{run: git push mirror}]}`),
	items: []string{"warning grant permissions: "},
	texts: []string{"[ci/tag]"},
}, {
	name: "build-cache", ready: true,
	files: map[string]string{"ci.yml": `on: push
jobs:
  go: {runs-on: linux, steps: [{run: "cd api\ngo test ./..."}]}
  rust: {runs-on: linux, container: rust, env: {RUSTC_WRAPPER: sccache, SCCACHE_GHA_ENABLED: true}, steps: [{run: cargo test}]}
  web: {runs-on: linux, steps: [{run: npx turbo run build}]}`,
		"narwhal.yml": `jobs:
  app: {steps: [{command: ./gradlew build}]}
  c: {build_cache: [], steps: [{command: make CC="ccache gcc"}]}`},
	items: []string{"warning setting build-cache: config set build-cache 'go,gradle,turbo'"},
	texts: []string{"[ci/go app ci/web]", "NARWHAL_GRADLE_INIT"},
}, {
	name: "build-cache-declined", ready: true,
	files:    ciWorkflow("on: push\njobs: {a: {runs-on: linux, steps: [{run: go test ./...}]}}"),
	settings: map[string]string{"build-cache": "none"},
}, {
	name: "obstacles", ready: true,
	files: ciWorkflow(`on: push
jobs:
  db: {runs-on: linux, steps: [{run: sudo systemctl start mysql}, {run: gh pr list}, {run: rustup update}]}
  own: {runs-on: linux, container: rust, steps: [{run: rustup update}]}
  bsd: {runs-on: linux, steps: [{run: vagrant up}]}
  swap:
    runs-on: linux
    strategy: {matrix: {disk: [small, large]}}
    steps: [{uses: acme/actions/swap@main, if: "matrix.disk == 'small'"}, {run: snap list, if: "matrix.disk == 'none'"}]
  scan: {runs-on: linux, steps: [{uses: acme/actions/scan@main}]}
  ship: {runs-on: linux, permissions: {id-token: write}, steps: [{run: uv publish}]}`),
	items: []string{
		"warning grant ID tokens and secrets in Vault: ", "warning step systemctl: ", "warning step rustup: ",
		"warning step vagrant up: ", "warning step swapoff: ", "warning step uv publish: ",
	},
	texts: []string{
		"setting runs-on [ci/db]", `"job=ci/bsd skip"`, "'github-hosted' [ci/swap]",
		"a step of ci/scan: github/codeql-action/upload-sarif",
	},
}, {
	name:  "privileged",
	files: ciWorkflow("on: push\njobs: {a: {runs-on: linux, steps: [{run: docker run --privileged a}]}}"),
	items: []string{
		"failure grant engine: config set capabilities engine", "failure node capability: ", "warning step docker run --privileged: ",
	},
}, {
	name: "environments",
	files: map[string]string{"ci.yml": `on: [push, pull_request]
jobs:
  any: {runs-on: linux, environment: staging, steps: [{run: a}]}
  preview: {if: "github.event_name == 'pull_request'", runs-on: linux, environment: preview, steps: [{run: a}]}`,
		"release.yml": `on: push
jobs:
  ship:
    if: startsWith(github.ref, 'refs/tags/v')
    runs-on: linux
    environment: production
    steps: [{run: "${{ secrets.KEY }}"}]
  other: {if: "github.event.action == 'published'", runs-on: linux, environment: unused, steps: [{run: a}]}`,
		"manual.yml": `on: {workflow_dispatch: {inputs: {to: {type: choice, options: [eu, us]}, free: {required: true}}}}
jobs:
  chosen: {runs-on: linux, environment: "${{ inputs.to }}", steps: [{run: a}]}
  free: {runs-on: linux, environment: "${{ inputs.free }}", steps: [{run: a}]}`},
	items: []string{
		"failure environment eu: environment set eu",
		"failure environment preview: environment set preview --refs 'protected,refs/pull/**'",
		"failure environment production: environment set production --refs 'protected,refs/tags/v**'",
		"failure environment staging: environment set staging", "failure environment us: environment set us",
		"warning environment of manual/free: ", "failure secret KEY: secret set KEY --environment production",
		"warning job ci/any: ", "warning job release/other: ",
	},
}, {
	name: "runners",
	files: ciWorkflow(`on: push
jobs:
  last: {needs: ship, runs-on: linux, steps: [{run: "${{ secrets.UNUSED }}"}]}
  odd: {runs-on: "-a'; ubuntu-* image=$(x)", steps: [{run: a}]}
  train: {runs-on: [self-hosted, GPU], steps: [{run: a}]}
  ship: {needs: train, runs-on: linux, steps: [{run: a}]}
  deploy: {runs-on: web-server, environment: production, steps: [{run: a}]}
  large: {runs-on: large, steps: [{run: a}]}`),
	settings: map[string]string{"runs-on": "large cpu=64"},
	items: []string{
		"failure label -a'; ubuntu-* image=$(x): config set runs-on '?a???ubuntu-??image???x? label.?a???ubuntu-??image???x?=' --add",
		"failure label gpu: config set runs-on 'gpu skip' --add",
		"failure label web-server: config set runs-on 'web-server skip' --add",
		"failure job ci/last: config set runs-on 'job=ci/last skip' --add",
		"failure job ci/ship: config set runs-on 'job=ci/ship skip' --add", "failure node cpu: ",
	},
	texts: []string{"job ci/train: once you add its rule", "job ci/ship: once you add its rule"},
}, {
	name: "remote",
	files: ciWorkflow(`on: {push: {branches: [main]}}
jobs:
  engine: {runs-on: linux, steps: [{uses: acme/actions/engine@main}]}
  typo: {runs-on: linux, steps: [{uses: acme/actions/engine@v9}]}
  call: {uses: acme/actions/.github/workflows/ship.yml@main, secrets: {KEY: "${{ secrets.OUTER }}"}}`),
	settings: map[string]string{"capabilities": "gpus"},
	items: []string{
		"failure grant engine: config set capabilities 'gpus,engine:protected'", "failure file .github/workflows/ci.yml:4:34: ",
		"failure secret OUTER: secret set OUTER", "failure variable REGION: config set var.REGION VALUE",
		"failure node capability: ", "warning job ci/call/sign: ",
	},
	texts: []string{"--allow engine", `no tag or branch "v9"`},
}, {
	name: "socket",
	files: ciWorkflow(`on: push
jobs:
  a: {runs-on: linux, container: {image: a, volumes: ["/var/run/docker.sock:/var/run/docker.sock"]}, steps: [{run: make}]}`),
	items: []string{"failure grant engine: config set capabilities engine", "failure node capability: "},
}, {
	name:     "forbidden",
	files:    ciWorkflow("on: push\njobs: {a: {runs-on: linux, steps: [{uses: acme/actions/engine@main}]}}"),
	settings: map[string]string{"allow-actions": "actions/*"},
	items:    []string{"failure grant github.com/acme/actions: config set allow-actions github.com/acme/actions --add"},
}, {
	name: "image", ready: true,
	files: ciWorkflow(`on: release
permissions: {contents: write, packages: write, id-token: write}
jobs:
  image: {runs-on: linux, steps: [{uses: docker/build-push-action@v6, with: {push: true, tags: ghcr.io/a/b}}]}`),
	items: []string{
		"failure grant image-build: config set capabilities image-build",
		"failure grant contents=write, packages=write: config set token-permissions 'read,contents=write,packages=write'",
		"failure secret ghcr.io: registry set ghcr.io --username USER", "warning grant ID tokens and secrets in Vault: ",
		"failure node capability: ",
	},
}, {
	name: "pipeline", ready: true,
	files: map[string]string{"ci.yml": "invalid", "narwhal.yml": `jobs:
  test: {steps: [{command: a}]}
  ship: {when: {tag: "r-*"}, environment: production, secrets: [KEY], labels: {zone: eu}, steps: [{command: a}]}`},
	settings: map[string]string{"workflows": "false"},
	checks:   []forgetest.RequiredCheck{{Name: "narwhal/pull_request"}, {Name: "narwhal/pull_request/test"}},
	items: []string{
		"failure environment production: environment set production --refs 'protected,refs/tags/r-*'",
		"failure secret KEY: secret set KEY --environment production", "failure node labels: ",
	},
	texts: []string{"the setting workflows is off", "zone=eu"},
}, {
	name:  "invalid",
	files: map[string]string{"ci.yml": "on: push\njobs: 3", "narwhal.yml": "image: ${IMAGE}\nsteps: [{command: a}]"},
	items: []string{"failure variable IMAGE: config set var.IMAGE VALUE", "failure file .github/workflows/ci.yml:2:7: "},
}, {
	name: "checks", ready: true,
	files: map[string]string{"ci.yml": `on: pull_request
jobs:
  test: {strategy: {matrix: {os: [linux, windows]}}, runs-on: "${{ matrix.os }}", steps: [{run: a}]}`,
		"push.yml": "on: push\njobs: {lint: {runs-on: linux, steps: [{run: a}]}, b: {name: 🚀, runs-on: linux, steps: [{run: a}]}}",
		"main.yml": "on: {push: {branches: [main]}}\njobs: {ship: {runs-on: linux, steps: [{run: a}]}}"},
	checks: []forgetest.RequiredCheck{
		{Name: "lint"}, {Name: "ship", AppID: forgetest.NewApp().ID}, {Name: "test (windows)", AppID: forgetest.ActionsAppID},
		{Name: "test (linux)", AppID: forgetest.ActionsAppID, Ruleset: 7}, {Name: "🚀", Ruleset: 7},
	},
	items: []string{"failure check ship: ", "warning check test (windows): ", "failure check test (linux): ", "failure check 🚀: "},
	texts: []string{"/acme/checks/rules/7", "keep it at GitHub Actions"},
}}

// TestChecklist asks a witness, so that another node plans.
func TestChecklist(t *testing.T) {
	needs.Time(t)
	nodes := testnode.Start(t, 2, func(cfg *node.Config) {
		if cfg.Name == "n1" {
			cfg.Cluster.Role = cluster.RoleVoterOnly
		}
	})
	fake := &forgetest.Forge{Kind: "github", App: forgetest.NewApp(), Public: []string{"acme/actions"}}
	fake.Projects = slices.Clone(fake.Public)
	for _, tt := range checklistCases {
		fake.Projects = append(fake.Projects, "acme/"+tt.name)
	}
	fake.Start(t).Commit(t, "acme/actions", "main", checklistActions)

	fx := &connectFixture{Forge: fake, c: nodes.Nodes[0].Client(t)}
	fx.connectApp(t)
	must(t, fx.c.SetSetting(t.Context(), "", "action-mirrors", "github.com="+fake.URL))
	must(t, fx.c.SetSetting(t.Context(), "", "workflows", "true"))

	for _, tt := range checklistCases {
		t.Run(tt.name, func(t *testing.T) { tt.run(t, fx) })
	}
	if ids := buildIDs(t, fx.c); len(ids) > 0 {
		t.Errorf("the checklists have added the builds %v", ids)
	}
}

func (tt checklistCase) run(t *testing.T, fx *connectFixture) {
	repo, files := "acme/"+tt.name, make(map[string]string)
	for name, text := range tt.files {
		if name != "narwhal.yml" {
			name = ".github/workflows/" + name
		}
		files[name] = text
	}

	fake, url := fx.Forge, repo
	if tt.noApp {
		fake = (&forgetest.Forge{Kind: "gitea", Projects: []string{repo}, Public: []string{repo}}).Start(t)
		url = fake.CloneURL(repo)
	}
	fake.Commit(t, repo, "main", files)
	fake.RequireChecks(repo, tt.checks...)
	_, err := fx.c.AddRepo(t.Context(), api.NewRepo{CloneURL: url, RepoOptions: api.RepoOptions{Settings: tt.settings}})
	must(t, err)

	list, err := fx.c.Checklist(t.Context(), repo)
	must(t, err)

	var items []string
	for _, it := range list.Items {
		command := strings.TrimSuffix(strings.TrimPrefix(it.Command, "narwhal "), " --repo "+repo)
		items = append(items, fmt.Sprintf("%s %s %s: %s", it.Result, it.Kind, it.Name, command))
	}
	if !slices.Equal(items, tt.items) || list.Ready != tt.ready {
		t.Errorf("ready = %t with\n%s\nwant %t with\n%s\nin %v",
			list.Ready, strings.Join(items, "\n"), tt.ready, strings.Join(tt.items, "\n"), list)
	}
	for _, text := range tt.texts {
		if !strings.Contains(fmt.Sprint(list), text) {
			t.Errorf("%q is missing from %v", text, list)
		}
	}
}
