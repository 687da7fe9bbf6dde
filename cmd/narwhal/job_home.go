//go:build linux

package main

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/spf13/pflag"
)

// addJobHomeFlag adds --job-home to f.
func addJobHomeFlag(f *pflag.FlagSet, dir *string) {
	f.StringVar(dir, "job-home", "",
		"with --executor process, use this `directory` as the HOME of all jobs (default: an empty one for each job)")
}

// createJobHome creates the directory of --job-home if necessary, and returns its absolute path. It returns "" if the
// flag is not set.
func createJobHome(dir, executor string) (string, error) {
	if dir == "" {
		return "", nil
	}
	if executor != "process" {
		return "", fmt.Errorf("--job-home %s: needs --executor process; in containers, keep files with \"cache\"", dir)
	}

	path, err := filepath.Abs(dir)
	if err == nil {
		err = os.MkdirAll(path, 0o700)
	}
	if err != nil {
		return "", fmt.Errorf("--job-home %s: %w; name a directory that exists, or that this user can create", dir, err)
	}
	return path, nil
}
