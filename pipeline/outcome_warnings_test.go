package pipeline

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// expectWarnings checks that the files have a warning at each ▸ and nowhere else, and that the first contains want.
// STEPS stands for a list of steps.
func expectWarnings(t *testing.T, want string, files memoryTree) {
	t.Helper()
	tree := memoryTree{}
	var positions, got []string
	for name, text := range files {
		text = strings.ReplaceAll(text, "STEPS", "steps: [{command: x}]")
		for i, line := range strings.Split(text, "\n") {
			if before, _, marked := strings.Cut(line, "▸"); marked {
				positions = append(positions, fmt.Sprintf("%s:%d:%d", name, i+1, len(before)+1))
			}
		}
		tree[name] = strings.ReplaceAll(text, "▸", "")
	}
	f, err := tree.read()
	if err != nil {
		t.Errorf("%q: %v", files, err)
		return
	}
	for _, w := range f.Warnings {
		got = append(got, fmt.Sprintf("%s:%d:%d", w.File, w.Line, w.Column))
	}
	slices.Sort(positions)
	if !slices.Equal(got, positions) || len(got) > 0 && !strings.Contains(f.Warnings[0].Message, want) {
		t.Errorf("%q:\ngot %q, want %q with %q", files, f.Warnings, positions, want)
	}
}

func TestIncludedTopLevelKeys(t *testing.T) {
	for _, setting := range []string{
		"when: {event: tag}", "image: node", "env: {A: b}", "secrets: [A]", "concurrency: acme/a", "timeout: 1m",
		"services: [{name: a, image: a}]", "clone: {skip: true}", "labels: {a: b}", "resources: auto", "retry: {max: 1}",
	} {
		const own, main = "\njobs: {own: {STEPS}}", "include: a.yml\njobs: {test: {%sSTEPS}}"
		expectWarnings(t, `also applies to job "test"`,
			memoryTree{"a.yml": "▸" + setting + own, "narwhal.yml": fmt.Sprintf(main, "")})
		for _, intended := range []memoryTree{
			{"a.yml": setting + "\njobs: {.template: {STEPS}, test: {priority: 1}}", "narwhal.yml": fmt.Sprintf(main, "")},
			{"a.yml": setting + own, "narwhal.yml": fmt.Sprintf(main, setting+", ")},
			{"a.yml": setting + own, "narwhal.yml": setting + "\n" + fmt.Sprintf(main, "")},
			{"a.yml": setting + own, "narwhal.yml": "include: a.yml\njobs: {own: {priority: 1}}"},
			{"a.yml": setting + own, "b.yml": setting + "\njobs: {b: {STEPS}}", "narwhal.yml": "include: [a.yml, b.yml]"},
		} {
			expectWarnings(t, "", intended)
		}
	}
}

func TestIncludesThatChangeOtherFiles(t *testing.T) {
	const a, b, both = "jobs: {a: {STEPS}}", "jobs: {b: {STEPS}}", "include: [a.yml, b.yml]"
	const main = "include: a.yml\njobs: {test: {STEPS}}"
	for _, test := range []struct {
		want  string
		files memoryTree
	}{
		{`job "b"`, memoryTree{"a.yml": "▸timeout: 1m\n" + a, "b.yml": b, "narwhal.yml": both}},
		{`job "test"`, memoryTree{"a.yml": "▸env: {A: a, B: b}\n" + a, "narwhal.yml": "env: {A: c}\n" + main}},
		{".narwhal/", memoryTree{"a.yml": "▸schedule: [{cron: '@daily'}]\n" + a, "narwhal.yml": main}},
		{`job "test"`, memoryTree{"d.yml": "▸image: x", "a.yml": "include: d.yml\n" + a, "narwhal.yml": main}},
		{"", memoryTree{"d.yml": "image: x", "a.yml": "include: d.yml\n" + a, "narwhal.yml": "include: [a.yml, d.yml]\n" + b}},
		{"", memoryTree{"d.yml": "image: x", "b.yml": b, "a.yml": "include: [d.yml, b.yml]", "narwhal.yml": main}},
		{`job "test"`, memoryTree{"a.yml": "▸image: x\n" + a, ".narwhal/p.yml": main, ".narwhal/q.yml": b}},
		{"replaces this one", memoryTree{"a.yml": "▸when: {event: tag}\n" + a, "narwhal.yml": "when: always\n" + main}},
		{"merged into one job", memoryTree{"a.yml": a, "narwhal.yml": "include: a.yml\njobs: {a: ▸{steps: [{command: y}]}}"}},
		{"merged into one job", memoryTree{"a.yml": a, "narwhal.yml": "include: a.yml\njobs: {.t: {STEPS}, a: ▸{extends: .t}}"}},
		{"", memoryTree{"a.yml": a, "narwhal.yml": "include: a.yml\njobs: {.t: {timeout: 1m}, a: {extends: .t}}"}},
		{"replace the steps", memoryTree{"a.yml": "STEPS", "narwhal.yml": "include: a.yml\nsteps: ▸[{command: y}]"}},
		{"template", memoryTree{
			"a.yml": "jobs: {.t: {image: a}, a: {extends: .t, STEPS}}", "b.yml": "jobs: {.t: ▸{image: b}, b: {STEPS}}",
			"narwhal.yml": both,
		}},
	} {
		expectWarnings(t, test.want, test.files)
	}
}

