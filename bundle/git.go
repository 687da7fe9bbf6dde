package bundle

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os/exec"
	"slices"
	"strings"
	"time"
)

// Git runs git in a checkout of the user, with the user's own configuration, and returns its output.
func Git(ctx context.Context, dir string, args ...string) (string, error) {
	return runGit(ctx, dir, nil, args)
}

func runGit(ctx context.Context, dir string, env, args []string) (string, error) {
	var out bytes.Buffer
	if err := pipeGit(ctx, dir, env, args, nil, &out); err != nil {
		return "", err
	}
	return out.String(), nil
}

// pipeGit runs git with the given standard input and output.
func pipeGit(ctx context.Context, dir string, env, args []string, stdin io.Reader, stdout io.Writer) error {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = dir
	cmd.Env = append(append(slices.DeleteFunc(cmd.Environ(), isRepoVariable), "LC_ALL=C", "GIT_OPTIONAL_LOCKS=0"), env...)
	cmd.WaitDelay = 5 * time.Second // for child processes that outlive git
	var stderr bytes.Buffer
	cmd.Stdin, cmd.Stdout, cmd.Stderr = stdin, stdout, &stderr
	if err := cmd.Run(); err != nil {
		if text := strings.TrimSpace(stderr.String()); text != "" {
			return fmt.Errorf("git %s: %w: %s", args[0], err, text)
		}
		return fmt.Errorf("git %s: %w", args[0], err)
	}
	return nil
}

// EntryType converts the octal mode of an entry of a git tree. A regular file has the type 0, and a submodule has
// fs.ModeIrregular.
func EntryType(gitMode string) fs.FileMode {
	switch mode := strings.TrimLeft(gitMode, "0"); {
	case strings.HasPrefix(mode, "100"):
		return 0
	case mode == "40000":
		return fs.ModeDir
	case mode == "120000":
		return fs.ModeSymlink
	}
	return fs.ModeIrregular
}
