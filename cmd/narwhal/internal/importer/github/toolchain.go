package github

import (
	"strings"
)

// toolchain is a tool that comes from an image.
type toolchain struct {
	name           string
	prefix, suffix string // the image is prefix + version + suffix
	version        string // if the workflow names none
	base           bool   // its image can be the job's
	files          string // the paths to copy into another image; empty if a copy would not work
	exports        string // the variables that a copy needs
	commands       string // the commands that need it
	marker         string // a file of a repository that needs it
}

// toolchains returns the known tools. The first one that a job needs provides its image.
func toolchains() []toolchain {
	return []toolchain{
		{"php", "php:", "-cli", "8.3", true, "", "", "php composer", "composer.json"},
		{"ruby", "ruby:", "", "3", true, "", "", "ruby gem bundle rake", "Gemfile"},
		{"python", "python:", "", "3.12", true, "", "", "python pip pip3 pipx", "pyproject.toml"},
		{"node", "node:", "", "lts", true, "usr/local opt", "", "node npm npx yarn corepack", "package.json"},
		{"rust", "rust:", "", "1", true, "usr/local/cargo usr/local/rustup",
			`RUSTUP_HOME=/usr/local/rustup CARGO_HOME=/usr/local/cargo PATH="/usr/local/cargo/bin:$PATH"`,
			"cargo rustc rustup", "Cargo.toml"},
		{"go", "golang:", "", "1", true, "usr/local/go", `GOPATH=/go PATH="/go/bin:/usr/local/go/bin:$PATH"`,
			"go gofmt", "go.mod"},
		{"java", "maven:3-eclipse-temurin-", "", "17", true, "opt/java usr/share/maven",
			`JAVA_HOME=/opt/java/openjdk PATH="/opt/java/openjdk/bin:/usr/share/maven/bin:$PATH"`,
			"java javac mvn ./mvnw gradle ./gradlew", "pom.xml"},
		{"dotnet", "mcr.microsoft.com/dotnet/sdk:", "", "8.0", true, "usr/share/dotnet",
			`DOTNET_ROOT=/usr/share/dotnet PATH="/usr/share/dotnet:$PATH"`, "dotnet", ""},
		{"gradle", "gradle:", "", "8", false, "opt/gradle", `PATH="/opt/gradle/bin:$PATH"`, "gradle", ""},
		{"composer", "composer:", "", "2", false, "usr/bin/composer", "COMPOSER_ALLOW_SUPERUSER=1", "composer",
			"composer.json"},
		{"php-extensions", "mlocati/php-extension-installer:", "", "2", false, "usr/bin/install-php-extensions", "", "",
			""},
		{"bun", "oven/bun:", "", "latest", false, "usr/local/bin", "", "", ""},
		{"golangci-lint", "golangci/golangci-lint:", "", "latest", false, "usr/bin/golangci-lint", "", "", ""},
		{"goreleaser", "goreleaser/goreleaser:", "", "latest", false, "usr/bin/goreleaser", "", "", ""},
		{"terraform", "hashicorp/terraform:", "", "latest", false, "bin/terraform", "", "", ""},
		{"docker", "docker:", "", "cli", false, "usr/local/bin/docker usr/local/libexec/docker", "", "docker", ""},
	}
}

// packageOf returns the Debian packages of a command that a hosted runner has, and that an image may lack.
func packageOf(command string) []string {
	for entry := range strings.FieldsSeq(`sudo jq zip unzip rsync cmake make gcc g++ clang git curl wget python3 gh
		shellcheck yamllint sqlite3 tree bc zstd lsof ant clang-format clang-tidy ninja=ninja-build xvfb-run=xvfb,xauth
		psql=postgresql-client pg_isready=postgresql-client mysql=default-mysql-client mysqladmin=default-mysql-client
		nc=netcat-openbsd envsubst=gettext-base ssh=openssh-client scp=openssh-client composer=git,unzip
		lsb_release=lsb-release`) {
		if name, packages, renamed := strings.Cut(entry, "="); name == command && renamed {
			return strings.Split(packages, ",")
		} else if name == command {
			return []string{name}
		}
	}
	return nil
}

// hostCommands are the commands of a hosted runner that the conversion does not provide.
const hostCommands = " aws az gcloud kubectl helm kind minikube podman buildah skopeo systemctl service snap brew " +
	"conda pwsh swift ghc cabal stack bazel julia kotlinc ansible ansible-playbook add-apt-repository google-chrome " +
	"yq pulumi packer vcpkg sdkmanager docker-compose "
