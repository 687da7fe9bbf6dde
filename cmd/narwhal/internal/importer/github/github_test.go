package github

import (
	"errors"
	"math/rand/v2"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/pipeline"
)

// convert converts workflows, and checks that the output passes lint. The only valid error is a draft.Problem.
func convert(t testing.TB, workflows ...string) (*draft.Pipeline, draft.Result, error) {
	t.Helper()
	var files []source.File
	for i, text := range workflows {
		files = append(files, source.File{Name: ".github/workflows/" + string(rune('a'+i)) + ".yml",
			Data: []byte(text)})
	}
	var result draft.Result
	p, err := Convert(repository(), files)
	if err == nil {
		result, err = draft.Render(p, []string{files[0].Name})
	}
	if err != nil {
		if problem := (draft.Problem{}); !errors.As(err, &problem) {
			t.Fatalf("error without a position: %v\n%s", err, workflows[0])
		}
		return nil, result, err
	}
	if _, err := pipeline.Read("narwhal.yml", result.YAML, pipeline.Options{}); err != nil {
		t.Fatalf("the output does not pass lint: %v\n%s", err, result.YAML)
	}
	return p, result, nil
}

// oneJob returns a workflow in which the job's keys start in line 5.
func oneJob(on string, keys ...string) string {
	return "on: " + on + "\njobs:\n  j:\n    runs-on: ubuntu-latest\n    " + strings.Join(keys, "\n    ") + "\n"
}

func steps(all ...string) string { return "steps: [{" + strings.Join(all, "}, {") + "}]" }

var complete = []struct {
	name, workflow string
	want           []string // for expectOutput
}{
	{"branches exclude tags", oneJob("{push: {branches: [main], paths-ignore: ['**.md']}}", steps("run: x")),
		[]string{`when: {event: push, branch: main, path: "!**.md"}`, "clone: {skip: true}", "timeout: 6h"}},
	{"push includes tags", oneJob("push", steps("run: a | b")), []string{"event: [push, tag]", "set +o pipefail"}},
	{"job condition", oneJob("[push, pull_request]", "if: github.ref == 'refs/heads/main'", steps("run: x")),
		[]string{"when: {event: push, branch: main}"}},
	{"always", oneJob("push", steps("run: x", "run: y, if: always()", "run: z, if: '!cancelled()'")),
		[]string{"status: [success, failure, canceled, timeout]", "when: always"}},
	{"versions", oneJob("push", "strategy: {matrix: {node: [18.x, lts/*]}}",
		steps("uses: actions/setup-node@v4, with: {node-version: '${{ matrix.node }}'}", "run: npm test")),
		[]string{`node: ["18", lts]`, "image: node:${matrix.node}", "fail_fast: true"}},
	{"version file", oneJob("push", steps("uses: actions/setup-node@v4, with: {node-version-file: .nvmrc}", "run: x")),
		[]string{"image: node:20.1.0"}},
	{"two toolchains", oneJob("push", steps("uses: actions/setup-go@v5, with: {go-version: 1.22.x}",
		"run: sudo npm ci")),
		[]string{"image: node:lts", "image: golang:1.22", "dependencies: [sudo]"}},
	{"code in a matrix", oneJob("push", "strategy: {matrix: {do: [a && b, c]}}", steps("run: '${{ matrix.do }}'")),
		[]string{"command: a && b", "command: c", "-matrix:"}},
	{"exclude and include", oneJob("push", "strategy: {matrix: {a: [1, 2], b: [p, q], exclude: [{a: 1, b: p}], "+
		"include: [{a: 2, c: z}]}}", steps("run: 'x ${{ matrix.a }} ${{ matrix.b }} ${{ matrix.c }}'")),
		[]string{`{a: "1", b: q, c: ""}`, `{a: "2", b: p, c: z}`, `-{a: "1", b: p`}},
	{"secrets", oneJob("push", steps("run: 'x ${{ secrets.a }}', env: {T: '${{ secrets.B }}'}")),
		[]string{"T: {from_secret: B}", "SECRET_A: {from_secret: A}", "x ${SECRET_A}"}},
	{"service", oneJob("push", `services: {db: {image: pg, ports: ['1:2'], options: '--health-cmd "a b"'}}`,
		steps("run: x")),
		[]string{"ready: {command: a b", "TCP-LISTEN:1,fork,reuseaddr TCP:db:2"}},
	{"cache", oneJob("push", steps("run: x",
		`uses: actions/cache@v4, with: {path: d, key: "${{ runner.os }}-${{ hashFiles('a') }}"}`)),
		[]string{"key: Linux-${checksum:a}"}},
	{"artifact", oneJob("push", steps("run: x", "uses: actions/upload-artifact@v4, if: failure(), with: {path: log}")),
		[]string{"paths: [log]", "when: on_failure"}},
	{"image", oneJob("[push, pull_request]", steps("uses: docker/metadata-action@v5, id: m, with: {images: A/b}",
		`uses: docker/build-push-action@v6, with: {tags: "${{ steps.m.outputs.tags }}", `+
			`push: "${{ github.event_name != 'pull_request' }}"}`)),
		[]string{"a/b:${NARWHAL_BRANCH}", "a/b:latest", "a/b:pr-${NARWHAL_PULL_REQUEST}", "push: true"}},
	{"installers", oneJob("push", steps("uses: snok/install-poetry@v1, with: {virtualenvs-in-project: true}")),
		[]string{"image: python:", "poetry config virtualenvs.in-project true"}},
	{"composer", oneJob("push", steps("uses: ramsey/composer-install@v3, with: {dependency-versions: lowest}")),
		[]string{"image: php:", "composer update --prefer-lowest"}},
	{"semver", oneJob("{push: {tags: [v*]}}", steps(
		"uses: docker/metadata-action@v5, id: m, with: {images: '${{ vars.IMAGE }}', "+
			"tags: 'type=semver,pattern={{version}}'}",
		`uses: docker/build-push-action@v6, with: {tags: "${{ steps.m.outputs.tags }}", push: true}`)),
		[]string{"${needs.variables.outputs.IMAGE}:${needs.variables.outputs.version}"}},
	{"concurrency", "concurrency: {group: 'ci-${{ github.head_ref || github.ref }}', cancel-in-progress: true}\n" +
		oneJob("[push, pull_request]", steps("run: x")), []string{"${NARWHAL_REPO}/ci-${NARWHAL_REF}"}},
}

