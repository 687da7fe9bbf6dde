package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

var (
	fence      = regexp.MustCompile("(?ms)^```(\\w*)\n(.*?)^```$")
	inlineCall = regexp.MustCompile("`(narwhal [^`]+)`")
	lineCall   = regexp.MustCompile(`(?m)^\s*(?:sudo )?(narwhal [^#\n]+)`)
	promptCall = regexp.MustCompile(`(?m)^\$ (?:sudo |.*?\| )?(narwhal [^#\n]+)`)
)

// docCalls returns the narwhal command lines in a document's code blocks and inline code. In a console block, they
// follow a prompt, and the other lines are output.
func docCalls(text string) []string {
	var found []string
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		if m[1] == "yaml" {
			continue
		}
		call := lineCall
		if m[1] == "console" {
			call = promptCall
		}
		for _, c := range call.FindAllStringSubmatch(m[2], -1) {
			found = append(found, c[1])
		}
	}
	for _, c := range inlineCall.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
		found = append(found, c[1])
	}
	return found
}

// checkCall returns a description of the unknown command or flag in a command line, or "" if there is none. It does not
// run the command. COMMAND is a placeholder for any command.
func checkCall(t *testing.T, call string, known []string) string {
	words := strings.Fields(call)[1:]
	if words[0] == "COMMAND" {
		return ""
	}
	if !slices.Contains(known, words[0]) {
		return "unknown command " + words[0]
	}
	command := words[:1]
	for len(words) > len(command) && slices.Contains(known, strings.Join(words[:len(command)+1], " ")) {
		command = words[:len(command)+1]
	}
	flags := options(t, command...)
	for _, word := range words[len(command):] {
		if word == "--" || word == "[--" || word == "|" { // the remaining arguments belong to another program
			break
		}
		name, long := strings.CutPrefix(strings.Trim(word, "[],…"), "--")
		name, _, _ = strings.Cut(name, "=")
		short, dash := strings.CutPrefix(name, "-")
		if !long && !dash || name == "help" {
			continue
		}
		ok := false
		for full, o := range flags {
			ok = ok || long && full == name || !long && o.short == short
		}
		if !ok {
			return "narwhal " + strings.Join(command, " ") + " has no flag " + word
		}
	}
	return ""
}

func TestDocsCommandLines(t *testing.T) {
	files, err := filepath.Glob("../docs/*.md")
	if err != nil || len(files) < 4 {
		t.Fatalf("%q, %v", files, err)
	}
	known, seen := commands(t), 0
	for _, file := range append(files, "../README.md") {
		for _, call := range docCalls(document(t, strings.TrimPrefix(file, "../"))) {
			seen++
			if problem := checkCall(t, call, known); problem != "" {
				t.Errorf("%s: `%s`: %s", file, call, problem)
			}
		}
	}
	if seen < 15 {
		t.Errorf("only %d command lines were found", seen)
	}
	for _, call := range []string{"narwhal nope", "narwhal push --nope", "narwhal logs -x 42", "narwhal secret set A --json"} {
		if checkCall(t, call, known) == "" {
			t.Errorf("checkCall accepts the invalid command line `%s`", call)
		}
	}
	const console = "```console\n$ narwhal run\nnarwhal output\n$ sudo narwhal status\n$ cat a | narwhal lint -\n```"
	want := []string{"narwhal run", "narwhal status", "narwhal lint -"}
	if got := docCalls(console); !slices.Equal(got, want) {
		t.Errorf("the calls in a console block are %q, want %q", got, want)
	}
}

// TestDocsPipelines parses and plans every narwhal.yml example, and this repository's own file. Code blocks that are
// marked yml instead of yaml belong to other CI systems.
func TestDocsPipelines(t *testing.T) {
	files := map[string]string{"narwhal.yml": document(t, "narwhal.yml")}
	docs, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	counts := make(map[string]int)
	for _, path := range append(docs, "../README.md", moreExamples) {
		path = strings.TrimPrefix(path, "../")
		if path == "docs/includes-and-plugins.md" {
			continue // its examples span several files; TestReuseDocs in package pipeline plans them
		}
		for i, m := range fence.FindAllStringSubmatch(document(t, path), -1) {
			if m[1] == "yaml" {
				counts[path]++
				files[fmt.Sprintf("%s, block %d", path, i+1)] = m[2]
			}
		}
	}
	for path, minCount := range map[string]int{
		"README.md": 1, "docs/pipeline.md": 7, "docs/jobs.md": 13, "docs/migrating.md": 2, moreExamples: 25,
	} {
		if counts[path] < minCount {
			t.Errorf("found %d examples in %s, want at least %d", counts[path], path, minCount)
		}
	}
	for name, text := range files {
		file, err := pipeline.Read(name, []byte(text), pipeline.Options{})
		if err != nil {
			t.Error(err)
			continue
		}
		if len(file.Warnings) > 0 {
			t.Errorf("%s: %v", name, file.Warnings)
		}
		push := pipeline.Facts{Repo: "acme/api", Commit: "2fd4e1c6", Ref: "refs/heads/main", Branch: "main", Event: "push"}
		if _, err := file.Plan(push); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

var docLink = regexp.MustCompile(`\]\(([^)#:]+\.md)?(#[^)]*)?\)`)

// TestDocsLinks checks that every link between pages names an existing file and heading.
func TestDocsLinks(t *testing.T) {
	files, err := filepath.Glob("../docs/*.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range append(files, "../README.md", "../CONTRIBUTING.md", "../docs/monitoring/README.md") {
		text := document(t, strings.TrimPrefix(file, "../"))
		for _, m := range docLink.FindAllStringSubmatch(text, -1) {
			target := file
			if m[1] != "" {
				target = filepath.Join(filepath.Dir(file), m[1])
			}
			data, err := os.ReadFile(target)
			if err != nil {
				t.Errorf("%s: %s", file, err)
				continue
			}
			if m[2] != "" && !slices.Contains(anchors(string(data)), m[2]) {
				t.Errorf("%s: %s has no heading %s", file, target, m[2])
			}
		}
	}
}

var notInAnchor = regexp.MustCompile(`[^a-z0-9 _-]`)

// anchors returns the link fragments of a document's headings.
func anchors(text string) []string {
	var found []string
	for line := range strings.Lines(text) {
		if heading, ok := strings.CutPrefix(strings.TrimLeft(line, "#"), " "); ok && line[0] == '#' {
			slug := notInAnchor.ReplaceAllString(strings.ToLower(strings.TrimSpace(heading)), "")
			found = append(found, "#"+strings.ReplaceAll(slug, " ", "-"))
		}
	}
	return found
}
