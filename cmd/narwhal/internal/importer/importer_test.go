package importer

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/rogpeppe/go-internal/txtar"
	"pgregory.net/rapid"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/pipeline"
)

var rewrite = flag.Bool("rewrite", false, "update the golden files; review the diff afterwards")

type reporter interface {
	Helper()
	Fatalf(format string, args ...any)
}

// convertText converts a file whose name selects its format. It checks the invariants of every result.
func convertText(t reporter, repo fstest.MapFS, name, text string) (draft.Result, *pipeline.File, error) {
	t.Helper()
	file, err := source.Read(name, strings.NewReader(text))
	if err != nil {
		return draft.Result{}, nil, err
	}
	format, err := Detect(file)
	if err != nil {
		return draft.Result{}, nil, err
	}
	result, err := format.Convert(repo, []source.File{file})
	if err != nil {
		return result, nil, err
	}
	parsed, err := pipeline.Read("narwhal.yml", result.YAML, pipeline.Options{})
	if err != nil {
		t.Fatalf("the output is not valid: %v\n%s", err, result.YAML)
	}
	if len(result.Problems) > 0 && !bytes.Contains(result.YAML, []byte("- name: import-incomplete\n")) {
		t.Fatalf("problems %v have no failing step:\n%s", result.Problems, result.YAML)
	}
	return result, parsed, nil
}

func archives(t testing.TB) map[string]*txtar.Archive {
	paths, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(paths) == 0 {
		t.Fatalf("no archives; error %v", err)
	}
	all := map[string]*txtar.Archive{}
	for _, path := range paths {
		if all[path], err = txtar.ParseFile(path); err != nil {
			t.Fatal(err)
		}
	}
	return all
}

// TestGolden converts the first file of each archive completely. The last file is the expected output.
func TestGolden(t *testing.T) {
	for path, archive := range archives(t) {
		repo := fstest.MapFS{}
		for _, f := range archive.Files {
			repo[f.Name] = &fstest.MapFile{Data: f.Data}
		}
		input, want := archive.Files[0], &archive.Files[len(archive.Files)-1]
		windows := "\ufeff" + strings.ReplaceAll(string(input.Data), "\n", "\r\n")
		for _, text := range []string{string(input.Data), windows} {
			result, _, err := convertText(t, repo, input.Name, text)
			if err != nil || len(result.Problems) > 0 {
				t.Errorf("%s: error %v, problems %v", path, err, result.Problems)
			}
			if *rewrite {
				want.Data = result.YAML
				if err := os.WriteFile(path, txtar.Format(archive), 0o644); err != nil {
					t.Fatal(err)
				}
			} else if !bytes.Equal(result.YAML, want.Data) {
				t.Errorf("%s: got\n%s\nwant\n%s", path, result.YAML, want.Data)
			}
		}
	}
}

const (
	gitlabFile     = ".gitlab-ci.yml"
	woodpeckerFile = ".woodpecker.yml"
	droneFile      = ".drone.yml"
	gitlabJob      = "a:\n  script: [make]\n  "
	woodpeckerJob  = "steps: [{name: a, image: alpine, commands: [make]}]\n"
	droneJob       = "kind: pipeline\n" + woodpeckerJob
)