// expectOutput checks that a workflow is converted completely. A text that starts with "-" must not be in the output.
func expectOutput(t *testing.T, workflow string, texts ...string) {
	t.Helper()
	_, result, err := convert(t, workflow)
	if err != nil || len(result.Problems) > 0 {
		t.Errorf("%s\nerror %v, problems %v", workflow, err, result.Problems)
		return
	}
	for _, want := range texts {
		text, absent := strings.CutPrefix(want, "-")
		if strings.HasPrefix(want, "--") { // a flag
			text, absent = want, false
		}
		if strings.Contains(string(result.YAML), text) == absent {
			t.Errorf("want %q in:\n%s", want, result.YAML)
		}
	}
}

func TestComplete(t *testing.T) {
	for _, c := range complete {
		t.Run(c.name, func(t *testing.T) { expectOutput(t, c.workflow, c.want...) })
	}
}

// unsupported lists keys of a job that must be reported.
var unsupported = []string{
	steps("uses: acme/deploy@v1"),
	steps("uses: actions/checkout@v4, with: {repository: a/b}"),
	steps("uses: actions/setup-python@v5, with: {python-version: graalpy-24}"),
	steps("uses: docker/build-push-action@v6, with: {load: true}"),
	steps("uses: pypa/gh-action-pypi-publish@release/v1"),
	steps("uses: step-security/harden-runner@v2, with: {egress-policy: block}"),
	steps("uses: docker/login-action@v3, with: {registry: public.ecr.aws}"),
	steps("uses: ./missing"),
	steps("uses: ./loop"),
	steps("uses: ./script"),
	steps("uses: ./cleanup"),
	steps("uses: ./greet, continue-on-error: true"),
	steps("uses: ./greet, with: {unknown: 1}"),
	steps("run: ./ci.sh"),
	steps("run: 'echo ::add-mask::a'"),
	steps("run: cat $GITHUB_EVENT_PATH"),
	steps("run: x, shell: pwsh"),
	steps("run: x, if: github.event.pull_request.draft"),
	steps(`run: "cat <<'E'\n${{ github.head_ref }}\nE"`),
	steps("run: 'print(${{ github.sha }})', shell: python"),
	steps("run: sudo systemctl start mysql"),
	steps("run: x, colour: red"),
	"permissions: {id-token: write}\n    " + steps("run: x"),
}

func TestUnsupportedKeysFailTheJob(t *testing.T) {
	for _, keys := range unsupported {
		_, result, err := convert(t, oneJob("pull_request", keys))
		if err != nil || !slices.ContainsFunc(result.Problems, func(p draft.Problem) bool { return p.Pos.Line == 5 }) {
			t.Errorf("%s: error %v, problems %v; want a problem in line 5", keys, err, result.Problems)
		}
	}
}

func TestOnlyTheWindowsPartOfAMatrixFails(t *testing.T) {
	p, _, err := convert(t, strings.Replace(oneJob("push", "strategy: {matrix: {os: [ubuntu-latest, windows-2022]}}",
		steps("run: x")), "ubuntu-latest", "${{ matrix.os }}", 1))
	if err != nil || len(p.Jobs) != 2 || len(p.Job("j-ubuntu-latest").Problems) > 0 ||
		len(p.Job("j-windows-2022").Problems) != 1 {
		t.Fatalf("error %v, pipeline %+v", err, p)
	}
}