func TestOtherRepositoryThatChangesAJob(t *testing.T) {
	const lib, main = "ci/lib@v1:a.yml", "include: [{repo: ci/lib, ref: v1, path: a.yml}%s]\njobs: {deploy: %s}"
	for _, files := range []memoryTree{
		{lib: "jobs: {▸deploy: {allow_failure: true}}", "narwhal.yml": fmt.Sprintf(main, "", "{STEPS}")},
		{lib: "jobs: {.t: {STEPS}, ▸deploy: {secrets: [A]}}", "narwhal.yml": fmt.Sprintf(main, "", "{extends: .t}")},
		{
			lib: "jobs: {▸deploy: {env: {A: b}}}", "b.yml": "jobs: {deploy: {STEPS}}",
			"narwhal.yml": fmt.Sprintf(main, ", b.yml", "{priority: 1}"),
		},
		{lib: "jobs: {deploy: {STEPS}}", "narwhal.yml": fmt.Sprintf(main, "", "{priority: 1}")},
		{
			lib: "include: b.yml\njobs: {deploy: {priority: 1}}", "ci/lib@v1:b.yml": "jobs: {deploy: {STEPS}}",
			"narwhal.yml": fmt.Sprintf(main, "", "{extends: .t}, .t: {timeout: 1m}"),
		},
	} {
		expectWarnings(t, `changes job "deploy"`, files)
	}
}

func TestTagBehindAPinnedInclude(t *testing.T) {
	sha := strings.Repeat("a", 40)
	for _, refs := range [][2]string{{sha, "▸v1"}, {sha, sha}, {"v2", "v1"}} {
		inner := strings.TrimPrefix(refs[1], "▸")
		expectWarnings(t, "can still change", memoryTree{
			"narwhal.yml":                "include: {repo: ci/a, ref: " + refs[0] + ", path: a.yml}",
			"ci/a@" + refs[0] + ":a.yml": "include: {repo: ci/b, ref: " + refs[1] + ", path: b.yml}",
			"ci/b@" + inner + ":b.yml":   "STEPS",
		})
	}
}

// In a directory of pipelines, the top-level "when" also skips the jobs that have their own.
func TestIncludedWhenInDirectory(t *testing.T) {
	const tags, pushes = "when: {event: tag}", "when: {event: push}"
	jobs := func(name, when string) string { return fmt.Sprintf("\njobs: {%s: {STEPS, %s}}", name, when) }
	for _, test := range []struct{ want, included, main string }{
		{`also applies to job "test"`, "▸" + tags + jobs("a", ""), jobs("test", "")},
		{`also applies to job "test"`, "▸" + tags + jobs("a", ""), jobs("test", pushes)},
		{`also applies to job "test"`, "▸" + tags + jobs("a", ""), jobs("test", "when: manual")},
		{"replaces this one", "▸" + tags + jobs("a", "when: manual"), "\nwhen: always" + jobs("test", "")},
		{"", tags + jobs("a", ""), jobs("test", tags)},
		{"", "when: manual" + jobs("a", ""), jobs("test", pushes)},
	} {
		for _, name := range []string{"a.yml", ".narwhal/_a.yml"} {
			expectWarnings(t, test.want, memoryTree{name: test.included, ".narwhal/p.yml": "include: " + name + test.main})
		}
	}
}

