package sudo

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// options is a parsed command line.
type options struct {
	user, group, dir string
	preserved        []string // the names of --preserve-env, or allVariables

	setHome, login, shell, background bool
	version, validate, list, reset    bool

	assignments []string // NAME=VALUE
	command     []string
}

// allVariables is the value of --preserve-env without names.
const allVariables = "*"

var assignment = lazyregexp.New(`^[^=/]+=`)

func parseOptions(args []string) (*options, error) {
	o := new(options)
	f := pflag.NewFlagSet("sudo", pflag.ContinueOnError)
	f.SetOutput(io.Discard)
	f.SetInterspersed(false)

	f.StringVarP(&o.user, "user", "u", "#0", "")
	f.StringVarP(&o.group, "group", "g", "", "")
	f.StringVarP(&o.dir, "chdir", "D", "", "")
	f.StringSliceVarP(&o.preserved, "preserve-env", "E", nil, "")
	f.Lookup("preserve-env").NoOptDefVal = allVariables
	f.BoolVarP(&o.setHome, "set-home", "H", false, "")
	f.BoolVarP(&o.login, "login", "i", false, "")
	f.BoolVarP(&o.shell, "shell", "s", false, "")
	f.BoolVarP(&o.background, "background", "b", false, "")
	f.BoolVarP(&o.version, "version", "V", false, "")
	f.BoolVarP(&o.validate, "validate", "v", false, "")
	f.BoolVarP(&o.list, "list", "l", false, "")
	f.BoolVarP(&o.reset, "reset-timestamp", "k", false, "")
	f.BoolVarP(&o.reset, "remove-timestamp", "K", false, "")

	// These concern the password, which is never needed.
	f.BoolP("non-interactive", "n", false, "")
	f.BoolP("stdin", "S", false, "")
	f.BoolP("askpass", "A", false, "")
	f.StringP("prompt", "p", "", "")

	// Options can also follow a variable.
	for {
		if err := f.Parse(args); err != nil {
			return nil, fmt.Errorf("%w; narwhal's sudo has -u, -g, -E, -H, -i, -s, -b, -D and -n", err)
		}
		o.command = f.Args()
		if len(o.command) == 0 || !assignment.MatchString(o.command[0]) {
			break
		}
		o.assignments, args = append(o.assignments, o.command[0]), o.command[1:]
	}

	if len(o.command) == 0 && !o.shell && !o.login && !o.version && !o.onlyChecks() {
		return nil, errors.New("the command is missing")
	}
	return o, nil
}

// onlyChecks reports whether the options ask about the caller's rights or password, and run no command.
func (o *options) onlyChecks() bool {
	return o.validate || o.list || o.reset && len(o.command) == 0 && !o.shell && !o.login
}

// special matches the characters that sudo escapes for a shell. It leaves "$", so the shell expands variables.
var special = lazyregexp.New(`[^\w$\n[:^ascii:]-]`)

// argv returns the command line. With -s or -i, that is the shell's.
func (o *options) argv(loginShell string) []string {
	var argv []string
	switch {
	case o.login:
		argv = []string{loginShell, "-l"}
	case o.shell:
		argv = []string{"/bin/sh", "-c", `exec "${SHELL:-$(command -v bash || echo sh)}" "$@"`, "sudo"}
	default:
		return o.command
	}
	if len(o.command) == 0 {
		return argv
	}

	words := make([]string, len(o.command))
	for i, word := range o.command {
		words[i] = strings.ReplaceAll(special.ReplaceAllString(word, `\$0`), "\n", "'\n'")
		if word == "" {
			words[i] = "''"
		}
	}
	return append(argv, "-c", strings.Join(words, " "))
}