func TestScheduleStartsOnlyItsWorkflow(t *testing.T) {
	_, result, err := convert(t, oneJob("{schedule: [{cron: 0 1 * * *}]}", steps("run: x")),
		oneJob("workflow_dispatch", steps("run: y")))
	for _, want := range []string{"inputs: {workflow: a}", "{event: schedule, env: {IF_INPUTS_WORKFLOW: a}}",
		"{event: manual, env: {IF_INPUTS_WORKFLOW: b}}"} {
		if err != nil || !strings.Contains(string(result.YAML), want) {
			t.Errorf("error %v; want %q in:\n%s", err, want, result.YAML)
		}
	}
}

// TestValuesStayData runs converted scripts with a branch name that is shell code.
func TestValuesStayData(t *testing.T) {
	const branch = `a'b"$(exit);*`
	for script, want := range map[string]string{
		`echo "${{ github.head_ref }}"`:                                 branch,
		"# it's\necho '<${{ github.head_ref }}>'":                       "<" + branch + ">",
		`echo "$(echo '${{ github.head_ref }}')"`:                       branch,
		"cat <<E\n'${{ github.head_ref }}'\nE":                          "'" + branch + "'",
		`echo ${{ startsWith(github.head_ref, 'a''b') && 'y' || 'n' }}`: "y",
		`echo ${{ contains(github.head_ref, '**') && 'y' || 'n' }}`:     "n",
		`echo ${{ github.event_name }} ${{ format('{0}{{', 1 < '2') }}`: "pull_request true{",
		`echo ${{ contains(fromJSON('["PUSH"]'), github.event_name) }}`: "false",
	} {
		p, result, err := convert(t, oneJob("[push, pull_request]", "steps:", "- run: |",
			"    "+strings.ReplaceAll(script, "\n", "\n        ")))
		if err != nil || len(result.Problems) > 0 {
			t.Fatalf("%s: error %v, problems %v", script, err, result.Problems)
		}
		cmd := exec.Command("sh", "-ec", join(p.Jobs[0].Steps[len(p.Jobs[0].Steps)-1].Commands, "\n").String())
		cmd.Env = append(os.Environ(), "NARWHAL_EVENT=pull_request", "NARWHAL_SOURCE_BRANCH="+branch)
		if out, err := cmd.CombinedOutput(); err != nil || string(out) != want+"\n" {
			t.Errorf("%s: got %q, %v; want %q\n%s", script, out, err, want, result.YAML)
		}
	}
}

func seeds(t testing.TB) []string {
	data, err := os.ReadFile("testdata/values.yml")
	if err != nil {
		t.Fatal(err)
	}
	all := []string{string(data), oneJob("push", steps("uses: ./greet, with: {node: 20}")),
		"on: push\njobs: {c: {" + callReusable + ", with: {deploy: true}, secrets: inherit}}"}
	for _, c := range complete {
		all = append(all, c.workflow)
	}
	for _, keys := range unsupported {
		all = append(all, oneJob("pull_request", keys))
	}
	return all
}

func TestMutatedWorkflowsLintOrAreRejected(t *testing.T) {
	random, all, converted := rand.New(rand.NewPCG(1, 2)), seeds(t), 0
	var words []string
	for _, seed := range all {
		words = append(words, strings.Fields(seed)...)
	}
	words = append(words, "", "~", "[]", "{}", "''", "'${{'", "'${{ matrix }}'", "'${{ env.X }}'", `"\0"`, "*a", "&a")
	for range 400 {
		parts := strings.Split(all[random.IntN(len(all))], " ")
		i := random.IntN(len(parts))
		for parts[i] == "" { // a word in the indentation only breaks the YAML
			i++
		}
		parts[i] = words[random.IntN(len(words))] + parts[i][len(strings.TrimRight(parts[i], ",}]\n")):]
		if _, _, err := convert(t, strings.Join(parts, " ")); err == nil {
			converted++
		}
	}
	if converted < 100 {
		t.Errorf("only %d mutations were converted", converted)
	}
}

func FuzzConvert(f *testing.F) {
	for _, seed := range seeds(f) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, workflow string) { _, _, _ = convert(t, workflow) })
}

func TestWorkflowThatIsCommentedOut(t *testing.T) {
	p, result, err := convert(t, "# on: push\n\n", oneJob("push", steps("run: x")))
	if err != nil || len(result.Problems) > 0 || len(p.Jobs) != 1 {
		t.Errorf("error %v, problems %v, pipeline %+v", err, result.Problems, p)
	}
}
