package github

import (
	"cmp"
	"encoding/json"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// setup adds a toolchain in the version that an input names. The input NAME-file can name a file with the version.
// If the step has neither, the first of defaultFiles that exists in the repository applies.
func (a *action) setup(tool, input string, defaultFiles ...string) {
	a.ignore("the image provides the version", "check-latest", "token", "github-token", "allow-prereleases")
	a.ignore(cacheOnly, "cache-dependency-path")
	a.allow("architecture", "", choose(a.arm, "arm64", "x64"))
	a.machine.need(tool)
	s, file := a.take(input), a.input(input+"-file")
	if s != nil && a.isEmpty(s) {
		s = nil
	}
	for _, name := range defaultFiles {
		if a.flow.hasFile(name) {
			file = cmp.Or(file, name)
		}
	}
	if s == nil && file != "" {
		s = a.versionFile(tool, path.Clean(file))
	}
	if s != nil {
		a.useVersion(tool, s)
	}
}

// useVersion selects the image of a toolchain. Combinations that need different repositories become separate jobs.
func (a *action) useVersion(tool string, s *actionlint.String) {
	var tools, tags []string
	for _, r := range a.rowValues(s) {
		version, known := r.literal()
		name, version := implementation(tool, strings.ToLower(strings.TrimSpace(version)))
		tag, ok := imageTag(name, version)
		tools, tags = append(tools, choose(ok && known && r.err == nil, name, "")), append(tags, tag)
	}
	a.splitBy(tools)
	tag, ok := a.column(tool, tags)
	switch old := a.machine.versions[tool]; {
	case !ok || tools[0] == "":
		a.problem(s.Pos, "no image is known for the version "+draft.Quote(s.Value)+" of "+tool, `set "image"`)
	case old != "" && old != tag:
		a.problem(s.Pos, "the job sets up several versions of "+tool, "use a matrix, or steps with their own image")
	default:
		a.machine.versions[tool] = tag
		a.machine.implementation(tool, tools[0])
	}
}

// implementation splits a version such as pypy3.10 into the name of the image and the version.
func implementation(tool, version string) (name, rest string) {
	name = map[string]string{"python": "pypy", "ruby": "jruby"}[tool]
	if rest, ok := strings.CutPrefix(version, name); ok && name != "" {
		return name, cmp.Or(strings.TrimPrefix(rest, "-"), "latest")
	}
	return tool, version
}

// versionFile reads a version from a file of the repository. If it finds none, it returns nil, and adds commands that
// read the file during the build.
func (a *action) versionFile(tool, name string) *actionlint.String {
	file, _ := source.Open(a.flow.repo, name) // a missing file has no version
	if version := versionIn(file, tool, a.major() >= 6); version != "" {
		a.note(a.pos, "the image has the version of "+tool+" that is in "+name+" today; update both together")
		return a.stringAt(version)
	}
	const usePython = `echo "PATH=/opt/python/bin:$PATH" >>"$NARWHAL_ENV"`
	switch word, base := a.word(draft.Lit(name)), path.Base(name); {
	case tool == "go" && (base == "go.mod" || base == "go.work"):
		a.command(`awk '$1 == "go" { print "GOTOOLCHAIN=go" $2 ($2 ~ /\..*\./ ? "" : ".0") "+auto" }' ` + word +
			` >>"$NARWHAL_ENV"`)
	case tool == "node" && (base == ".nvmrc" || base == ".node-version"):
		a.command(`npx --yes n "$(tr -d '[:space:]' <` + word + `)"`)
	case tool == "node" && name == "package.json":
		a.command("npx --yes n engine")
	case tool == "python" && base == ".python-version":
		a.command("pip install uv", `uv venv --seed --python "$(head -n 1 `+word+`)" /opt/python`, usePython)
	case tool == "python" && name == "pyproject.toml": // uv reads requires-python
		a.command("pip install uv", "uv venv --seed /opt/python", usePython)
	default:
		a.problem(a.pos, "cannot read the version of "+tool+" from "+draft.Quote(name), `set "image"`)
	}
	return nil
}

// versionIn returns the version of a tool in a file, or "". If goToolchain is set, the toolchain directive of go.mod
// has precedence.
func versionIn(file source.File, tool string, goToolchain bool) (version string) {
	if path.Ext(file.Name) == ".json" {
		return versionInJSON(file.Data, tool)
	}
	for line := range strings.Lines(string(file.Data)) {
		switch words := strings.Fields(line); {
		case len(words) == 2 && words[0] == "toolchain" && goToolchain && strings.HasPrefix(words[1], "go"):
			return strings.TrimPrefix(words[1], "go")
		case len(words) == 2 && slices.Contains([]string{tool, tool + "js", tool + "lang"}, words[0]),
			len(words) == 1 && words[0][0] != '#' && strings.HasPrefix(path.Base(file.Name), "."):
			version = cmp.Or(version, words[len(words)-1])
		}
	}
	return version
}

// versionInJSON returns the version of Node.js in package.json, or that of .NET in global.json.
func versionInJSON(data []byte, tool string) string {
	var file struct {
		Volta, Engines struct{ Node string }
		SDK            struct{ Version, RollForward string }
	}
	_ = json.Unmarshal(data, &file) // an invalid file has no version
	if file.SDK.Version != "" &&
		slices.Contains([]string{"latestFeature", "latestMinor", "latestMajor"}, file.SDK.RollForward) {
		file.SDK.Version = "~" + file.SDK.Version
	}
	return map[string]string{"node": cmp.Or(file.Volta.Node, file.Engines.Node), "dotnet": file.SDK.Version}[tool]
}

// imageTag converts a version of a setup action to the tag of an image.
func imageTag(tool, version string) (tag string, ok bool) {
	if name, isLTS := strings.CutPrefix(version, "lts/"); isLTS && tool == "node" {
		return strings.Replace(name, "*", "lts", 1), name == "*" || draft.IsVariableName(name)
	}
	if slices.Contains([]string{"latest", "stable", "current", "node", "ruby", "*", "x"}, version) {
		return "latest", tool != "java"
	}
	parts, ok := versionParts(version)
	switch {
	case !ok:
		return "", false
	case strings.HasPrefix(version, ">="):
		return "latest", tool != "java"
	case tool == "java" && parts[0] == "1" && len(parts) > 1:
		parts = parts[1:2]
	case tool == "java", version[0] == '^' && parts[0] != "0":
		parts = parts[:1]
	case tool == "dotnet" && len(parts) == 1:
		parts = append(parts, "0")
	case version[0] == '~':
		parts = parts[:min(len(parts), 2)]
	}
	prefix := choose(tool == "golangci-lint" || tool == "goreleaser", "v", "")
	return prefix + strings.Join(parts, "."), tool != "goreleaser" || len(parts) == 3
}

// versionParts returns the numbers of a version or a range, without trailing wildcards.
func versionParts(version string) (parts []string, ok bool) {
	parts = strings.Split(strings.TrimLeft(strings.TrimPrefix(version, "ruby-"), ">=^~v "), ".")
	for len(parts) > 1 && strings.Contains("x*", parts[len(parts)-1]) {
		parts = parts[:len(parts)-1]
	}
	return parts, !slices.ContainsFunc(parts, func(part string) bool {
		_, err := strconv.ParseUint(part, 10, 32)
		return err != nil
	})
}
