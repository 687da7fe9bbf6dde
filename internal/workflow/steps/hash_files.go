package steps

// This file implements hashFiles() with the rules of GitHub's @actions/glob. The digest depends on the order of the
// files, so the search has the same order.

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
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/bmatcuk/doublestar/v4"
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
	if strings.HasPrefix(args[0], "--") {
		if !strings.EqualFold(args[0], followOption) {
			return "", fmt.Errorf("unknown option %q; the only one is %s", args[0], followOption)
		}
		h.follow, args = true, args[1:]
	}
	for line := range strings.Lines(strings.Join(args, "\n")) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		p, err := parseGlob(line, workspace, home)
		if err != nil {
			return "", err
		}
		h.globs = append(h.globs, p)
	}
	for _, root := range searchRoots(h.globs) {
		if err := h.visit(ctx, root, nil); err != nil {
			return "", err
		}
	}
	if h.files == 0 {
		return "", nil
	}
	return hex.EncodeToString(h.sum.Sum(nil)), nil
}

// glob is a pattern. It matches a path, and everything below it.
type glob struct {
	root     string   // the leading segments that have no wildcard
	segments []string // the others
	negated  bool
	dirOnly  bool
}

func parseGlob(line, workspace, home string) (glob, error) {
	g, text := glob{root: workspace}, line
	for strings.HasPrefix(text, "!") {
		g.negated, text = !g.negated, strings.TrimSpace(text[1:])
	}
	g.dirOnly = strings.HasSuffix(text, "/")
	segments := strings.FieldsFunc(text, func(c rune) bool { return c == '/' })
	switch {
	case text == "":
		return g, fmt.Errorf("the pattern %q is empty", line)
	case text[0] == '/':
		g.root = "/"
	case segments[0] == ".":
		segments = segments[1:]
	case segments[0] == "~":
		g.root, segments = filepath.Join("/", home), segments[1:]
	}
	for _, segment := range segments {
		if segment == "." || segment == ".." {
			return g, fmt.Errorf(`the pattern %q has "." or ".."; write the path from the workspace`, line)
		}
		escaped := strings.NewReplacer("{", `\{`, "}", `\}`).Replace(segment) // braces have no meaning
		switch literal := !strings.ContainsAny(segment, `*?[\`) || !doublestar.ValidatePattern(escaped); {
		case literal && g.segments == nil:
			g.root = filepath.Join(g.root, segment)
		case literal:
			g.segments = append(g.segments, strings.ReplaceAll(escaped, "[", `\[`))
		default:
			g.segments = append(g.segments, escaped)
		}
	}
	return g, nil
}

// within reports whether path is dir or is below it, and returns the rest of the path.
func within(dir, path string) (rest string, ok bool) {
	if path == dir {
		return "", true
	}
	return strings.CutPrefix(path, strings.TrimSuffix(dir, "/")+"/")
}

// test reports whether the pattern matches a file, and whether it can match something below a directory of that path.
func (g glob) test(path string) (matches, below bool) {
	rest, ok := within(g.root, path)
	if !ok {
		_, below = within(path, g.root)
		return false, below
	}
	// reached[i] is set if the first i segments can match the names so far.
	end := len(g.segments)
	reached, next := make([]bool, end+1), make([]bool, end+1)
	reached[0] = true
	for {
		for i, segment := range g.segments {
			reached[i+1] = reached[i+1] || reached[i] && segment == "**"
		}
		if rest == "" || reached[end] {
			return reached[end] && (rest != "" || !g.dirOnly), slices.Contains(reached, true)
		}
		var name string
		name, rest, _ = strings.Cut(rest, "/")
		clear(next)
		for i, segment := range g.segments {
			if reached[i] && segment == "**" {
				next[i] = true
			} else if reached[i] && doublestar.MatchUnvalidated(segment, name) {
				next[i+1] = true
			}
		}
		reached, next = next, reached
	}
}

// searchRoots returns the paths to search, in the order of the patterns. None is below another.
func searchRoots(globs []glob) (roots []string) {
	for _, g := range globs {
		covered := slices.ContainsFunc(globs, func(other glob) bool {
			rest, _ := within(other.root, g.root)
			return !other.negated && rest != "" && rest != g.root
		})
		if !g.negated && !covered && !slices.Contains(roots, g.root) {
			roots = append(roots, g.root)
		}
	}
	return roots
}

type hasher struct {
	workspace string
	globs     []glob
	follow    bool

	sum   hash.Hash
	files int
}

// visit hashes the matching files at or below a path. parents holds the directories above it.
func (h *hasher) visit(ctx context.Context, path string, parents []fs.FileInfo) error {
	matches, below := false, false
	for _, g := range h.globs {
		if m, b := g.test(path); g.negated {
			matches = matches && !m
		} else {
			matches, below = matches || m, below || b
		}
	}
	_, inside := within(h.workspace, path)
	_, above := within(path, h.workspace)
	if ctx.Err() != nil || !matches && !below || !inside && !above {
		return context.Cause(ctx)
	}
	stat := os.Lstat
	if h.follow {
		stat = os.Stat
	}
	info, err := stat(path)
	switch {
	case err != nil:
		return ignoreMissing(err)
	case !info.IsDir() && matches && inside:
		return h.add(path)
	case !info.IsDir() || slices.ContainsFunc(parents, func(p fs.FileInfo) bool { return os.SameFile(p, info) }):
		return nil
	}
	children, err := os.ReadDir(path)
	for i := 0; i < len(children) && err == nil; i++ {
		err = h.visit(ctx, filepath.Join(path, children[i].Name()), append(parents, info))
	}
	return err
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
