package github

import (
	"cmp"
	"path"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/importer/source"
)

const cacheOnly = "it only affects caching"

// setup adds a toolchain in the version that an input names. The input NAME-file can name a file with the version.
func (a *action) setup(tool, input string) {
	a.ignore("the image provides the version", "check-latest", "token", "github-token", "allow-prereleases")
	a.ignore(cacheOnly, "cache-dependency-path")
	a.allow("architecture", "x64")
	a.machine.need(tool)
	s, file := a.take(input), a.take(input+"-file")
	if s == nil && file != nil {
		s = a.versionFile(tool, a.literal(file))
	}
	if s == nil {
		return
	}
	var tags, valid []string
	for _, r := range a.rowValues(s) {
		version, known := r.literal()
		tag, ok := imageTag(tool, version)
		tags, valid = append(tags, tag), append(valid, strconv.FormatBool(ok && known && r.err == nil))
	}
	a.splitBy(valid)
	tag, ok := a.column(tool, tags)
	if old := a.machine.versions[tool]; !ok || valid[0] != "true" {
		a.problem(s.Pos, "no image is known for the version "+draft.Quote(s.Value)+" of "+tool, `set "image"`)
	} else if old != "" && old != tag {
		a.problem(s.Pos, "the job sets up several versions of "+tool, "use a matrix, or steps with their own image")
	} else {
		a.machine.versions[tool] = tag
	}
}

// versionFile reads a version from a file of the repository. It returns nil if there is none.
func (a *action) versionFile(tool, name string) *actionlint.String {
	file, _ := source.Open(a.flow.repo, path.Clean(name)) // a missing file has no version
	for line := range strings.Lines(string(file.Data)) {
		words := strings.Fields(line)
		named := len(words) == 2 && (words[0] == tool || words[0] == tool+"js" || words[0] == tool+"lang")
		if named || len(words) == 1 && words[0][0] != '#' && strings.HasPrefix(path.Base(name), ".") {
			a.note(a.pos, "the image has the version of "+tool+" that is in "+name+" today; update both together")
			return &actionlint.String{Value: words[len(words)-1], Pos: a.pos}
		}
	}
	switch word := a.word(draft.Lit(name)); {
	case tool == "go" && path.Base(name) == "go.mod":
		a.command(`awk '$1 == "go" { print "GOTOOLCHAIN=go" $2 ($2 ~ /\..*\./ ? "" : ".0") "+auto" }' ` + word + ` >>"$NARWHAL_ENV"`)
	case tool == "node" && (path.Base(name) == ".nvmrc" || path.Base(name) == ".node-version"):
		a.command(`npx --yes n "$(tr -d '[:space:]' <` + word + `)"`)
	case tool == "python" && path.Base(name) == ".python-version":
		a.command("pip install uv", `uv venv --seed --python "$(head -n 1 `+word+`)" /opt/python`,
			`echo "PATH=/opt/python/bin:$PATH" >>"$NARWHAL_ENV"`)
	case tool == "python" && name == "pyproject.toml": // uv reads requires-python
		a.command("pip install uv", "uv venv --seed /opt/python", `echo "PATH=/opt/python/bin:$PATH" >>"$NARWHAL_ENV"`)
	default:
		a.problem(a.pos, "cannot read the version of "+tool+" from "+draft.Quote(name), `set "image"`)
	}
	return nil
}

func (a *action) setupGo() {
	a.setup("go", "go-version")
	if a.input("cache") != "false" {
		a.cacheFor("go", "**/go.sum", "/go/pkg/mod", "~/.cache/go-build")
	}
}

func (a *action) setupNode() {
	a.setup("node", "node-version")
	a.ignore(cacheOnly, "package-manager-cache")
	switch a.input("cache") {
	case "npm":
		a.cacheFor("npm", "**/package-lock.json", "~/.npm")
	case "yarn":
		a.cacheFor("yarn", "**/yarn.lock", "/usr/local/share/.cache/yarn", "~/.yarn/berry/cache")
	case "pnpm":
		a.cacheFor("pnpm", "**/pnpm-lock.yaml", "~/.local/share/pnpm/store")
	}
	if url := a.input("registry-url"); url != "" && !strings.Contains(url, "npm.pkg.github.com") {
		url = strings.TrimSuffix(url, "/") + "/"
		_, address, _ := strings.Cut(url, ":")
		scope := strings.TrimPrefix("@"+strings.TrimPrefix(a.input("scope"), "@")+":", "@:")
		a.result.Commands = append(a.result.Commands, `printf '%s\n' `+a.word(draft.Lit(scope+"registry="+url))+" "+
			a.word(draft.Lit(address+":_authToken=${NODE_AUTH_TOKEN}"))+" >>~/.npmrc",
			`echo "NODE_AUTH_TOKEN=${NODE_AUTH_TOKEN:-unset}" >>"$NARWHAL_ENV"`)
	} else if url != "" {
		a.problem(a.pos, "GitHub's package registry needs a token and a scope", "write ~/.npmrc in a command")
	}
}

