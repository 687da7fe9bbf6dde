package runnertools

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestTable(t *testing.T) {
	keys := []string{"", "debian", "ubuntu"}
	for _, r := range releases {
		keys = append(keys, string(r))
	}

	seen := make(map[string]bool)
	for _, tool := range All() {
		for _, command := range tool.Commands {
			if seen[command] {
				t.Errorf("%s has two lines", command)
			}
			seen[command] = true
		}
		for key, list := range tool.packages {
			isInvalid := func(name string) bool { return !pipeline.IsPackage(name) }
			if !slices.Contains(keys, key) || list != "-" && slices.ContainsFunc(strings.Split(list, ","), isInvalid) {
				t.Errorf("%s has the invalid word %s=%s", tool.Commands[0], key, list)
			}
		}
	}
}

func TestPackages(t *testing.T) {
	for _, test := range []struct{ system, command, want string }{
		{"debian12", "aws", "awscli"},
		{"debian12", "autoreconf", "autoconf automake libtool pkg-config"}, // it reads their macros
		{"ubuntu22", "go", "golang-1.23-go ca-certificates"},
		{"ubuntu22", "aws", "awscli"},
		{"ubuntu24", "aws", ""},
		{"ubuntu26", "aws", ""},
		{"ubuntu23", "mysql", "mysql-client"},
		{"debian12", "mysql", "default-mysql-client"},
		{"debian12", "docker", "docker.io"},
		{"debian", "docker", "docker-cli docker-buildx docker-compose"},
		{"alpine3", "gh", "github-cli"},
		{"alpine3", "ant", ""},
		{"fedora43", "gofmt", "golang"},
		{"debian10", "jq", ""},
		{"linux", "jq", ""},
		{"debian12", "yq", ""},
		{"ubuntu24", "g++-13", "g++-13"},
		{"ubuntu22", "g++-13", ""},
		{"ubuntu24", "clang++-18", "clang-18"},
	} {
		tool, _ := Find(test.command)
		if got := strings.Join(tool.Packages(ParseRelease(test.system)), " "); got != test.want {
			t.Errorf("%s on %s has the packages %q, want %q", test.command, test.system, got, test.want)
		}
	}
}

func writeScript(t *testing.T, path, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte("#!/bin/sh\n"+text), 0o755)); err != nil {
		t.Fatal(err)
	}
}

func TestShimsOfARelease(t *testing.T) {
	dir := t.TempDir()
	writeScript(t, filepath.Join(dir, aptDir, "obsolete"), "")
	for range 2 {
		if err := WriteShims(dir, []string{"false"}); err != nil {
			t.Fatal(err)
		}
	}

	for _, r := range releases {
		for _, hasEngine := range []bool{false, true} {
			t.Setenv("PATH", r.WithShims("", dir, hasEngine))
			for _, tool := range append(slices.Clip(All()), Tool{Commands: []string{"obsolete"}}) {
				_, err := exec.LookPath(tool.Commands[0])
				if want := tool.Installs(r) && (hasEngine || !tool.engine); (err == nil) != want {
					t.Errorf("%s, engine %t: %s has a shim: %t", r, hasEngine, tool.Commands[0], !want)
				}
			}
		}
	}
}

func TestShimsStayLast(t *testing.T) {
	path := Release("alpine").WithShims("/bin", "/shims", false) + ":/opt/bin"
	if got, want := Release("alpine").WithShims(path, "/shims", false), "/bin:/opt/bin:/shims/alpine"; got != want {
		t.Errorf("PATH is %s, want %s", got, want)
	}
}

// TestShim uses a command that the host does not have.
func TestShim(t *testing.T) {
	dir := t.TempDir()
	request, shim := filepath.Join(dir, "request"), filepath.Join(dir, "shims", "test", "rare-tool")
	writeScript(t, request, `read -r _; [ -z "$FAIL" ] && printf %s "${0%/*}/installed/$1"`)
	writeScript(t, filepath.Join(dir, "installed", "rare-tool"), `read -r input; echo "installed $dir $input $# $1"; exit 3`)
	writeScript(t, filepath.Join(dir, "later", "rare-tool"), "echo later")
	writeScript(t, filepath.Join(dir, "wrapper", "rare-tool"), "echo wrapper")
	err := WriteShims(filepath.Join(dir, "shims"), []string{request})
	if err = errors.Join(err, os.Mkdir(filepath.Dir(shim), 0o755), os.Symlink("../"+scriptFile, shim)); err != nil {
		t.Fatal(err)
	}

	path := "PATH=" + filepath.Join(dir, "wrapper") + ":" + filepath.Dir(shim)
	for _, test := range []struct {
		env  []string
		want string
		code int
	}{
		{[]string{path, "dir=kept"}, "installed kept input 2 a  *\n", 3},
		{[]string{path + ":" + filepath.Join(dir, "later")}, "later\n", 0},
		{[]string{path, "FAIL=1"}, "", 127},
		{[]string{path, "DPKG_MAINTSCRIPT_PACKAGE=some"}, "", 127},
	} {
		cmd := exec.CommandContext(t.Context(), shim, "a  *", "")
		cmd.Env, cmd.Stdin = test.env, strings.NewReader("input\n")
		if out, err := cmd.CombinedOutput(); string(out) != test.want || cmd.ProcessState.ExitCode() != test.code {
			t.Errorf("with %q: %q, %v; want %q and the status %d", test.env, out, err, test.want, test.code)
		}
	}
}

func TestNotFound(t *testing.T) {
	for line, want := range map[string]string{
		"sh: 1: g++: not found":                                           "g++",
		"/bin/sh: jq: not found":                                          "jq",
		"./test.sh: 3: exec: jq: not found":                               "jq",
		"/proc/self/fd/31: line 2: helm: command not found\r":             "helm",
		"sudo: systemctl: command not found":                              "systemctl",
		"make[1]: protoc: No such file or directory":                      "protoc",
		"/usr/bin/env: ‘python3.9’: No such file or directory":            "python3.9",
		"xargs: shfmt: No such file or directory":                         "shfmt",
		`run: exec: "buf": executable file not found in $PATH`:            "buf",
		"Error: spawnSync pnpm ENOENT":                                    "pnpm",
		"Error: Unable to locate executable file: pnpm. Please verify":    "pnpm",
		"FileNotFoundError: [Errno 2] No such file or directory: 'cmake'": "cmake",

		"FileNotFoundError: [Errno 2] No such file or directory: 'data'": "",
		"::debug::Unable to locate executable file: zstd. Please verify": "",
		"error: user: not found":                       "",
		"cat: notes: No such file or directory":        "",
		"sh: 1: ./configure: not found":                "",
		"make: *** No rule to make target 'not found'": "",
	} {
		if got := strings.Join(NotFound([]byte("before\n"+line+"\nafter")), " "); got != want {
			t.Errorf("%q names %q, want %q", line, got, want)
		}
	}
}
