//go:build linux

package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// addJobEnvFlag adds --job-env to f.
func addJobEnvFlag(f *pflag.FlagSet, names *[]string) {
	f.StringSliceVar(names, "job-env", nil,
		"with --executor process, pass narwhal's own variable with this `name`, such as PATH, to all jobs; repeatable")
}

var variableName = lazyregexp.New(`^[A-Za-z_]\w*$`)

// readJobEnv returns the variables that --job-env names, as NAME=VALUE.
func readJobEnv(names []string, executor string) (env []string, err error) {
	for _, text := range names {
		name, _, hasValue := strings.Cut(text, "=") // the value may be a secret, so no error has it
		value, isSet := os.LookupEnv(name)
		switch {
		case executor != "process":
			return nil, fmt.Errorf(`--job-env %s: needs --executor process; in containers, use "env" or the image`, name)
		case hasValue || !variableName.MatchString(name):
			return nil, fmt.Errorf("--job-env %q: give only the name of a variable, and set it in narwhal's environment", name)
		case !isSet:
			return nil, fmt.Errorf("--job-env %s: the variable is not set; export it, or add Environment= to the systemd unit", name)
		}
		env = append(env, name+"="+value)
	}
	return env, nil
}
