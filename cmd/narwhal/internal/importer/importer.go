// Package importer converts the pipeline files of other CI systems to narwhal.yml.
//
// Invariant: nothing is dropped silently. Each key of the input is converted with the same meaning, has a note that
// says why it does not affect the result, or is a problem that makes its job fail.
//
// Start reading at Convert. Package source reads the input, a package for each system converts it, and package draft
// writes the output.
package importer

import (
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/github"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/gitlab"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/woodpecker"
)

// Format is the file format of a CI system.
type Format struct {
	Name  string // the value of --format
	Title string
	// globs match the format's files, relative to the root of a repository.
	globs []string
	// recognize reports whether a document looks like the format.
	recognize func(doc *source.Node) bool
	// convert merges files into one pipeline. It returns an error only if a file cannot be read at all.
	convert func(repo fs.FS, files []source.File) (*draft.Pipeline, error)
}

// Formats returns the supported formats, in the order in which Detect tries them.
func Formats() []Format {
	return []Format{
		{"drone", "Drone", []string{".drone.yml", ".drone.yaml"}, woodpecker.Drone.Recognize, woodpecker.Drone.Convert},
		{
			"woodpecker", "Woodpecker",
			[]string{".woodpecker.yml", ".woodpecker.yaml", ".woodpecker/*.yml", ".woodpecker/*.yaml"},
			woodpecker.Woodpecker.Recognize, woodpecker.Woodpecker.Convert,
		},
		{
			"github", "GitHub Actions",
			[]string{".github/workflows/*.yml", ".github/workflows/*.yaml", ".gitea/workflows/*.yml",
				".gitea/workflows/*.yaml", ".forgejo/workflows/*.yml", ".forgejo/workflows/*.yaml"},
			github.Recognize, github.Convert,
		},
		{"gitlab", "GitLab CI", []string{".gitlab-ci.yml"}, gitlab.Recognize, gitlab.Convert},
	}
}

// Names returns the values of --format.
func Names() []string {
	var names []string
	for _, f := range Formats() {
		names = append(names, f.Name)
	}
	return names
}

// Find returns the format's files in a repository.
func (f Format) Find(repo fs.FS) []string {
	var names []string
	for _, glob := range f.globs {
		found, _ := fs.Glob(repo, glob) // the only error is a malformed pattern
		names = append(names, found...)
	}
	slices.Sort(names)
	return names
}

// Root returns the root of the repository, if the slash-separated name is a usual location of the format's files.
func (f Format) Root(name string) (string, bool) {
	for _, glob := range f.globs {
		parts := strings.Split(name, "/")
		start := max(len(parts)-strings.Count(glob, "/")-1, 0)
		if ok, _ := path.Match(glob, path.Join(parts[start:]...)); ok {
			return path.Clean(strings.Join(append(parts[:start], "."), "/")), true
		}
	}
	return "", false
}

// Detect returns the format of a file, by its name or else by its content.
func Detect(file source.File) (Format, error) {
	for _, f := range Formats() {
		if _, ok := f.Root(file.Name); ok {
			return f, nil
		}
	}
	docs, err := source.Parse(file)
	if err != nil {
		return Format{}, err
	}
	for _, f := range Formats() {
		if slices.ContainsFunc(docs, f.recognize) {
			return f, nil
		}
	}
	return Format{}, fmt.Errorf("%s: cannot tell which CI system the file is for; set --format to one of %s",
		file.Name, strings.Join(Names(), ", "))
}

// Convert converts one or more files to one pipeline. repo is the repository, from which included files are read.
func (f Format) Convert(repo fs.FS, files []source.File) (draft.Result, error) {
	p, err := f.convert(repo, files)
	if err != nil {
		return draft.Result{}, err
	}
	var names []string
	for _, file := range files {
		names = append(names, file.Name)
	}
	return draft.Render(p, names)
}
