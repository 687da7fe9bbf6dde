package github

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// sandbox runs the commands of converted jobs in a temporary directory.
type sandbox struct {
	t   *testing.T
	dir string
	env []string
}

func newSandbox(t *testing.T, env ...string) *sandbox {
	if _, err := exec.LookPath("bash"); err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	return &sandbox{t, dir, append(env, "PATH="+dir+":"+os.Getenv("PATH"), "NARWHAL_OUTPUT=outputs", "NARWHAL_ENV=env")}
}

// run converts a workflow completely, runs the steps of one job, and returns their output.
func (s *sandbox) run(workflow, job string) (output string) {
	s.t.Helper()
	p, result, err := convert(s.t, workflow)
	if err != nil || len(result.Problems) > 0 {
		s.t.Fatalf("error %v, problems %v", err, result.Problems)
	}
	for _, step := range p.Job(job).Steps {
		script := strings.ReplaceAll(join(step.Commands, "\n").String(), "/tmp/", s.dir+"/")
		output += s.shell(script, step.Env)
	}
	return output
}

func (s *sandbox) shell(script string, env draft.Env) string {
	s.t.Helper()
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir, cmd.Env = s.dir, append(strings.Split(s.read("env"), "\n"), s.env...)
	for _, v := range env {
		cmd.Env = append(cmd.Env, v.Name+"="+v.Value.String())
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.t.Fatalf("%s\n%v: %s", script, err, out)
	}
	return string(out)
}

func (s *sandbox) read(name string) string {
	data, _ := os.ReadFile(filepath.Join(s.dir, name)) // a missing file is empty
	return string(data)
}

func TestSetOutputCommand(t *testing.T) {
	got := newSandbox(t).run(oneJob("push", steps(`id: a, run: 'echo "::set-output name=v::a=b::c"; echo -n plain'`,
		`run: 'echo " ${{ steps.a.outputs.v }}"'`)), "j")
	if got != "plain a=b::c\n" {
		t.Errorf("got %q", got)
	}
}

func TestFilterWithRanges(t *testing.T) {
	for filter, tags := range map[string]map[string]string{
		`tags: ["v?[0-9]+.[0-9]+*", "!*-rc"]`: {"v1.20": "true", "1.2.3": "true", "1x2": "false", "1.2-rc": "false",
			"1.2/a": "false", "": "false"},
		`tags-ignore: ["[0-9]+"]`: {"12": "false", "v12": "true"},
	} {
		for tag, want := range tags {
			s := newSandbox(t, "NARWHAL_TAG="+tag)
			s.run(oneJob("{push: {"+filter+"}}", steps("run: x")), "variables")
			if got := s.read("outputs"); got != "matches="+want+"\n" {
				t.Errorf("%s with the tag %q: got %q, want %s", filter, tag, got, want)
			}
		}
	}
}

func TestImageTagsOfVersions(t *testing.T) {
	workflow := oneJob("{push: {tags: ['*']}}", steps(`uses: docker/metadata-action@v5, id: m, with: {images: a, `+
		`flavor: suffix=-x, tags: "type=ref,event=tag\n# comment\ntype=semver,pattern=v{{major}}"}`,
		`uses: docker/build-push-action@v6, with: {tags: "${{ steps.m.outputs.tags }}"}`))
	for tag, want := range map[string]string{
		"v1.2.3":    "version=v1-x\nlatest=latest\nlatest-2=\n",
		"1.2.3-rc1": "version=1.2.3-rc1-x\nlatest=\nlatest-2=\n",
		"nightly":   "version=\nlatest=\nlatest-2=latest\n",
	} {
		s := newSandbox(t, "NARWHAL_TAG="+tag)
		if s.run(workflow, "variables"); s.read("outputs") != want {
			t.Errorf("%s: got %q, want %q", tag, s.read("outputs"), want)
		}
	}
}

