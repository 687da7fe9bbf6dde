package github

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// builtInExtensions are the extensions that the official PHP images have.
const builtInExtensions = `ctype curl dom fileinfo filter hash iconv json libxml mbstring openssl pcre pdo pdo_sqlite
	phar posix session simplexml sodium sqlite sqlite3 tokenizer xml xmlreader xmlwriter zlib`

func (a *action) setupPHP() {
	a.setup("php", "php-version", ".php-version")
	a.inspect("composer")
	commands := a.phpTools()
	if extensions := a.phpExtensions(); extensions != nil {
		a.machine.need("php-extensions")
		commands = slices.Insert(commands, 0, "install-php-extensions "+join(extensions, " "))
	}
	settings := draft.Text("memory_limit=-1") // the action's default
	values := a.take("ini-values")
	if strings.ContainsAny(stringValue(values), `"'`) {
		a.unsupported(values, "ini-values")
	}
	for _, setting := range fields(draft.Lit(a.literal(values)), ",\n") {
		settings += " " + a.word(setting)
	}
	a.command(append(commands, `printf '%s\n' `+settings+` >"${PHP_INI_DIR:?}/conf.d/zz-ci.ini"`)...)
}

func (a *action) phpExtensions() (missing []draft.Text) {
	names := fields(draft.Lit(strings.ToLower(a.input("extensions"))), ", \n")
	driver := a.input("coverage")
	if driver != "" && driver != "none" {
		names = append(names, draft.Lit(driver))
	}
	if driver == "xdebug" {
		a.out.Env.Set("XDEBUG_MODE", "coverage")
	}
	for _, name := range names {
		switch disabled, isDisabled := strings.CutPrefix(string(name), ":"); {
		case slices.Contains(strings.Fields(builtInExtensions), string(name)):
		case name == "none", isDisabled && !slices.Contains(strings.Fields(builtInExtensions), disabled):
			// The image has no shared extensions to disable.
		case draft.IsVariableName(string(name)):
			missing = append(missing, name)
		default:
			a.problem(a.pos, "the extension "+draft.Quote(string(name))+" is not a plain name",
				"install or disable it in a command")
		}
	}
	return missing
}

// phpTools returns the commands that install the input "tools" with Composer.
func (a *action) phpTools() (commands []draft.Text) {
	packages := map[string]string{"phpstan": "phpstan/phpstan", "phpunit": "phpunit/phpunit", "psalm": "vimeo/psalm",
		"php-cs-fixer": "friendsofphp/php-cs-fixer", "phpcs": "squizlabs/php_codesniffer", "pint": "laravel/pint",
		"cs2pr": "staabm/annotate-pull-request-from-checkstyle"}
	s := a.take("tools")
	for _, tool := range fields(draft.Lit(a.literal(s)), ", \n") {
		switch name := packages[string(tool)]; {
		case slices.Contains([]draft.Text{"composer", "composer:v2", "composer:2", "pecl"}, tool):
		case name == "":
			a.unsupported(s, "tools")
		default:
			commands = append(commands, "composer global require --no-interaction "+draft.Lit(name))
		}
	}
	if commands != nil {
		commands = append(commands, `echo "PATH=$(composer global config --absolute bin-dir):$PATH" >>"$NARWHAL_ENV"`)
	}
	return commands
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
