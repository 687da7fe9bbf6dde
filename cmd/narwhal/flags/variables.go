package flags

import (
	"strings"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/pipeline"
)

// Variables holds the values of --var, which stands in for the cluster's variables in commands that need no node.
type Variables []string

// Register adds the flag to f.
func (v *Variables) Register(f *pflag.FlagSet) {
	f.StringArrayVar((*[]string)(v), "var", nil,
		"define a variable as `name=value`, like the setting var.NAME of a cluster; repeatable")
}

// Parse returns the variables by name, or a usage error.
func (v *Variables) Parse() (map[string]string, error) {
	variables := make(map[string]string, len(*v))
	for _, pair := range *v {
		name, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, exit.Misuse("--var %q: want NAME=value", pair)
		}
		if err := pipeline.CheckVariableName(name); err != nil {
			return nil, exit.Misuse("--var %q: %w", name, err)
		}
		variables[name] = value
	}
	return variables, nil
}
