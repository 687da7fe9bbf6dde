package gitlab

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

const kanikoExecutor = "/kaniko/executor"

// kaniko replaces a script that runs kaniko with build steps. It returns false, and adds no step, if the script does
// more than write kaniko's credentials, print messages and run kaniko with options that a build step has.
func (j *job) kaniko(at draft.Pos, script string) bool {
	file, err := source.ParseShell(script)
	if err != nil || j.hasDotenv {
		return false
	}
	var builds []*draft.Build
	for _, statement := range file.Stmts {
		call, ok := statement.Cmd.(*syntax.CallExpr)
		if !ok || len(call.Args) == 0 || len(call.Assigns) > 0 || statement.Negated || statement.Background {
			return false
		}
		program := call.Args[0].Lit()
		switch {
		case program == kanikoExecutor && statement.Redirs == nil:
			build, ok := j.kanikoBuild(at, call.Args[1:])
			if !ok {
				return false
			}
			builds = append(builds, build)
		case program == "echo" && statement.Redirs == nil:
		case !slices.Contains([]string{"mkdir", "echo", "printf", "cat"}, program),
			!strings.Contains(source.ShellText(script, statement), "/kaniko/.docker"):
			return false
		}
	}
	if builds == nil {
		return false
	}
	for _, build := range builds {
		j.out.AddStep("image").Build = build
	}
	j.out.Image, j.out.Entrypoint, j.out.Pull, j.out.User = "", nil, "", ""
	j.Note(at, `kaniko is replaced with a "build" step, which has its own cache; the commands that print messages or `+
		`write credentials are left out, so store the credentials with "narwhal registry set"`)
	return true
}

// kanikoBuild converts the arguments of kaniko.
func (j *job) kanikoBuild(at draft.Pos, words []*syntax.Word) (*draft.Build, bool) {
	var args []string
	for _, word := range words {
		arg, ok := j.shellWord(at, word.Parts, false)
		if !ok {
			return nil, false
		}
		args = append(args, string(arg))
	}
	build := &draft.Build{Push: "true"}
	for ; len(args) > 0; args = args[1:] {
		name, value, hasValue := strings.Cut(args[0], "=")
		switch {
		case name == "--no-push" && !hasValue:
			build.Push = ""
			continue
		case slices.Contains(strings.Fields(`--cache --cache-copy-layers --cache-run-layers --compressed-caching
			--cleanup --use-new-run --skip-unused-stages`), name):
			continue
		case !hasValue && len(args) > 1:
			value, args = args[1], args[1:]
		}
		if !setKanikoOption(build, name, value) {
			return nil, false
		}
	}
	return build, build.Context != "" && j.locateDockerfile(build)
}

// setKanikoOption applies an option that has a value. It returns false if a build step has no equivalent.
func setKanikoOption(build *draft.Build, name, value string) bool {
	key, rest, isPair := strings.Cut(value, "=")
	pair := draft.Pair{Name: draft.Text(key).String(), Value: draft.Text(rest)}
	switch name {
	case "--context", "-c":
		build.Context = draft.Text(strings.TrimPrefix(value, "dir://"))
	case "--dockerfile", "-f":
		build.File = draft.Text(value)
	case "--destination", "-d":
		build.Tags = append(build.Tags, draft.Text(value))
	case "--target":
		build.Target = draft.Text(value)
	case "--build-arg":
		build.Args = append(build.Args, pair)
		return isPair
	case "--label":
		build.Labels = append(build.Labels, pair)
		return isPair
	case "--cache-repo", "--cache-ttl", "--cache-dir", "--verbosity", "--snapshot-mode", "--snapshotMode":
	default:
		return false
	}
	return true
}

// locateDockerfile makes the paths of a build relative to the workspace. It returns false if one is outside it.
// kaniko looks for a relative Dockerfile in the working directory first, and then in the context.
func (j *job) locateDockerfile(build *draft.Build) bool {
	if build.File == "" {
		build.File = "Dockerfile"
	}
	context, contextOK := inWorkspace(string(build.Context))
	file, fileOK := inWorkspace(string(build.File))
	if !path.IsAbs(string(build.File)) && !strings.HasPrefix(file, context+"/") {
		if _, err := source.Open(j.repo, file); err != nil {
			file = path.Join(context, file)
		}
	}
	build.Context, build.File = draft.Text(context), draft.Text(file)
	return contextOK && fileOK && !strings.Contains(context, ":")
}

// shellWord returns the value of a word that has only text and plain variables, none of which is a secret.
func (j *job) shellWord(at draft.Pos, parts []syntax.WordPart, quoted bool) (word draft.Text, ok bool) {
	for _, part := range parts {
		var text draft.Text
		switch part := part.(type) {
		case *syntax.Lit:
			text, ok = draft.Lit(part.Value), !strings.ContainsAny(part.Value, `\*?~`)
		case *syntax.SglQuoted:
			text, ok = draft.Lit(part.Value), !part.Dollar
		case *syntax.DblQuoted:
			text, ok = j.shellWord(at, part.Parts, true)
		case *syntax.ParamExp:
			ok = part.Param != nil && part.End().Offset()-part.Pos().Offset() <= uint(len("${}"+part.Param.Value)) &&
				!part.Length && !part.Excl && part.Exp == nil && part.Param.Value != "PWD"
			if ok {
				text = j.settle(at, j.value(at, part.Param.Value))
				ok = quoted || !strings.ContainsAny(string(text), " \t\n")
			}
		default:
			ok = false
		}
		if !ok {
			return "", false
		}
		word += text
	}
	return word, true
}
