package main

import (
	"io/fs"
	"strings"

	"github.com/codepr/narwhal/pipeline"
)

func probeReadTree(tree probeTree) (*pipeline.File, error) {
	source, err := pipeline.Find(tree, "")
	if err != nil {
		return nil, err
	}
	source.OpenRepo = tree.openRepo
	return source.Read(pipeline.Options{}, nil)
}

// probeTree has the files of a repository by path, and those of other repositories as "REPO@REF:PATH".
type probeTree map[string][]byte

func (t probeTree) ReadFile(path string) ([]byte, error) {
	if data, ok := t[path]; ok {
		return data, nil
	}
	return nil, fs.ErrNotExist
}

func (t probeTree) ReadDir(dir string) (map[string]fs.FileMode, error) {
	if dir != "." {
		t = t.under(dir + "/")
	}
	if len(t) == 0 {
		return nil, fs.ErrNotExist
	}
	entries := map[string]fs.FileMode{}
	for path := range t {
		if name, _, nested := strings.Cut(path, "/"); nested {
			entries[name] = fs.ModeDir
		} else {
			entries[name] = 0
		}
	}
	return entries, nil
}

func (t probeTree) openRepo(repo, ref string) (pipeline.Tree, error) {
	return t.under(repo + "@" + ref + ":"), nil
}

func (t probeTree) under(prefix string) probeTree {
	files := probeTree{}
	for path, data := range t {
		if rest, ok := strings.CutPrefix(path, prefix); ok {
			files[rest] = data
		}
	}
	return files
}
