package github

import (
	"cmp"
	"path"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (a *action) setupGo() {
	if in := a.unread["go-version"]; in != nil && a.is(in.Value, "oldstable") {
		a.take("go-version")
		a.machine.install("curl", "jq")
		a.command(`curl -fsS 'https://go.dev/dl/?mode=json' | jq -er '"GOTOOLCHAIN=" + .[1].version' >>"$NARWHAL_ENV"`)
	}
	a.setup("go", "go-version")
	a.machine.localGo = a.major() >= 6
	if cache := a.input("cache"); cache == "true" || cache == "" && a.major() >= 4 {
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
	if url := a.input("registry-url"); url != "" {
		a.npmRegistry(strings.TrimSuffix(url, "/") + "/")
	}
}

// npmRegistry configures a registry whose token is in NODE_AUTH_TOKEN.
func (a *action) npmRegistry(url string) {
	a.ignore("npm no longer reads it", "always-auth")
	_, address, _ := strings.Cut(url, ":")
	key := draft.Text("registry=")
	if scope := strings.TrimPrefix(a.input("scope"), "@"); scope != "" {
		key = "@" + draft.Lit(strings.ToLower(scope)) + ":" + key
	} else if strings.Contains(url, "npm.pkg.github.com") {
		a.problem(a.pos, "GitHub's package registry needs a scope", `set "scope" to the owner, and import again`)
	}
	a.result.Commands = append(a.result.Commands,
		`printf '%s\n' `+a.word(key+draft.Lit(url))+" "+a.word(draft.Lit(address+":_authToken=${NODE_AUTH_TOKEN}"))+
			" >>~/.npmrc",
		`echo "NODE_AUTH_TOKEN=${NODE_AUTH_TOKEN:-unset}" >>"$NARWHAL_ENV"`)
}

func (a *action) setupPnpm() {
	a.machine.need("node")
	a.ignore(cacheOnly, "cache", "cache_dependency_path")
	a.ignore("Corepack finds the nearest package.json", "package_json_file")
	commands := []draft.Text{"npm install --global --force corepack", "corepack enable pnpm"}
	if s := a.take("version"); s != nil {
		commands = []draft.Text{"npm install --global pnpm@" + a.argument(s)}
	}
	if in := a.unread["run_install"]; in != nil && a.is(in.Value, "true") {
		commands = append(commands, "pnpm recursive install")
	}
	a.allow("run_install", "false", "true", "null")
	a.command(commands...)
}

func (a *action) setupPython() {
	a.setup("python", "python-version", ".python-version")
	a.allow("update-environment", "true")
	a.allow("freethreaded", "false")
	if manager := a.input("cache"); manager == "pip" {
		a.cacheFor("pip", "**/requirements*.txt", "~/.cache/pip")
	} else if manager != "" {
		a.note(a.pos, "the cache of "+draft.Quote(manager)+` is left out; add it under "cache"`)
	}
}

func (a *action) setupUv() {
	a.machine.need("python")
	a.ignore(cacheOnly, "enable-cache", "cache-dependency-glob", "cache-suffix", "prune-cache")
	a.ignore("pip installs uv", "github-token")
	requirement := a.requirement("uv", a.input("version"))
	commands := []draft.Text{"pip install " + requirement, `echo "PATH=$HOME/.local/bin:$PATH" >>"$NARWHAL_ENV"`}
	if s := a.take("python-version"); s != nil {
		commands = append(commands, "echo UV_PYTHON="+a.argument(s)+` >>"$NARWHAL_ENV"`)
	}
	a.command(commands...)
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
	if args := a.arguments("arguments"); args != "" { // an input of gradle-build-action
		program := choose(a.machine.has("gradle"), "gradle", "./gradlew")
		a.inspect(program)
		a.command(draft.Lit(program) + args)
	}
}

func (a *action) setupDeno() {
	a.ignore(cacheOnly, "cache", "cache-hash")
	a.machine.need("node")
	a.command("npm install --global deno@" + a.argument(cmp.Or(a.take("deno-version"), a.stringAt("2"))))
}

// setupDotnet installs several SDKs side by side if the input has several lines.
func (a *action) setupDotnet() {
	a.ignore(cacheOnly, "cache")
	if in := a.unread["dotnet-version"]; in != nil {
		lines := fields(draft.Lit(stringValue(in.Value)), "\n")
		for len(lines) > 1 {
			tag, ok := imageTag("dotnet", a.literal(a.stringAt(string(lines[0]))))
			if !ok {
				a.unsupported(in.Value, "dotnet-version")
			}
			lines, a.machine.otherSDKs = lines[1:], append(a.machine.otherSDKs, draft.Lit(tag))
			a.unread["dotnet-version"] = &actionlint.Input{Value: a.stringAt(string(lines[0]))}
		}
	} else if file := a.take("global-json-file"); file != nil {
		a.unread["dotnet-version-file"] = &actionlint.Input{Value: file}
	}
	a.setup("dotnet", "dotnet-version", "global.json")
}

func (a *action) setupBun() { a.setup("bun", "bun-version") }

func (a *action) setupTerraform() {
	a.setup("terraform", "terraform_version")
	a.allow("terraform_wrapper", "false")
}

// rubyVersionFile makes the step read its version from a file, unless "ruby-version" is a version.
func (a *action) rubyVersionFile(dir string) {
	const ruby, tools = ".ruby-version", ".tool-versions"
	in := a.unread["ruby-version"]
	if in != nil && !slices.Contains([]string{"default", ruby, tools}, stringValue(in.Value)) {
		return
	}
	name := a.input("ruby-version")
	if name != ruby && name != tools {
		name = choose(!a.flow.hasFile(path.Join(dir, ruby)) && a.flow.hasFile(path.Join(dir, tools)), tools, ruby)
	}
	a.unread["ruby-version-file"] = &actionlint.Input{Value: a.stringAt(path.Join(dir, name))}
}

func (a *action) setupRuby() {
	dir := a.input("working-directory")
	a.rubyVersionFile(dir)
	a.setup("ruby", "ruby-version")
	a.ignore(cacheOnly, "cache-version")
	var commands []draft.Text
	if version := a.input("rubygems"); version != "" && version != "default" {
		commands = append(commands, "gem update --system"+
			choose(version == "latest", "", " "+a.word(draft.Lit(version))))
	}
	switch version := a.input("bundler"); version {
	case "", "default", "Gemfile.lock", "none": // Bundler switches to the version in Gemfile.lock
	case "latest":
		commands = append(commands, "gem install bundler")
	default:
		version = choose(strings.Count(version, ".") < 2, "~> "+version+".0", version)
		commands = append(commands, "gem install bundler --version "+a.word(draft.Lit(version)))
	}
	if a.flag("bundler-cache") { // the action does nothing without a Gemfile
		commands = append(commands,
			`[ ! -f "${BUNDLE_GEMFILE:-Gemfile}" ] && [ ! -f gems.rb ] || bundle install --jobs 4`)
		a.cacheFor("bundler", "**/Gemfile*", "/usr/local/bundle")
	}
	if commands != nil {
		a.result.Workdir = draft.Lit(dir)
		a.command(commands...)
	}
}

func (a *action) installPoetry() {
	a.machine.need("python")
	requirement := a.requirement("poetry", a.input("version"))
	commands := []draft.Text{"python -m venv /opt/poetry", "/opt/poetry/bin/pip install " + requirement,
		"ln -s /opt/poetry/bin/poetry /usr/local/bin/poetry"}
	for _, input := range []string{"virtualenvs-create", "virtualenvs-in-project", "virtualenvs-path",
		"installer-parallel"} {
		if s := a.take(input); s != nil {
			commands = append(commands, "poetry config "+draft.Lit(strings.Replace(input, "-", ".", 1))+" "+
				a.argument(s))
		}
	}
	a.command(commands...)
}
