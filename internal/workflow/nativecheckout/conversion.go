package nativecheckout

// This file detects whether the job's git would write other files than the node's git has written.

import (
	"cmp"
	"context"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
)

const conversionKeys = `^(core\.(autocrlf|eol|symlinks|attributesfile)|filter\..*\.(smudge|process))$`

// convertsFiles reports whether the job's configuration of git may change files during a checkout.
func (c *stepCheckout) convertsFiles(ctx context.Context) bool {
	configHome := cmp.Or(c.step.Getenv("XDG_CONFIG_HOME"), filepath.Join(c.step.Getenv("HOME"), ".config"))
	if isFile(filepath.Join(configHome, "git", "attributes")) {
		return true
	}

	text, _ := c.git(ctx, "config", "--get-regexp", conversionKeys) // it fails if no key is set
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), " ")
		isLFS := strings.HasPrefix(key, "filter.lfs.") // the input "lfs" decides about those files
		if !isLFS && !slices.Contains(neutralValues[key], strings.ToLower(value)) {
			return true
		}
	}
	return false
}

// convertOtherThanLFS has the job's git write the files again, except those of LFS.
func (c *stepCheckout) convertOtherThanLFS(ctx context.Context) error {
	const others = ":(exclude,attr:filter=lfs)"
	names, err := c.git(ctx, "ls-files", "-z", "--", ".", others)
	if err != nil || names == "" {
		return err
	}

	for name := range strings.SplitSeq(strings.TrimSuffix(names, "\x00"), "\x00") {
		_ = syscall.Unlink(filepath.Join(c.dir, name)) // it fails for a submodule, and outside a sparse checkout
	}
	if _, err := c.git(ctx, "checkout", "--quiet", "--", ".", others); err != nil || !c.submodules {
		return err
	}

	rewrite := "git ls-files -z -- . '" + others + "' | xargs -0 rm -f -- 2>/dev/null; " +
		"git ls-files -z --deleted | git checkout-index --index -z --stdin"
	_, err = c.git(ctx, c.recursive("foreach", rewrite)...)
	return err
}

// neutralValues has the common values of keys that change no file.
var neutralValues = map[string][]string{
	"core.autocrlf": {"false", "input"},
	"core.eol":      {"lf", "native"},
	"core.symlinks": {"true"},
}
