package github

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/internal/importer/draft"
)

func (a *action) installPoetry() {
	a.machine.need("python")
	requirement := "poetry"
	if version := a.input("version"); version != "" && version != "latest" {
		requirement += "==" + version
	}
	commands := []draft.Text{"python -m venv /opt/poetry", "/opt/poetry/bin/pip install " + a.word(draft.Lit(requirement)),
		"ln -s /opt/poetry/bin/poetry /usr/local/bin/poetry"}
	for _, input := range []string{"virtualenvs-create", "virtualenvs-in-project", "virtualenvs-path", "installer-parallel"} {
		if s := a.take(input); s != nil {
			commands = append(commands, "poetry config "+draft.Lit(strings.Replace(input, "-", ".", 1))+" "+a.argument(s))
		}
	}
	a.command(commands...)
}

func (a *action) composerInstall() {
	a.inspect("composer")
	versions := a.take("dependency-versions")
	command, ok := map[string]draft.Text{
		"locked": "install", "highest": "update", "lowest": "update --prefer-lowest --prefer-stable",
	}[cmp.Or(a.literal(versions), "locked")]
	if !ok {
		a.unsupported(versions, "dependency-versions")
	}
	a.ignore(cacheOnly, "ignore-cache", "custom-cache-key", "custom-cache-suffix")
	a.result.Workdir = a.text(a.take("working-directory"))
	a.command("composer " + command + " --no-interaction --no-progress" + a.arguments("composer-options"))
}