// TestProblems checks that input without an equivalent is reported at its line, and that its job cannot pass.
func TestProblems(t *testing.T) {
	const step = "steps:\n- name: a\n  image: alpine\n  "
	for _, test := range []struct {
		file, text string
		line       int
	}{
		{gitlabFile, gitlabJob + "allow_failure: true\n  scirpt: [x]", 4},
		{gitlabFile, gitlabJob + "artifacts: {reports: {dotenv: '*.env'}}", 3},
		{gitlabFile, gitlabJob + "image: $IMAGE\n  artifacts: {reports: {dotenv: a.env}}", 3},
		{gitlabFile, "a:\n  script: [make, /kaniko/executor --context . --no-push]", 2},
		{gitlabFile, "a:\n  script: [/kaniko/executor --context . --no-push --tar-path a.tar]", 2},
		{gitlabFile, "a:\n  script: ['/kaniko/executor --context . -d a:${V:-1}']", 2},
		{gitlabFile, "a:\n  script: [docker compose down, docker compose up -d, docker image rm old]", 1},
		{gitlabFile, "a:\n  script: [docker run -d app]\n  tags: [docker]", 1},
		{gitlabFile, "a:\n  script: [docker run -d app]\n  tags: [web]\n  image: docker", 1},
		{gitlabFile, "a:\n  script: [docker compose up -d]\n  tags: [web]", 1},
		{gitlabFile, "a:\n  script: ['docker run -d -v \"$PWD:/app\" app']\n  tags: [web]", 1},
		{gitlabFile, "a:\n  script: ['docker run -d --mount type=bind,src=./a,dst=/a app']\n  tags: [web]", 1},
		{gitlabFile, gitlabJob + "after_script:\n  - |\n    true\n    curl -H JOB-TOKEN:$CI_JOB_TOKEN", 6},
		{gitlabFile, gitlabJob + "extends: a", 3},
		{gitlabFile, gitlabJob + `rules: [if: $TOKEN == "a"]`, 1},
		{gitlabFile, gitlabJob + `rules: [if: $TOKEN =~ /^a+$/]`, 3},
		{gitlabFile, gitlabJob + "before_script: !reference [a, before_script]", 3},
		{gitlabFile, gitlabJob + "\ninclude: [{template: Go.gitlab-ci.yml}]", 4},
		{gitlabFile, gitlabJob + "\ninclude: ../outside.yml", 4},
		{gitlabFile, gitlabJob + "except: {changes: [docs/*]}", 1},
		{gitlabFile, gitlabJob + "image: NOT AN IMAGE", 1},
		{woodpeckerFile, step + "network_mode: host", 4},
		{woodpeckerFile, step + "volumes: [cache:/cache]", 4},
		{woodpeckerFile, step + "depends_on: [a]", 4},
		{woodpeckerFile, step + "depends_on: [b]\n- {name: b, image: alpine, when: {event: tag}}", 4},
		{woodpeckerFile, step + "depends_on: [{name: b, optional: true}]\n- {name: c, image: alpine}\n" +
			"- {name: b, image: alpine, when: {event: tag}}", 2},
		{droneFile, "kind: pipeline\n" + step + "commands: [exit 78]", 5},
		{woodpeckerFile, step + "commands: [echo $CI_NETRC_PASSWORD]", 4},
		{woodpeckerFile, woodpeckerJob + "services: [{name: web, image: node, commands: [npm start]}]", 2},
		{woodpeckerFile, woodpeckerJob + "services: [{name: db, image: redis, commands: [redis-server a.conf]}]", 2},
		{woodpeckerFile, step + "commands:\n  - |\n    cat <<'E'\n    ${CI_COMMIT_SHA}\n    E", 7},
		{woodpeckerFile, woodpeckerJob + "depends_on: [test]", 2},
		{droneFile, droneJob + "platform: {os: windows}", 3},
		{droneFile, droneJob + "---\nkind: template", 4},
	} {
		result, file, err := convertText(t, nil, test.file, test.text)
		if err != nil {
			t.Fatal(err)
		}
		if !slices.ContainsFunc(result.Problems, func(p draft.Problem) bool { return p.Pos.Line == test.line }) {
			t.Errorf("%s\nproblems %v, want one in line %d", test.text, result.Problems, test.line)
		}
		plan, err := file.Plan(pipeline.Facts{Event: "push", Branch: "main"})
		if err != nil {
			t.Fatal(err)
		}
		if job := plan.Jobs[0]; job.Skip != "" || job.AllowFailure || job.Steps[0].Name != "import-incomplete" {
			t.Errorf("%s\nthe first job can pass:\n%s", test.text, result.YAML)
		}
	}
}