func TestDownloadLayout(t *testing.T) {
	for _, c := range []struct{ version, artifacts, want string }{
		{"v4", "a", "out/a/f\n"},
		{"v5", "a", "out/f\n"},
		{"v5", "a b", "out/a/f\nout/b/f\n"},
		{"v5", "", ""},
	} {
		s := newSandbox(t)
		s.shell("for a in "+c.artifacts+"; do mkdir -p "+staging+"/$a; touch "+staging+"/$a/f; done", nil)
		got := s.run(oneJob("push", steps("uses: actions/download-artifact@"+c.version+", with: {path: out}",
			"run: find out -type f | sort")), "j")
		if got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestRelease(t *testing.T) {
	s := newSandbox(t, "NARWHAL_TAG=v1")
	s.shell(`printf '#!/bin/sh\nIFS="|"; echo "$*"; [ "$2" != view ]\n' >gh; chmod +x gh; touch 'a b.zip' c.txt`, nil)
	got := s.run(oneJob("push",
		steps(`uses: softprops/action-gh-release@v2, with: {name: A b, draft: true, files: "*.zip\nnone, c.txt"}`)),
		"j")
	want := "release|create|v1|--title|A b|--draft=true\nrelease|upload|--clobber|v1|a b.zip\n" +
		"no file matches none\nrelease|upload|--clobber|v1|c.txt\n"
	if got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestPushPages(t *testing.T) {
	s := newSandbox(t, "NARWHAL_REPO=remote", "NARWHAL_COMMIT=abc", "GIT_ALLOW_PROTOCOL=file")
	s.env = append(s.env, "HOME="+s.dir, "TMPDIR="+s.dir)
	s.shell(`git init --quiet --bare remote; git config --global "url.file://$PWD/.insteadOf" `+githubURL+"/", nil)
	workflow := oneJob("push", steps("uses: peaceiris/actions-gh-pages@v4, with: {github_token: t, cname: a.example}"))
	for _, file := range []string{"old", "new", "new"} {
		s.shell("rm -rf public; mkdir -p public/.github; touch public/.github/x public/"+file, nil)
		s.run(workflow, "j")
	}
	got := s.shell("git -C remote ls-tree -r --name-only gh-pages; git -C remote log --format=%s gh-pages", nil)
	if want := ".nojekyll\nCNAME\nnew\ndeploy: abc\ndeploy: abc\n"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestJobConditionThatGlobsCannotExpress(t *testing.T) {
	workflow := oneJob("push", `if: "!contains(github.event.head_commit.message, '[wip]') && vars.RUN == 'yes'"`,
		steps("run: x"))
	expectOutput(t, workflow, `OUTPUTS_MATCHES: "!true"`, "OUTPUTS_RUN: ")
	for message, want := range map[string]string{"a [wip] b": "matches=true\n", "w": "matches=false\n"} {
		s := newSandbox(t, "NARWHAL_COMMIT_MESSAGE="+message)
		if s.run(workflow, "variables"); !strings.Contains(s.read("outputs"), want) {
			t.Errorf("%s: got %q, want %q", message, s.read("outputs"), want)
		}
	}
}

func TestOnlyNewIssues(t *testing.T) {
	workflow := oneJob("[push, pull_request]", steps("uses: actions/checkout@v4",
		"uses: golangci/golangci-lint-action@v8, with: {only-new-issues: true}"))
	expectOutput(t, workflow, "clone: {merge: true}")
	p, _, _ := convert(t, workflow)
	lint := p.Job("j").Steps[len(p.Job("j").Steps)-1]
	for env, want := range map[string]string{
		"NARWHAL_EVENT=pull_request":  "run --new-from-rev HEAD^1\n",
		"NARWHAL_PREVIOUS_COMMIT=abc": "run --new-from-rev abc\n",
		"NARWHAL_EVENT=push":          "run\n",
	} {
		script := `golangci-lint() { echo "$@"; }; ` + join(lint.Commands, "\n").String()
		if got := newSandbox(t, env).shell(script, nil); got != want {
			t.Errorf("%s: got %q, want %q", env, got, want)
		}
	}
}
