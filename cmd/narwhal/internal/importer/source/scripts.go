package source

import (
	"bytes"
	"io/fs"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// maxLookups limits the file names that CalledScripts tries for one step.
const maxLookups = 5000

// CalledScripts returns the scripts of a repository that commands name, and those that these scripts name. It includes
// the Makefile for make, and package.json for its package managers. The commands start in the root or in one of dirs.
func CalledScripts(repo fs.FS, commands string, dirs ...string) []File {
	s := scriptSearch{repo: repo, tried: map[string]bool{}}
	dirs = append([]string{"."}, dirs...)
	s.search(commands, dirs)
	for i := 0; i < len(s.found); i++ {
		s.search(string(s.found[i].Data), append(slices.Clip(dirs), path.Dir(s.found[i].Name)))
	}
	return s.found
}

type scriptSearch struct {
	repo  fs.FS
	tried map[string]bool
	found []File
	size  int
}

var (
	// directoryPrefix matches the start of a path that stands for the workspace or for the script's directory.
	directoryPrefix  = lazyregexp.New(`^(\$\{?\w+\}?|` + draft.Workspace + `)?/`)
	comment          = lazyregexp.New(`(?m)^[ \t]*#.*$`)
	scriptExtensions = strings.Fields(".sh .bash .py .rb .pl .js .mjs .cjs .mk")
	implicitScripts  = map[string]string{
		"make": "Makefile", "npm": "package.json", "yarn": "package.json", "pnpm": "package.json",
	}
)

func (s *scriptSearch) search(text string, dirs []string) {
	const maxDirs = 8
	words := strings.FieldsFunc(strings.NewReplacer(`"`, "", "'", "").Replace(text), func(c rune) bool {
		return c <= ' ' || strings.ContainsRune(";|&()<>`=,@", c)
	})
	for i, word := range words {
		if i > 0 && (words[i-1] == "cd" || words[i-1] == "-C") && len(dirs) < maxDirs {
			dirs = append(slices.Clip(dirs), directoryPrefix.ReplaceAllString(word, ""))
		}
	}
	for _, word := range words {
		name := directoryPrefix.ReplaceAllString(word, "")
		implicit, isTool := implicitScripts[word]
		if isTool {
			name = implicit
		}
		isScript := isTool || slices.Contains(scriptExtensions, path.Ext(name))
		if !isScript && (path.Ext(name) != "" || !strings.Contains(word, "/")) {
			continue
		}
		for _, dir := range dirs {
			s.try(path.Join(dir, name), isScript)
		}
	}
}

// try adds a file without its comments, if isScript is set or the file starts with "#!".
func (s *scriptSearch) try(name string, isScript bool) {
	if s.tried[name] || len(s.tried) >= maxLookups || s.size > MaxSize {
		return
	}
	s.tried[name] = true
	if info, err := fs.Stat(s.repo, name); err != nil || !info.Mode().IsRegular() { // a step may generate it
		return
	}
	if file, err := Open(s.repo, name); err == nil && (isScript || bytes.HasPrefix(file.Data, []byte("#!"))) {
		file.Data = comment.ReplaceAll(file.Data, nil)
		s.found, s.size = append(s.found, file), s.size+len(file.Data)
	}
}

// variableRead matches $NAME, ${NAME and $(NAME), and the forms env.NAME, ENV{NAME and "NAME" of other languages.
var variableRead = lazyregexp.New(`(?:\$[{(]?|\benv\.|\bENV\{)([A-Z][A-Z0-9_]*)\b|["']([A-Z][A-Z0-9_]*)["']`)

// Reads yields the first position and the name of each variable in upper case that a script appears to read.
func (f File) Reads() iter.Seq2[draft.Pos, string] {
	return func(yield func(draft.Pos, string) bool) {
		seen, at := map[string]bool{}, draft.Pos{File: f.Name}
		for line := range strings.Lines(string(f.Data)) {
			at.Line++
			for _, m := range variableRead.FindAllStringSubmatch(line, -1) {
				name := m[1] + m[2]
				if !seen[name] && !yield(at, name) {
					return
				}
				seen[name] = true
			}
		}
	}
}