func TestTooManyJobs(t *testing.T) {
	var text strings.Builder
	for i := range 3 {
		fmt.Fprintf(&text, "j%d: {script: [make], parallel: 100}\n", i)
	}
	if result, _, err := convertText(t, nil, gitlabFile, text.String()); err != nil || len(result.Problems) == 0 {
		t.Errorf("error %v, problems %v; want a problem", err, result.Problems)
	}
}

// TestTextStaysText checks that no value can inject YAML or a reference.
func TestTextStaysText(t *testing.T) {
	parts := append(strings.Fields(`$ { } ${ $${ ${NARWHAL_REPO} ${matrix.a} a 1 1e3 0x1 .5 null
		~ # : - ' " \ | & * ! [ , é 🚀`),
		" ", "\n", "\t", "\r", "\u2028", "\u0085")
	rapid.Check(t, func(t *rapid.T) {
		value := strings.Join(rapid.SliceOfN(rapid.SampledFrom(parts), 0, 6).Draw(t, "parts"), "")
		var p draft.Pipeline
		job := p.AddJob(value, draft.Pos{})
		job.Note(draft.Pos{}, value)
		job.Env.Set("V", draft.Lit(value))
		job.AddStep("").Commands = []draft.Text{"true"}
		result, err := draft.Render(&p, []string{value})
		if err != nil || len(result.Problems) > 0 {
			t.Fatalf("error %v, problems %v", err, result.Problems)
		}
		file, err := pipeline.Read("narwhal.yml", result.YAML, pipeline.Options{})
		if err != nil {
			t.Fatal(err)
		}
		plan, err := file.Plan(pipeline.Facts{Event: "push"})
		if err != nil || len(plan.Jobs) != 1 || plan.Jobs[0].Env["V"] != value {
			t.Fatalf("error %v; the value %q changed:\n%s", err, value, result.YAML)
		}
	})
}

// TestAnyInput changes the lines of valid files. The result must be a valid pipeline or an error that names the file.
func TestAnyInput(t *testing.T) {
	var inputs []txtar.File
	for _, archive := range archives(t) {
		inputs = append(inputs, archive.Files[0])
	}
	slices.SortFunc(inputs, func(a, b txtar.File) int { return bytes.Compare(a.Data, b.Data) })
	values := []string{"", "[]", "{}", "[[], {}, ~]", "{a: ~}", "''", "-1", "true", "'${'", "$$$A",
		"'!'", "/(/", "!reference []", "'${{ matrix }}'", "'${{ needs.*.result }}'", "'${{ env.A }}${{ inputs }}'"}
	rapid.Check(t, func(t *rapid.T) {
		input := rapid.SampledFrom(inputs).Draw(t, "input")
		lines := strings.Split(string(input.Data), "\n")
		for range 3 {
			i := rapid.IntRange(0, len(lines)-1).Draw(t, "line")
			if key, _, ok := strings.Cut(lines[i], ": "); ok {
				lines[i] = key + ": " + rapid.SampledFrom(values).Draw(t, "value")
			}
		}
		checkAnyInput(t, input.Name, strings.Join(lines, "\n"))
	})
}

func checkAnyInput(t reporter, name, text string) {
	if _, _, err := convertText(t, nil, name, text); err != nil && !strings.HasPrefix(err.Error(), name) {
		t.Fatalf("the error does not name the file: %v", err)
	}
}

func fuzzFormat(f *testing.F, name string) {
	for _, archive := range archives(f) {
		f.Add(string(archive.Files[0].Data))
	}
	f.Fuzz(func(t *testing.T, text string) { checkAnyInput(t, name, text) })
}

func FuzzGitHub(f *testing.F)     { fuzzFormat(f, githubFile) }
func FuzzGitLab(f *testing.F)     { fuzzFormat(f, gitlabFile) }
func FuzzWoodpecker(f *testing.F) { fuzzFormat(f, woodpeckerFile) }
func FuzzDrone(f *testing.F)      { fuzzFormat(f, droneFile) }
