package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// machine collects the tools of a hosted runner that a job needs.
type machine struct {
	custom    bool                  // the job names its container
	jammy     bool                  // the runner is Ubuntu 22.04
	versions  map[string]draft.Text // by toolchain; empty for the default version
	images    map[string]string     // by toolchain; the repository of another implementation, such as pypy
	otherSDKs []draft.Text          // further versions of .NET
	localGo   bool                  // Go must not download the toolchain that go.mod requires
	packages  []string
	commands  []draft.Text // run before the first step
	scripts   string
	indirect  bool // a script runs make or a file of the repository
}

// need adds a toolchain, unless the job has it.
func (m *machine) need(name string) {
	if m.versions == nil {
		m.versions = map[string]draft.Text{}
	}
	m.versions[name] += ""
}

// install adds packages of the image's distribution.
func (m *machine) install(packages ...string) { m.packages = append(m.packages, packages...) }

func (m *machine) has(name string) bool {
	_, ok := m.versions[name]
	return ok
}

// implementation selects the image of a toolchain, such as pypy for python.
func (m *machine) implementation(tool, image string) {
	if image == tool {
		return
	}
	if m.images == nil {
		m.images = map[string]string{}
	}
	m.images[tool] = image
	m.install("git", "make") // the JRuby image lacks them
}

// inspect finds the tools that a script needs.
func (s *step) inspect(script string) {
	m := &s.machine
	for _, words := range commandsOf(script) {
		command := words[0]
		if command == "git" && slices.Contains(words, "push") {
			s.problem(s.pos, "the checkout has no credentials for git push", "push with a token or a key from a secret")
		}
		if s.out.Docker = s.out.Docker || command == "docker"; m.custom {
			continue
		}
		if strings.Contains(hostCommands, " "+command+" ") {
			s.problem(s.pos, "the script runs "+command+", which a hosted runner has and the job's image lacks",
				"install it, use an image that has it, or use a service")
		}
		for _, t := range toolchains() {
			if slices.Contains(strings.Fields(t.commands), command) {
				m.need(t.name)
			}
		}
		if command == "python3" && containsAny(script, "-m pip", "-m venv") {
			m.need("python")
		}
		if command == "gh" {
			s.out.Env.Set("GH_REPO", ref(repoVariable))
		}
		if command == "pipx" {
			m.commands = append(m.commands, "pip install pipx", `export PATH="$HOME/.local/bin:$PATH"`)
		}
		m.install(packageOf(command)...)
		m.indirect = m.indirect || command == "make" || command == "bash" || strings.Contains(command, "/")
	}
	if !m.custom && containsAny(script, "assembleDebug", "assembleRelease", "testDebug", "ANDROID_HOME") {
		s.problem(s.pos, "the script needs the Android SDK of a hosted runner", "use an image that has it")
	}
	m.scripts += script + "\n"
}

// prepare chooses the job's image, and adds the steps that install the other tools.
func (j *job) prepare() {
	m := &j.machine
	if j.out.Shell = j.defaultShell(); j.out.Shell == "sh" {
		j.out.Shell = ""
	}
	if j.out.Docker {
		j.noteDocker()
	}
	if !m.custom {
		j.hosted()
	}
	own := len(j.out.Steps)
	var unpack []draft.Text
	for _, t := range toolchains() {
		if version, ok := m.versions[t.name]; ok {
			unpack = append(unpack, j.provide(t, version)...)
		}
		for _, version := range choose(t.name == "dotnet", m.otherSDKs, nil) {
			unpack = append(unpack, j.provide(t, version)...)
		}
	}
	if j.out.Image == "" {
		j.out.Image = "buildpack-deps:" + choose[draft.Text](m.jammy, "jammy", "noble")
	}
	if commands := slices.Compact(append(unpack, m.commands...)); len(commands)+len(m.packages) > 0 {
		s := j.out.AddStep("prepare")
		s.Commands, s.Dependencies = append(commands, `echo "PATH=$PATH" >>"$NARWHAL_ENV"`),
			draft.Lits(distinct(m.packages))
	}
	j.out.Steps = slices.Concat(j.out.Steps[own:], j.out.Steps[:own])
}