func (a *action) setupPnpm() {
	a.machine.need("node")
	a.ignore(cacheOnly, "cache", "cache_dependency_path")
	a.ignore("Corepack finds the nearest package.json", "package_json_file")
	a.allow("run_install", "false")
	if s := a.take("version"); s != nil {
		a.command("npm install --global pnpm@" + a.argument(s))
	} else {
		a.command("npm install --global --force corepack", "corepack enable pnpm")
	}
}

// argument returns an input as one word of a shell.
func (a *action) argument(s *actionlint.String) draft.Text { return a.word(a.variableFor(a.values(s))) }

// arguments returns an input that the action splits into words without a shell.
func (a *action) arguments(name string) (out draft.Text) {
	words, ok := splitWords(a.input(name))
	if !ok {
		a.problem(a.pos, "a quote in "+draft.Quote(name)+" is not closed", "correct it and import again")
	}
	for _, word := range words {
		out += " " + a.word(draft.Lit(word))
	}
	return out
}

func (a *action) setupPython() {
	a.setup("python", "python-version")
	if manager := a.input("cache"); manager == "pip" {
		a.cacheFor("pip", "**/requirements*.txt", "~/.cache/pip")
	} else if manager != "" {
		a.note(a.pos, "the cache of "+draft.Quote(manager)+` is left out; add it under "cache"`)
	}
}

func (a *action) setupUv() {
	a.machine.need("python")
	a.ignore(cacheOnly, "enable-cache", "cache-dependency-glob", "cache-suffix", "prune-cache")
	requirement := draft.Text("uv")
	if version := strings.TrimPrefix(a.input("version"), "v"); version != "" && version != "latest" {
		if version[0] <= '9' {
			version = "==" + strings.Replace(version, "x", "*", 1)
		}
		requirement = a.word(draft.Lit("uv" + version))
	}
	commands := []draft.Text{"pip install " + requirement, `echo "PATH=$HOME/.local/bin:$PATH" >>"$NARWHAL_ENV"`}
	if s := a.take("python-version"); s != nil {
		commands = append(commands, "echo UV_PYTHON="+a.argument(s)+` >>"$NARWHAL_ENV"`)
	}
	a.command(commands...)
}

func (a *action) preCommit() {
	a.machine.need("python")
	a.command("pip install pre-commit",
		"pre-commit run --show-diff-on-failure --color=always"+cmp.Or(a.arguments("extra_args"), " --all-files"))
}

func (a *action) setupJava() {
	a.setup("java", "java-version")
	a.allow("distribution", "temurin", "adopt", "adopt-hotspot", "zulu", "corretto", "microsoft", "liberica", "oracle")
	a.allow("java-package", "jdk")
	a.note(a.pos, "the JDK is Eclipse Temurin's build of OpenJDK, in the newest release of the major version")
	switch a.input("cache") {
	case "maven":
		a.cacheFor("maven", "**/pom.xml", "~/.m2/repository")
	case "gradle":
		a.gradleCache()
	}
}

func (a *action) gradleCache() {
	a.cacheFor("gradle", "**/*.gradle*", "~/.gradle/caches", "~/.gradle/wrapper")
}

func (a *action) setupGradle() {
	if a.unread["gradle-version"] != nil {
		a.setup("gradle", "gradle-version")
	}
	a.ignore(cacheOnly, "cache-read-only", "cache-disabled", "cache-encryption-key", "cache-cleanup")
	a.note(a.pos, a.name+" becomes a cache; the checksum of the Gradle wrapper is not validated")
	a.gradleCache()
}

func (a *action) setupDotnet() { a.setup("dotnet", "dotnet-version") }

func (a *action) setupBun() { a.setup("bun", "bun-version") }

func (a *action) setupTerraform() {
	a.setup("terraform", "terraform_version")
	a.allow("terraform_wrapper", "false")
}

