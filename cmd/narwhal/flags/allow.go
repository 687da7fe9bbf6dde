package flags

import (
	"fmt"

	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/pipeline"
)

// Allow holds the values of --allow.
type Allow []string

// Register adds the flag to f.
func (a *Allow) Register(f *pflag.FlagSet) {
	f.StringSliceVar((*[]string)(a), "allow", nil,
		"let jobs use the capability with this `name`: engine, image-build, docker[=shared], privileged, volumes=PATH[:ro], "+
			"devices=PATH or gpus; docker and privileged give a job root access to this host; repeatable")
}

// Parse validates the values for a node with the given --executor.
func (a *Allow) Parse(executor string) (pipeline.Allowlist, error) {
	list, err := pipeline.ParseAllowlist(*a)
	if err != nil {
		return nil, fmt.Errorf("--allow %w", err)
	}
	if c := list.NeedsContainers(); c != "" && executor == "process" {
		return nil, fmt.Errorf("--allow %s: --executor process has no containers; it can allow only devices and gpus", c)
	}
	return list, nil
}
