// Package runnertools knows the commands of GitHub's runners, and the packages that provide them. A job whose image
// lacks one finds a shim at the end of its PATH, which has the supervisor install the packages and then runs the command.
//
// Invariant: a command has a shim only if the image's distribution has it, because scripts test for a command before
// they install it in their own way.
//
// Start reading at tools.txt, and then at WriteShims.
package runnertools

import (
	_ "embed" // for table
	"slices"
	"strconv"
	"strings"
	"sync"
)

//go:embed tools.txt
var table string

// Release is a system for which tools.txt has packages, such as "debian12" or "alpine". It is empty for any other.
type Release string

// The releases, oldest first for each distribution.
var (
	aptReleases = []Release{"debian11", "debian12", "debian13", "ubuntu20", "ubuntu22", "ubuntu24"}
	releases    = append(slices.Clip(aptReleases), "alpine", "fedora")
)

// ParseRelease returns the release for a name such as "ubuntu24", which is the ID and the major version of os-release.
// A newer release, or one without a version, counts as the newest one that is known.
func ParseRelease(name string) (found Release) {
	distribution, version := Release(name).split()
	for _, r := range releases {
		if d, v := r.split(); d == distribution && (v <= version || version == 0) {
			found = r
		}
	}
	return found
}

func (r Release) split() (distribution string, version int) {
	distribution = strings.TrimRight(string(r), "0123456789")
	version, _ = strconv.Atoi(string(r[len(distribution):])) // 0 if there is none
	return distribution, version
}

// Tool is a line of tools.txt.
type Tool struct {
	Commands []string
	// Program is the name under which a package may have the command. It is usually empty.
	Program string
	// Dir is the pattern of a directory outside PATH in which a package may have the commands. It is usually empty.
	Dir string
	// Old is true if the packages are too old for most projects.
	Old bool
	// Versioned is true if GitHub's runners have the commands only in some releases.
	Versioned bool

	packages              map[string]string // by release or distribution; "" has those of Debian and Ubuntu
	engine, probed, large bool
}

// All returns the tools in the order of the table.
var All = sync.OnceValue(func() (tools []Tool) {
	for line := range strings.Lines(table) {
		if words := strings.Fields(line); len(words) > 0 && !strings.HasPrefix(line, "#") {
			tools = append(tools, parseTool(words))
		}
	}
	return tools
})

func parseTool(words []string) Tool {
	t := Tool{Commands: strings.Split(words[0], ","), packages: map[string]string{"": words[1]}}
	for _, word := range words[2:] {
		switch key, value, _ := strings.Cut(word, "="); key {
		case "program":
			t.Program = value
		case "dir":
			t.Dir = value
		case "old":
			t.Old = true
		case "versioned":
			t.Versioned = true
		case "engine":
			t.engine = true
		case "probed":
			t.probed = true
		case "large":
			t.large = true
		default:
			t.packages[key] = value
		}
	}
	return t
}

// Find returns the tool that has a command.
func Find(command string) (t Tool, ok bool) {
	for _, t := range All() {
		if slices.Contains(t.Commands, command) {
			return t, true
		}
	}
	return t, false
}

// Packages returns the tool's packages, or nil if the release has none. The first one has the commands.
func (t Tool) Packages(r Release) []string {
	distribution, _ := r.split()
	keys := []string{string(r), distribution}
	if slices.Contains(aptReleases, r) {
		keys = append(keys, "")
	}

	for _, key := range keys {
		switch list := t.packages[key]; {
		case r == "" || list == "-":
			return nil
		case list != "":
			return strings.Split(list, ",")
		}
	}
	return nil
}

// Installs reports whether a job in an image of the release installs the tool when it calls it.
func (t Tool) Installs(r Release) bool { return !t.probed && t.Packages(r) != nil }

// IsProxyVariable reports whether a variable selects the proxy of a package manager.
func IsProxyVariable(name string) bool {
	return slices.Contains([]string{"http_proxy", "https_proxy", "all_proxy", "no_proxy"}, strings.ToLower(name))
}