func (a *action) setupRuby() {
	if in := a.unread["ruby-version"]; in == nil || stringValue(in.Value) == ".ruby-version" {
		a.take("ruby-version")
		if s := a.versionFile("ruby", ".ruby-version"); s != nil {
			a.unread["ruby-version"] = &actionlint.Input{Name: s, Value: s}
		}
	}
	a.setup("ruby", "ruby-version")
	if a.flag("bundler-cache") {
		a.command("bundle install --jobs 4")
		a.cacheFor("bundler", "Gemfile*", "/usr/local/bundle")
	}
}

func (a *action) setupPHP() {
	a.setup("php", "php-version")
	a.machine.need("composer")
	a.machine.packages = append(a.machine.packages, packageOf("composer")...)
	a.allow("tools", "composer", "composer:v2")
	extensions := fields(draft.Lit(strings.ToLower(a.input("extensions"))), ", \n")
	if driver := a.input("coverage"); driver != "" && driver != "none" {
		extensions = append(extensions, draft.Lit(driver))
	}
	var words []draft.Text
	for _, name := range extensions {
		const builtIn = " ctype curl dom fileinfo filter hash iconv json libxml mbstring openssl pcre pdo pdo_sqlite " +
			"posix session simplexml sodium sqlite sqlite3 tokenizer xml xmlreader xmlwriter zlib "
		if !draft.IsVariableName(string(name)) || name == "none" {
			a.problem(a.pos, "the extension "+draft.Quote(string(name))+" is not a plain name", "install or disable it in a command")
		} else if !strings.Contains(builtIn, " "+string(name)+" ") {
			words = append(words, name)
		}
	}
	if words != nil {
		a.machine.need("php-extensions")
		a.command("install-php-extensions " + join(words, " "))
	}
}

func (a *action) setupRust() {
	a.machine.need("rust")
	name := a.word(draft.Lit(a.version))
	if s := a.take("toolchain"); s != nil {
		name = a.argument(s)
	} else if _, ok := imageTag("rust", a.version); a.name == "actions-rs/toolchain" || strings.HasPrefix(a.version, "v") ||
		!ok && a.version != "beta" && a.version != "nightly" {
		a.problem(a.pos, "the step does not name its Rust toolchain", `add the input "toolchain" and import again`)
	}
	install := "rustup toolchain install " + name + " --profile " + a.word(draft.Lit(cmp.Or(a.input("profile"), "minimal")))
	for _, component := range fields(draft.Lit(a.input("components")), ", \n") {
		install += " --component " + a.word(component)
	}
	for _, target := range fields(draft.Lit(a.input("targets", "target")), ", \n") {
		install += " --target " + a.word(target)
	}
	if containsAny(string(a.flow.file.Data), "clippy", "fmt") && a.name == "actions-rs/toolchain" {
		install += " --component clippy --component rustfmt"
	}
	switch override, isDefault := a.flag("override"), a.flag("default"); {
	case override:
		a.command(install, "rustup override set "+name)
	case isDefault || a.name != "actions-rs/toolchain":
		a.command(install, "rustup default "+name)
	default:
		a.command(install)
	}
}

func (a *action) cargo() {
	a.allow("use-cross", "false")
	command := "cargo" + a.arguments("command") + a.arguments("args")
	a.inspect(string(command))
	a.command(command)
}

func (a *action) rustCache() {
	a.ignore(cacheOnly, "key", "shared-key", "prefix-key", "workspaces", "cache-on-failure", "save-if", "cache-all-crates")
	a.cacheFor("cargo", "**/Cargo.lock", "/usr/local/cargo/registry", "/usr/local/cargo/git")
}

func (a *action) golangciLint() {
	a.machine.need("go")
	a.setup("golangci-lint", "version")
	if major, err := strconv.Atoi(strings.TrimPrefix(strings.Split(a.version, ".")[0], "v")); err == nil && major < 7 &&
		cmp.Or(a.machine.versions["golangci-lint"], "latest") == "latest" {
		a.machine.versions["golangci-lint"] = "v1.64" // these versions of the action do not support version 2
	}
	a.ignore(cacheOnly, "skip-cache", "skip-pkg-cache", "skip-build-cache", "skip-save-cache")
	a.allow("only-new-issues", "false")
	a.result.Workdir = a.text(a.take("working-directory"))
	a.command("golangci-lint run" + a.arguments("args"))
}
