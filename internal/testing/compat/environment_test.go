package compat

import (
	"context"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// TestJobVariables compares the environment of the same job on a new node of each version.
func TestJobVariables(t *testing.T) { forEachRelease(t, guardJobVariables) }

func guardJobVariables(t *testing.T, released *version) {
	old := get(t, released.sample).jobVariables
	released.requireCount(t, "job variables", len(old))
	released.reportBreaks(t, compareJobVariables(old, get(t, current.sample).jobVariables),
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

// printLaterEnvironment uses the keys of the second release that set variables.
const printLaterEnvironment = `
jobs:
  version:
    steps: [{command: 'echo number=7 > "$NARWHAL_OUTPUT"'}]
  print:
    needs: [version]
    parallel: 2
    environment: staging
    steps: [{command: ': "${needs.version.outputs.number}"; env > variables'}]
    artifacts: {paths: [variables]}
`

// pathVariables name files in the job's temporary directory.
var pathVariables = []string{
	"NARWHAL_ENV", "NARWHAL_OUTPUT", "NARWHAL_SPLIT", "NARWHAL_SUMMARY", "NARWHAL_TEST_DURATIONS",
}

// readJobVariables returns the variables that narwhal sets for jobs. Those of printLaterEnvironment have a suffix.
func readJobVariables(ctx context.Context, v *version, n *node) (map[string]string, error) {
	repo, err := newRepository("acme/api")
	if err != nil {
		return nil, err
	}
	variables, err := printVariables(ctx, n, repo, printEnvironment, "print (linux)")
	if err != nil || v.isFirst() {
		return variables, err
	}
	rules := api.EnvironmentChange{RestrictionChange: api.RestrictionChange{Refs: []string{"main"}}}
	if _, err := n.client.SetEnvironment(ctx, repo.Name, "staging", rules); err != nil {
		return nil, err
	}
	later, err := printVariables(ctx, n, repo, printLaterEnvironment, "print (2/2)")
	for name, value := range later {
		variables[name+" in a parallel deployment"] = value
	}
	return variables, err
}

// printVariables builds a file, and returns the variables that the named job printed.
func printVariables(
	ctx context.Context, n *node, repo *testcluster.Repository, file, jobName string,
) (map[string]string, error) {
	build, err := n.build(ctx, repo, file)
	if err != nil {
		return nil, err
	}
	if build.Status != fsm.Passed {
		return nil, fmt.Errorf("the build that prints its environment %s: %s", build.Status, build.Reason)
	}
	job := jobNamed(build, jobName).ID
	text, err := n.artifact(ctx, job, "variables")
	if err != nil {
		return nil, err
	}
	placeholders := strings.NewReplacer(build.SHA, "<commit>", string(n.ID), "<node ID>", n.API, "<URL>")
	variables := map[string]string{}
	for line := range strings.SplitSeq(string(text), "\n") {
		name, value, _ := strings.Cut(line, "=")
		prefix, _, _ := strings.Cut(name, "_")
		switch {
		case name == "NARWHAL_FENCE_TOKEN":
			// The token depends on timing, but its width is fixed so that scripts can compare it as text.
			variables[name] = fmt.Sprintf("<%d characters>", len(value))
		case name == "NARWHAL_JOB" && value == job.String():
			variables[name] = "<job ID>" // jobs that use outputs are numbered in the order in which they are planned
		case slices.Contains(pathVariables, name) && filepath.IsAbs(value):
			variables[name] = "<path>"
		case slices.Contains([]string{"CI", "NARWHAL", "MATRIX", "INPUT"}, prefix):
			variables[name] = placeholders.Replace(value)
		}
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
	released := releases[0]
	old := get(t, released.sample).jobVariables
	broken := maps.Clone(old)
	delete(broken, "NARWHAL_TAG")
	broken["NARWHAL_BRANCH"] = "refs/heads/main"
	broken["NARWHAL_ADDED"] = "1"
	wantBreaks(t, compareJobVariables(old, broken),
		"NARWHAL_TAG: no longer set", `NARWHAL_BRANCH: changed from "main" to "refs/heads/main"`)
}

// directVariables returns the variables that a release's own code reads without a flag.
func directVariables(released *version) []string {
	names := "DOCKER_CONFIG NO_COLOR TERM PATH SSH_AUTH_SOCK https_proxy http_proxy no_proxy"
	if !released.isFirst() {
		names += ` NARWHAL_CONFIG_DIR NARWHAL_CONTEXT NARWHAL_TOKEN SSH_CONNECTION DISPLAY WAYLAND_DISPLAY GOGC
			DOCKER_HOST DOCKER_CONTEXT DOCKER_TLS DOCKER_TLS_VERIFY
			SSL_CERT_FILE SSL_CERT_DIR CURL_CA_BUNDLE GIT_SSL_CAINFO GIT_SSL_CAPATH GIT_PROXY_SSL_CAINFO`
	}
	return strings.Fields(names)
}

// variableReaders are the import path prefixes of the packages that may read directVariables.
// If a library takes over a variable, add that library's package.
var variableReaders = []string{modulePath + "/"}

// TestDirectVariables inspects source code, because the effects of these variables need
// a terminal, a registry or a proxy. It shows that a variable is read, not how it is used.
func TestDirectVariables(t *testing.T) { forEachRelease(t, guardDirectVariables) }

func guardDirectVariables(t *testing.T, released *version) {
	if unread := unreadVariables(released, linkedFiles(t, released)); len(unread) > 0 {
		t.Fatalf("the release does not match directVariables: %v", unread)
	}
	released.reportBreaks(t, unreadVariables(released, linkedFiles(t, current)),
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
func unreadVariables(released *version, files []*ast.File) (breaks []string) {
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
	for _, name := range missing(directVariables(released), read) {
		breaks = append(breaks, name+": no longer read")
	}
	return breaks
}

func TestDirectVariablesDetectsBreaks(t *testing.T) {
	t.Parallel()
	released := releases[0]
	files := linkedFiles(t, released)
	for _, file := range files {
		for n := range ast.Preorder(file) {
			if literal, ok := n.(*ast.BasicLit); ok && literal.Value == `"NO_COLOR"` {
				literal.Value = `"NO_COLOUR"`
			}
		}
	}
	wantBreaks(t, unreadVariables(released, files), "NO_COLOR: no longer read")
}
