package github

import (
	"cmp"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

func (a *action) setupRust() {
	a.machine.need("rust")
	name := a.word(draft.Lit(a.version))
	_, isVersion := imageTag("rust", a.version) // the branches of dtolnay's action are named after toolchains
	named := isVersion && a.version[0] != 'v' || a.version == "beta" || a.version == "nightly"
	if s := a.take("toolchain"); s != nil {
		name = a.argument(s)
	} else if !named || a.name == "actions-rs/toolchain" {
		a.problem(a.pos, "the step does not name its Rust toolchain", `add the input "toolchain" and import again`)
	}
	install := "rustup toolchain install " + name + " --profile " +
		a.word(draft.Lit(cmp.Or(a.input("profile"), "minimal")))
	for _, component := range fields(draft.Lit(a.input("components")), ", \n") {
		install += " --component " + a.word(component)
	}
	for _, target := range fields(draft.Lit(a.input("targets", "target")), ", \n") {
		install += " --target " + a.word(target)
	}
	if a.flow.mentions("clippy", "fmt") && a.name == "actions-rs/toolchain" {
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

func (a *action) cargo() { a.runCargo(a.arguments("command")) }

func (a *action) clippy() {
	a.ignore("the findings are in the log instead of a separate check", "token", "name")
	a.runCargo(" clippy")
}

func (a *action) runCargo(subcommand draft.Text) {
	a.allow("use-cross", "false")
	command := draft.Text("cargo")
	if s := a.take("toolchain"); s != nil {
		command += " +" + a.argument(s)
	}
	command += subcommand + a.arguments("args")
	a.inspect(command.String())
	a.command(command)
}

func (a *action) rustCache() {
	a.ignore(cacheOnly, "key", "shared-key", "prefix-key", "workspaces", "cache-on-failure", "save-if",
		"cache-all-crates")
	a.cacheFor("cargo", "**/Cargo.lock", "/usr/local/cargo/registry", "/usr/local/cargo/git")
}

// setupRustWithDefaults converts actions-rust-lang/setup-rust-toolchain, which also caches and denies warnings.
func (a *action) setupRustWithDefaults() {
	hasFile := a.flow.hasFile("rust-toolchain") || a.flow.hasFile("rust-toolchain.toml")
	a.ignore(cacheOnly, "cache-key", "cache-workspaces", "cache-shared-key", "cache-on-failure",
		"cache-directories", "cache-bin", "cache-all-crates", "cache-save-if", "cache-targets")
	a.ignore("it only affects the log", "matcher")
	if a.input("cache") != "false" {
		a.rustCache()
	}
	flags := a.argument(cmp.Or(a.take("rustflags"), a.stringAt("-D warnings")))
	if a.unread["toolchain"] == nil && hasFile { // rustup installs the file's toolchain on first use
		a.machine.need("rust")
		a.command("cargo --version" + a.listOption("&& rustup component add", "components") +
			a.listOption("&& rustup target add", "target"))
	} else {
		a.unread["toolchain"] = cmp.Or(a.unread["toolchain"], &actionlint.Input{Value: a.stringAt("stable")})
		a.unread["override"] = cmp.Or(a.unread["override"], &actionlint.Input{Value: a.stringAt("true")})
		a.setupRust()
	}
	if flags != "''" {
		a.result.Commands = append(a.result.Commands,
			`[ -n "${RUSTFLAGS+set}" ] || echo RUSTFLAGS=`+flags+` >>"$NARWHAL_ENV"`)
	}
}
