package steps

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"io/fs"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/workflow/glob"
)

const (
	hashTimeout  = 2 * time.Minute
	followOption = "--follow-symbolic-links"
)

func (r *runner) hashFiles(args []string) (string, error) {
	ctx, cancel := context.WithTimeoutCause(r.Cleanup, hashTimeout, errors.New("it took more than two minutes"))
	defer cancel()
	return hashFiles(ctx, r.Workspace, r.baseEnv["HOME"], args)
}

// hashFiles returns the SHA-256 of the SHA-256 of each matching file in the workspace, or "" if none matches.
func hashFiles(ctx context.Context, workspace, home string, args []string) (string, error) {
	h := &hasher{workspace: workspace, sum: sha256.New()}
	search := glob.Search{Skip: h.isOutside, Found: h.add, StatError: ignoreMissing}
	if strings.HasPrefix(args[0], "--") {
		if !strings.EqualFold(args[0], followOption) {
			return "", fmt.Errorf("unknown option %q; the only one is %s", args[0], followOption)
		}
		search.FollowLinks = true
		args = args[1:]
	}

	var err error
	if search.List, err = glob.Parse(strings.Join(args, "\n"), workspace, home); err != nil {
		return "", err
	}
	if err := search.Run(ctx); err != nil || h.files == 0 {
		return "", err
	}
	return hex.EncodeToString(h.sum.Sum(nil)), nil
}

type hasher struct {
	workspace string
	sum       hash.Hash
	files     int
}

// isOutside reports whether a path is neither in the workspace nor on the way to it.
func (h *hasher) isOutside(path string) bool {
	_, inside := glob.Within(h.workspace, path)
	_, above := glob.Within(path, h.workspace)
	return !inside && !above
}

// add hashes a regular file, or a link to one.
func (h *hasher) add(path string) error {
	if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() {
		return ignoreMissing(err)
	}
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = file.Close() }() // opened read-only
	sum := sha256.New()
	if _, err := io.Copy(sum, file); err != nil {
		return err
	}
	h.sum.Write(sum.Sum(nil))
	h.files++
	return nil
}

func ignoreMissing(err error) error {
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP) {
		return nil
	}
	return err
}