func TestSharedConcurrencyGroups(t *testing.T) {
	for _, test := range []struct{ group, more, shared string }{
		{"${NARWHAL_REPO}/${NARWHAL_BRANCH}", "", "pull requests and tags"},
		{"${G}", "env: {G: '${H}', H: 'x${NARWHAL_BRANCH}'}", "pull requests and tags"},
		{"x${NARWHAL_BRANCH}${NARWHAL_PULL_REQUEST}", "", "tags"},
		{"${NARWHAL_SOURCE_BRANCH}", "", "tags"},
		{"x${NARWHAL_BRANCH}", "when: {branch: main}", "pull requests"},
		{"x${NARWHAL_BASE}", "when: {event: pull_request}", "pull requests"},
		{"x${NARWHAL_PULL_REQUEST}", "when: {event: '!tag'}", "branches"},
		{"x${NARWHAL_PULL_REQUEST}", "when: [{event: pull_request}, {branch: main}]", ""},
		{"x${NARWHAL_BRANCH}", "when: {event: [push, manual]}", ""},
		{"x${NARWHAL_BRANCH}", "when: {env: {NARWHAL_EVENT: push}}", ""},
		{"x${NARWHAL_TAG}", "when: {tag: 'v*'}", ""},
		{"x${NARWHAL_BRANCH}${NARWHAL_PULL_REQUEST}${NARWHAL_TAG}", "", ""},
		{"${NARWHAL_BRANCH}${NARWHAL_REF}", "", ""},
		{"${NARWHAL_REPO}/production", "", ""},
	} {
		mark := ""
		if test.shared != "" {
			mark = "▸"
		}
		group := fmt.Sprintf("concurrency: {group: %s'%s', cancel_in_progress: true, limit: 1}", mark, test.group)
		for _, text := range []string{group + "\njobs: {a: {STEPS}, b: {STEPS}}", "jobs: {a: {" + group + ", STEPS}}"} {
			expectWarnings(t, "different "+test.shared+",", memoryTree{"narwhal.yml": test.more + "\n" + text})
		}
	}
	expectWarnings(t, "", memoryTree{"narwhal.yml": "concurrency: {group: 'x/${NARWHAL_BRANCH}'}\nSTEPS"})
}

func TestGroupOfAllRepositories(t *testing.T) {
	for _, group := range []string{
		"▸production", "{group: ▸'ci-${NARWHAL_REF}', cancel_in_progress: true}", "▸'${NARWHAL_REF}/ci'",
		"'${NARWHAL_REPO}/production'", "'${G}'", "acme/production", "{group: lab, limit: 1}",
	} {
		text := "env: {G: '${NARWHAL_REPO}'}\nconcurrency: " + group + "\njobs: {a: {STEPS}, b: {STEPS}}"
		expectWarnings(t, "all repositories", memoryTree{"narwhal.yml": text})
	}
}

func TestIgnoredLister(t *testing.T) {
	for _, script := range []string{
		"▸go list ./... | grep -v e2e | narwhal split | xargs -r go test",
		"go test $(▸./list ${matrix.a} | narwhal split)",
		"narwhal split $(▸find . -name '*.rb') >mine",
		`echo "$(▸./list)" | narwhal split`,
		"go list ./... >all; narwhal split <all | xargs -r go test",
		"narwhal split tests/*.py | xargs -r pytest",
		"cat all | sort | narwhal split",
		"set -o pipefail; ./list | narwhal split",
	} {
		text := "jobs:\n a:\n  matrix: {a: [1]}\n  steps:\n  - command: |\n      " + script + "\n"
		expectWarnings(t, "write the list to a file", memoryTree{"narwhal.yml": text})
	}
	expectWarnings(t, "", memoryTree{"narwhal.yml": "shell: bash\nsteps: [{command: ./list | narwhal split}]"})
}

func TestSharedArtifactPaths(t *testing.T) {
	for _, test := range []struct{ command, path, need string }{
		{"cover $NARWHAL_PARALLEL_INDEX >c.txt", "c.txt", "▸test"},
		{"narwhal split a b | xargs -r test --out=c.txt", "c.txt", "▸test"},
		{"cover $NARWHAL_PARALLEL_INDEX >c.txt", "c.txt", "{job: test, artifacts: false}"},
		{"cover $NARWHAL_PARALLEL_INDEX; echo same >c.txt", "c.txt", "test"},
		{"cover $NARWHAL_PARALLEL_INDEX out", "out", "test"},
		{"cover $NARWHAL_PARALLEL_INDEX 1.txt", "${NARWHAL_PARALLEL_INDEX}.txt", "test"},
	} {
		expectWarnings(t, "gets only one", memoryTree{"narwhal.yml": fmt.Sprintf(
			"jobs:\n test: {parallel: 2, steps: [{command: %q}], artifacts: {paths: [%q]}}\n merge: {needs: [%s], STEPS}",
			test.command, test.path, test.need)})
	}
}
