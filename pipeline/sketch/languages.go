package sketch

import (
	"encoding/json"
	"go/version"
	"slices"
	"strings"
)

// latestGo is the image tag of the newest Go.
const latestGo = "1"

// detectGo returns a job if the root has a Go module.
func detectGo(d dir) (job, bool) {
	if !d.has("go.mod") {
		return job{}, false
	}
	release := d.find("go.mod", `(?m)^go (\d{1,3}\.\d{1,3})`, latestGo)
	j := job{
		name: "go", comment: "Go: vet and test.", image: "golang:" + release,
		cache: []string{"/go/pkg/mod"}, key: "go-", lock: d.first("go.sum", "go.mod"),
		steps: []step{
			{name: "vet", commands: []string{"go vet ./..."}},
			{name: "test", commands: []string{"go test ./..."}},
		},
	}
	if release == latestGo || version.Compare("go"+release, "go1.24") >= 0 { // the first with GOCACHEPROG
		j.buildCache = "go"
	} else {
		j.cache = append(j.cache, "/root/.cache/go-build")
	}
	return j, true
}

// detectNode returns a job if the root has a package.json. The lock file selects the package manager.
func detectNode(d dir) (job, bool) {
	if !d.has("package.json") {
		return job{}, false
	}
	j := job{
		name: "node", comment: "Node: install dependencies and run the scripts in package.json.",
		image: "node:" + d.find(".nvmrc", `^v?(\d{1,3})`, "24"), key: "node-", lock: "package.json",
	}
	run := "npm run "
	install := []string{"npm install"}
	switch {
	case d.has("pnpm-lock.yaml"):
		run, j.lock, j.cache = "pnpm run ", "pnpm-lock.yaml", []string{"/root/.local/share/pnpm/store"}
		install = []string{"corepack enable", "pnpm install --frozen-lockfile"}
	case d.has("yarn.lock") && d.has(".yarnrc.yml"):
		run, j.lock, j.cache = "yarn run ", "yarn.lock", []string{"/root/.yarn/berry/cache"}
		install = []string{"corepack enable", "yarn install --immutable"}
	case d.has("yarn.lock"):
		run, j.lock, j.cache = "yarn run ", "yarn.lock", []string{"/usr/local/share/.cache/yarn"}
		install = []string{"yarn install --frozen-lockfile"}
	default:
		j.cache = []string{"/root/.npm"}
		if d.has("package-lock.json") {
			j.lock, install = "package-lock.json", []string{"npm ci"}
		}
	}
	j.steps = []step{{name: "install", commands: install}}
	var manifest struct {
		Scripts map[string]any `json:"scripts"`
	}
	// An invalid manifest is treated as having no scripts.
	_ = json.Unmarshal([]byte(d.read("package.json")), &manifest)
	for _, script := range []string{"lint", "build", "test"} {
		// Skip the placeholder test script that npm init writes, which always fails.
		if text, ok := manifest.Scripts[script].(string); ok && !strings.Contains(text, "no test specified") {
			j.steps = append(j.steps, step{name: script, commands: []string{run + script}})
		}
	}
	switch {
	case len(j.steps) > 1:
	case !d.hasMatch("test/*.*js", "test.*js", "*.test.*js", "*/*.test.*js", "*/*/*.test.*js"):
		j.steps = append(j.steps, missingTests("package.json has no test script."))
	default:
		j.steps = append(j.steps, step{
			name: "test", comment: "package.json has no test script, so Node finds the tests by file name.",
			commands: []string{"node --test"},
		})
	}
	return j, true
}

