package archive

import (
	"fmt"
	"io/fs"
	"path"
	"path/filepath"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// Places are the absolute host directories against which entry names are resolved.
type Places struct {
	Root string // base of relative names: the workspace
	Home string // base of ~; empty if there is none
}

// place is a path or pattern, split into a literal directory and a part that may contain wildcards.
type place struct {
	prefix  string // prefix of its entry names: "", "~/.m2/" or "/go/pkg/"
	dir     string // host directory for prefix; may pass through links
	pattern string // relative to dir, slash-separated
}

// locate parses a path from a pipeline file.
func (p Places) locate(name string) (place, error) {
	if name == "" || strings.ContainsRune(name, 0) {
		return place{}, fmt.Errorf("%w: %q", ErrPath, name)
	}
	if !doublestar.ValidatePattern(name) {
		return place{}, fmt.Errorf("%w: %q is not a valid pattern; check its brackets", ErrPath, name)
	}
	rest, inHome := strings.CutPrefix(name, "~/")
	switch {
	case name == "~":
		rest, inHome = ".", true
	case path.IsAbs(name):
		if rest = strings.TrimPrefix(path.Clean(name), "/"); rest == "" {
			return place{}, fmt.Errorf("%w: %q is the whole file system", ErrPath, name)
		}
		return split("/", "/", rest), nil
	default:
		rest = path.Clean(rest)
	}
	if rest == ".." || strings.HasPrefix(rest, "../") || path.IsAbs(rest) {
		return place{}, fmt.Errorf("%w: %q is outside its base directory", ErrPath, name)
	}
	if !inHome {
		return place{dir: p.Root, pattern: rest}, nil
	}
	if p.Home == "" {
		return place{}, fmt.Errorf("%w: %q: no home directory is set", ErrPath, name)
	}
	return split("~/", p.Home, rest), nil
}

// split moves the leading wildcard-free elements of rest into the place's directory. The last element always stays
// in the pattern.
func split(prefix, dir, rest string) place {
	base, pattern := doublestar.SplitPattern(rest)
	if base == "." {
		return place{prefix: prefix, dir: dir, pattern: pattern}
	}
	return place{prefix: prefix + base + "/", dir: filepath.Join(dir, filepath.FromSlash(base)), pattern: pattern}
}

// entryName returns the archive entry name for rel, a path relative to the place.
func (p place) entryName(rel string) string {
	switch {
	case rel == "." && p.prefix != "":
		return strings.TrimSuffix(p.prefix, "/")
	case p.prefix == "" && (rel == "~" || strings.HasPrefix(rel, "~/")):
		return "./" + rel
	}
	return p.prefix + rel
}

// relPath returns an entry's path relative to the place. ok is false if the entry does not belong to the place.
func (p place) relPath(name string) (rel string, ok bool) {
	if p.prefix == "" {
		name, ok = workspaceName(name)
		return name, ok && p.matches(name)
	}
	if name+"/" == p.prefix {
		rel = "."
	} else if rel, ok = strings.CutPrefix(name, p.prefix); !ok || !validPath(rel) {
		return "", false
	}
	return rel, p.matches(rel)
}

// workspaceName returns an entry's path relative to the workspace. ok is false if the entry is not in the workspace.
func workspaceName(name string) (rel string, ok bool) {
	if name == "~" || strings.HasPrefix(name, "~/") {
		return "", false
	}
	rel = strings.TrimPrefix(name, "./")
	return rel, validPath(rel) && !strings.ContainsRune(rel, 0)
}

// validEntryName reports whether name is a clean path in the home directory, the file system or the workspace.
func validEntryName(name string) bool {
	for _, prefix := range []string{"~/", "/", "./"} {
		if rel, ok := strings.CutPrefix(name, prefix); ok {
			return validPath(rel)
		}
	}
	return validPath(name)
}

// validPath is like fs.ValidPath, but accepts names that are not UTF-8, as Linux and Pack do.
func validPath(name string) bool { return fs.ValidPath(strings.ToValidUTF8(name, "_")) }

// matches reports whether rel or one of its parent directories matches the pattern.
func (p place) matches(rel string) bool {
	if p.pattern == "." {
		return true
	}
	if !hasMeta(p.pattern) {
		return rel == p.pattern || strings.HasPrefix(rel, p.pattern+"/")
	}
	for {
		if doublestar.MatchUnvalidated(p.pattern, rel) {
			return true
		}
		if rel == "." {
			return false
		}
		rel = path.Dir(rel)
	}
}

func hasMeta(pattern string) bool { return strings.ContainsAny(pattern, `*?[{\`) }
