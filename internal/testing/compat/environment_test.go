package compat

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestJobVariables compares the environment of the same job on a new node of each version.
func TestJobVariables(t *testing.T) {
	t.Parallel()
	old := get(t, released.sample).jobVariables
	requireCount(t, "job variables", len(old), 20)
	reportBreaks(t, compareJobVariables(old, get(t, current.sample).jobVariables),
		"Users' scripts read these. Keep each variable and its value, and add a new one beside it.")
}

const printEnvironment = `
inputs: {level: {type: choice, options: [info, debug], default: info}}
jobs:
  print:
    matrix: {os: [linux]}
    steps: [{command: env > variables}]
    artifacts: {paths: [variables]}
`

// readJobVariables runs a job and returns the variables that narwhal sets for it.
func readJobVariables(ctx context.Context, n *node) (map[string]string, error) {
	repo, err := newRepository("acme/api")
	if err != nil {
		return nil, err
	}
	build, err := n.build(ctx, repo, printEnvironment)
	if err != nil {
		return nil, err
	}
	if build.Status != fsm.Passed {
		return nil, fmt.Errorf("the build that prints its environment %s: %s", build.Status, build.Reason)
	}
	text, err := n.artifact(ctx, build.Jobs[len(build.Jobs)-1].ID, "variables")
	if err != nil {
		return nil, err
	}
	placeholders := strings.NewReplacer(build.SHA, "<commit>", string(n.ID), "<node ID>", n.API, "<URL>")
	variables := map[string]string{}
	for line := range strings.SplitSeq(string(text), "\n") {
		name, value, _ := strings.Cut(line, "=")
		if prefix, _, _ := strings.Cut(name, "_"); slices.Contains([]string{"CI", "NARWHAL", "MATRIX", "INPUT"}, prefix) {
			variables[name] = placeholders.Replace(value)
		}
	}
	// The token depends on timing, but its width is fixed so that scripts can compare it as text.
	if value, ok := variables["NARWHAL_FENCE_TOKEN"]; ok {
		variables["NARWHAL_FENCE_TOKEN"] = fmt.Sprintf("<%d characters>", len(value))
	}
	return variables, nil
}

func compareJobVariables(old, updated map[string]string) (breaks []string) {
	for name, before := range old {
		if after, ok := updated[name]; !ok {
			breaks = append(breaks, name+": no longer set")
		} else if before != after {
			breaks = append(breaks, fmt.Sprintf("%s: changed from %q to %q", name, before, after))
		}
	}
	return breaks
}

func TestJobVariablesDetectsBreaks(t *testing.T) {
	t.Parallel()
	old := get(t, released.sample).jobVariables
	broken := maps.Clone(old)
	delete(broken, "NARWHAL_TAG")
	broken["NARWHAL_BRANCH"] = "refs/heads/main"
	broken["NARWHAL_ADDED"] = "1"
	wantBreaks(t, compareJobVariables(old, broken),
		"NARWHAL_TAG: no longer set", `NARWHAL_BRANCH: changed from "main" to "refs/heads/main"`)
}

// directVariables are the variables that the release's own code reads without a flag.
var directVariables = []string{
	"DOCKER_CONFIG", "NO_COLOR", "TERM", "PATH", "SSH_AUTH_SOCK", "https_proxy", "http_proxy", "no_proxy",
}

// variableReaders are the import path prefixes of the packages that may read directVariables.
// If a library takes over a variable, add that library's package.
var variableReaders = []string{modulePath + "/"}

// TestDirectVariables inspects source code, because the effects of these variables need
// a terminal, a registry or a proxy. It shows that a variable is read, not how it is used.
func TestDirectVariables(t *testing.T) {
	t.Parallel()
	if unread := unreadVariables(linkedFiles(t, &released)); len(unread) > 0 {
		t.Fatalf("the release does not match directVariables: %v", unread)
	}
	reportBreaks(t, unreadVariables(linkedFiles(t, &current)),
		"Keep reading the variable. If a library now reads it, add the library to variableReaders.")
}

// linkedFiles parses the files of variableReaders that are compiled into the binary.
func linkedFiles(t *testing.T, v *version) (files []*ast.File) {
	t.Helper()
	const format = `{{range .GoFiles}}{{$.ImportPath}} {{$.Dir}}/{{.}}{{"\n"}}{{end}}`
	cmd := exec.CommandContext(t.Context(), "go", "list", "-buildvcs=false", buildTags,
		"-deps", "-f", format, "./cmd/narwhal")
	cmd.Dir, cmd.Env = get(t, v.tree), goEnvironment()
	out, err := output(cmd)
	must(t, err)
	for line := range strings.SplitSeq(string(out), "\n") {
		importPath, name, _ := strings.Cut(line, " ")
		if slices.ContainsFunc(variableReaders, func(prefix string) bool { return strings.HasPrefix(importPath, prefix) }) {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			must(t, err)
			files = append(files, file)
		}
	}
	return files
}

// unreadVariables reports the directVariables that are not a string literal in a file that reads the environment.
func unreadVariables(files []*ast.File) (breaks []string) {
	var read []string
	for _, file := range files {
		var literals []string
		readsEnvironment := false
		for n := range ast.Preorder(file) {
			switch n := n.(type) {
			case *ast.SelectorExpr:
				readsEnvironment = readsEnvironment || n.Sel.Name == "Getenv" || n.Sel.Name == "LookupEnv"
			case *ast.CallExpr: // packages outside cmd get os.Getenv as a parameter
				name, ok := n.Fun.(*ast.Ident)
				readsEnvironment = readsEnvironment || ok && name.Name == "getenv"
			case *ast.BasicLit:
				if text, err := strconv.Unquote(n.Value); err == nil {
					literals = append(literals, text)
				}
			}
		}
		if readsEnvironment {
			read = append(read, literals...)
		}
	}
	for _, name := range missing(directVariables, read) {
		breaks = append(breaks, name+": no longer read")
	}
	return breaks
}

func TestDirectVariablesDetectsBreaks(t *testing.T) {
	t.Parallel()
	files := linkedFiles(t, &released)
	for _, file := range files {
		for n := range ast.Preorder(file) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Value == `"NO_COLOR"` {
				literal.Value = `"NO_COLOUR"`
			}
		}
	}
	wantBreaks(t, unreadVariables(files), "NO_COLOR: no longer read")
}