// hosted replaces the defaults of a hosted runner.
func (j *job) hosted() {
	m := &j.machine
	j.out.Memory = "4Gi"
	j.flow.out.Note(j.out.Pos,
		"hosted runners are replaced by Debian or Ubuntu images with the tools that the steps name. "+
			`Steps run as root, with 4Gi of memory. `+
			`If a script of the repository needs more tools, add "dependencies".`)
	for _, t := range toolchains() {
		if m.indirect && t.marker != "" && len(m.versions) == 0 && j.flow.hasFile(t.marker) {
			m.need(t.name)
		}
	}
	if containsAny(m.scripts, "apt-get ", "apt ") {
		m.commands = append(m.commands, `echo 'APT::Get::Assume-Yes "true";' >/etc/apt/apt.conf.d/90assume-yes`,
			"echo 'debconf debconf/frontend select Noninteractive' | debconf-set-selections", "apt-get -q update")
	}
	if _, set := j.out.Env.Get("GOTOOLCHAIN"); m.has("go") && !m.localGo && !set {
		j.out.Env.Set("GOTOOLCHAIN", "auto") // the golang image sets it to local
	}
	if m.has("go") && containsAny(m.scripts, "~/go/", "HOME/go/", "HOME}/go/") {
		m.commands = append(m.commands, "mkdir -p /go", "ln -s /go ~/go")
	}
	if m.has("rust") && containsAny(m.scripts, "clippy", "cargo fmt", "rustfmt") {
		m.commands = append(m.commands, "rustup component add clippy rustfmt")
	}
}

// provide makes a toolchain the job's image, or adds a step that packs it. It returns the commands that unpack it.
func (j *job) provide(t toolchain, version draft.Text) (unpack []draft.Text) {
	if other := j.machine.images[t.name]; other != "" {
		t.prefix = other + ":"
	}
	image := draft.Lit(t.prefix) + cmp.Or(version, draft.Lit(t.version)) + draft.Lit(t.suffix)
	image = draft.Text(strings.Replace(string(image), ":latest-", ":", 1))
	switch {
	case j.out.Image == "" && t.base:
		j.out.Image = image
		return nil
	case t.files == "" || j.machine.custom && containsAny(string(j.out.Image), "alpine", "busybox"):
		j.problem(j.in.Pos, t.name+" cannot be added to the image "+draft.Quote(j.out.Image.String()),
			"use an image that has both")
		return nil
	}
	s := j.out.AddStep("copy " + t.name)
	archive := draft.Lit("." + strings.TrimPrefix(s.Name, "copy ") + ".tar") // the step's name is unique
	s.Image, s.Shell, s.User = image, "sh", "root"
	s.Commands = []draft.Text{"tar -cf " + archive + " -C / " + draft.Lit(t.files)}
	unpack = []draft.Text{"tar -xf " + archive + " -C / --keep-directory-symlink && rm " + archive}
	for assignment := range strings.FieldsSeq(t.exports) {
		if name, _, _ := strings.Cut(assignment, "="); name == "PATH" {
			unpack = append(unpack, draft.Lit("export "+assignment))
		} else {
			unpack = append(unpack, draft.Lit("export "+assignment+" && echo "+assignment+` >>"$NARWHAL_ENV"`))
		}
	}
	return unpack
}

func (j *job) noteDocker() {
	j.note(j.in.Pos, `the job runs docker, so it needs the capability "docker"; see docs/docker.md`)
	publishes := slices.ContainsFunc(commandsOf(j.machine.scripts), func(words []string) bool {
		return words[0] == "docker" && (slices.Contains(words, "up") ||
			slices.Contains(words, "run") && containsAny(strings.Join(words, " "), " -p", " --publish", " --net"))
	})
	if publishes && (len(j.machine.versions) > 1 || j.machine.indirect ||
		containsAny(j.machine.scripts, "localhost", "127.0.0.1")) {
		j.problem(j.in.Pos, "the ports that the job's containers publish are not on localhost",
			"connect to host.docker.internal, or use services")
	}
}
