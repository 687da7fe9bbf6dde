package imagebuild

// This file finds the parts of a Dockerfile that some versions of buildah get wrong. Buildah reports all syntax errors.

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// maxDockerfileSize limits the part of a Dockerfile that is examined.
const maxDockerfileSize = 4 << 20

type dockerfile struct {
	text        []byte
	mounts      []mount
	heredocLine int // the first line of the first instruction with a here-document, or 0
}

// mount is a --mount flag. Its values may contain variables.
type mount struct {
	kind   string
	from   string // a stage or an image; empty for the context
	source string // empty for the root
}

// mayBind reports whether the mount may have the type bind.
func (m mount) mayBind() bool { return m.kind == "bind" || strings.Contains(m.kind, "$") }

func readDockerfile(path string) (dockerfile, error) {
	file, err := onlyRegular(os.OpenFile(path, os.O_RDONLY|syscall.O_NONBLOCK, 0))
	if err != nil {
		return dockerfile{}, fmt.Errorf("read the Dockerfile: %w", err)
	}
	defer func() { _ = file.Close() }()
	text, err := io.ReadAll(io.LimitReader(file, maxDockerfileSize))
	if err != nil {
		return dockerfile{}, fmt.Errorf("read the Dockerfile: %w", err)
	}
	parsed := parseDockerfile(string(text))
	parsed.text = text
	return parsed, nil
}

var heredocStart = lazyregexp.New(`(?i)^(?:RUN|COPY|ADD)\b.*?\s\d*<<-?["'\\]?([\w.-]+)`)

func parseDockerfile(text string) (file dockerfile) {
	lines := strings.Split(text, "\n")
	lastWith := make(map[string]int) // the index of the last line with a text
	for i, line := range lines {
		lastWith[strings.TrimSpace(line)] = i
	}
	var instruction strings.Builder
	var start int
	for i, line := range lines {
		line = strings.TrimRight(line, " \t\r")
		if line == "" || strings.HasPrefix(strings.TrimSpace(line), "#") {
			continue
		}
		if instruction.Len() == 0 {
			start = i + 1
		}
		line, continued := strings.CutSuffix(line, `\`)
		instruction.WriteString(line)
		if continued {
			continue
		}
		file.mounts = append(file.mounts, mountsOf(instruction.String())...)
		// Without a line that ends it, << is something else, such as a shift.
		if m := heredocStart.FindStringSubmatch(strings.TrimSpace(instruction.String())); m != nil && lastWith[m[1]] > i {
			file.heredocLine = cmp.Or(file.heredocLine, start)
		}
		instruction.Reset()
	}
	return file
}

func mountsOf(instruction string) (mounts []mount) {
	for word := range strings.FieldsSeq(instruction) {
		flag, isMount := strings.CutPrefix(word, "--mount=")
		if !isMount {
			continue
		}
		options := make(map[string]string)
		for option := range strings.SplitSeq(strings.NewReplacer(`"`, "", "'", "").Replace(flag), ",") {
			key, value, _ := strings.Cut(option, "=")
			options[key] = value
		}
		mounts = append(mounts, mount{
			kind: cmp.Or(options["type"], "bind"), from: options["from"], source: cmp.Or(options["source"], options["src"]),
		})
	}
	return mounts
}

// mountsStage reports whether an instruction may mount another stage.
func (f dockerfile) mountsStage() bool {
	return slices.ContainsFunc(f.mounts, func(m mount) bool { return m.from != "" })
}