// detectPython returns a job if the root has a Python project or a requirements file.
func detectPython(d dir) (job, bool) {
	manifest := d.first("uv.lock", "poetry.lock", "requirements.txt", "pyproject.toml", "setup.py")
	if manifest == "" {
		return job{}, false
	}
	j := job{
		name: "python", comment: "Python: install and test.", image: "python:" + d.find(".python-version", `^(3\.\d{1,2})`, "3.13"),
		cache: []string{"/root/.cache/pip"}, key: "python-", lock: manifest,
	}
	prefix := ""
	install := []string{"pip install -e ."}
	switch manifest {
	case "uv.lock":
		prefix, j.cache = "uv run ", []string{"/root/.cache/uv"}
		install = []string{"pip install uv", "uv sync --locked"}
	case "poetry.lock":
		prefix, j.cache = "poetry run ", []string{"/root/.cache/pypoetry"}
		install = []string{"pip install poetry", "poetry install"}
	case "requirements.txt":
		install = []string{"pip install -r requirements.txt"}
		if d.has("requirements-dev.txt") {
			install = append(install, "pip install -r requirements-dev.txt")
		}
	}
	test := step{name: "test", commands: []string{prefix + "python -m unittest"}}
	if d.has("pytest.ini") || d.has("conftest.py") || d.hasMatch("tests/conftest.py", "tests/test_*.py") ||
		slices.ContainsFunc([]string{"pyproject.toml", "setup.cfg", "tox.ini", "requirements.txt", "requirements-dev.txt"},
			func(name string) bool { return d.find(name, `(pytest)`, "") != "" }) {
		test.commands = []string{prefix + "python -m pytest"}
		if prefix == "" {
			install = append(install, "pip install pytest")
		}
	}
	j.steps = []step{{name: "install", commands: install}, test}
	return j, true
}

// detectRust returns a job if the root has a Cargo crate or workspace.
func detectRust(d dir) (job, bool) {
	if !d.has("Cargo.toml") {
		return job{}, false
	}
	j := job{
		name: "rust", comment: "Rust: build and test.", image: "rust:1",
		cache: []string{"/usr/local/cargo/registry", "target"}, key: "rust-", lock: "Cargo.toml",
	}
	locked := ""
	if d.has("Cargo.lock") {
		j.lock, locked = "Cargo.lock", " --locked"
	}
	j.steps = []step{
		{name: "build", commands: []string{"cargo build --all-targets" + locked}},
		{name: "test", commands: []string{"cargo test" + locked}},
	}
	return j, true
}

// detectC returns a job if the root has a CMake, Meson, configure or make build.
func detectC(d dir) (job, bool) {
	j := job{name: "make", comment: "C or C++: build and test.", image: "gcc:14"}
	build := step{name: "build"}
	test := step{name: "test", commands: []string{"make test"}}
	makefile := d.first("GNUmakefile", "makefile", "Makefile")
	switch {
	case d.has("CMakeLists.txt"):
		build.dependencies = []string{"cmake"}
		build.commands = []string{"cmake -S . -B build", "cmake --build build --parallel"}
		test.commands = []string{"ctest --test-dir build --output-on-failure"}
	case d.has("meson.build"):
		build.dependencies = []string{"meson"}
		build.commands = []string{"meson setup build", "meson compile -C build"}
		test.commands = []string{"meson test -C build"}
	case d.has("configure"):
		build.commands = []string{"./configure", "make"}
		test.commands = []string{"make check"}
	case makefile != "":
		build.commands = []string{"make"}
		target := d.find(makefile, `(?m)^(test|check)\s*:([^=]|$)`, "")
		if target == "" {
			j.steps = []step{build, missingTests("The makefile has no test or check target.")}
			return j, true
		}
		test.commands = []string{"make " + target}
	default:
		return job{}, false
	}
	j.steps = []step{build, test}
	return j, true
}

// detectShell returns a job if the repository has shell scripts.
func detectShell(d dir) (job, bool) {
	var globs []string
	for _, glob := range []string{"*.sh", "bin/*.sh", "scripts/*.sh"} {
		if d.hasMatch(glob) {
			globs = append(globs, glob)
		}
	}
	if globs == nil {
		return job{}, false
	}
	j := job{name: "shell", comment: "Shell: check the scripts.", image: "alpine:3"}
	check := step{name: "check", dependencies: []string{"shellcheck"}, commands: []string{"shellcheck"}}
	for _, glob := range globs {
		check.commands[0] += " " + glob
	}
	j.steps = []step{check}
	if tests := d.first("test", "tests"); tests != "" && d.hasMatch(tests+"/*.bats") {
		j.steps = append(j.steps, step{name: "test", dependencies: []string{"bash", "bats"}, commands: []string{"bats " + tests}})
	}
	return j, true
}
