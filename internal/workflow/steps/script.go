package steps

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
)

// scriptPlaceholder stands for the script's path in the command of a shell.
const scriptPlaceholder = "{0}"

// shell describes a program that "shell" can name without arguments.
type shell struct {
	args            []string
	extension       string
	before, after   string // added to the script
	readsFromMemory bool   // it accepts Process.Script
}

var powerShell = shell{
	args: []string{"-command", ". '{0}'"}, extension: ".ps1", before: "$ErrorActionPreference = 'stop'\n",
	after: "\nif (Test-Path -LiteralPath variable:\\LASTEXITCODE) { exit $LASTEXITCODE }",
}

var shells = map[string]shell{
	"bash":       {args: []string{"--noprofile", "--norc", "-e", "-o", "pipefail", "{0}"}, extension: ".sh", readsFromMemory: true},
	"sh":         {args: []string{"-e", "{0}"}, extension: ".sh", readsFromMemory: true},
	"python":     {args: []string{"{0}"}, extension: ".py"},
	"pwsh":       powerShell,
	"powershell": powerShell,
}

// runScript runs a step that has "run".
func (r *runner) runScript(ctx context.Context, c *call) Result {
	env := r.environment(c)
	code, err := c.scope.Text(c.Run)
	if err != nil {
		return r.fail(c, inKey("run", err))
	}
	dir, err := r.workingDirectory(c)
	if err != nil {
		return r.fail(c, inKey("working-directory", err))
	}
	path, sh, err := r.findShell(c, dir, env["PATH"])
	if err != nil {
		return r.fail(c, inKey("shell", err))
	}
	p := Process{Argv: []string{path}, Dir: dir, Command: code}
	if c.addsMask() {
		p.Command = c.Run
	}

	defer r.wrapRegistryClients(c, code, env)()
	code = r.withLoginCommands(c, code, env)
	if last := len(sh.args) - 1; sh.readsFromMemory && sh.args[last] == scriptPlaceholder {
		p.Argv, p.Script = append(p.Argv, sh.args[:last]...), code+"\n"
		return r.runProcess(ctx, c, p, env, p.Command)
	}
	file, err := r.writeScript(sh.before+code+sh.after, sh.extension)
	if err != nil {
		return r.fail(c, err)
	}
	defer func() { _ = os.Remove(file) }() // the step may have removed it
	for _, arg := range sh.args {
		p.Argv = append(p.Argv, strings.ReplaceAll(arg, scriptPlaceholder, file))
	}
	return r.runProcess(ctx, c, p, env, p.Command)
}

// addsMask reports whether a step's script uses add-mask. The log shows such a script without the values of its
// expressions, because they are not masked yet.
func (s *step) addsMask() bool { return strings.Contains(s.Run, workflowcmd.AddMask) }

// setting evaluates a key of a step that has a default in defaults.run. The defaults do not apply in an action.
func (r *runner) setting(c *call, template, key string) (string, error) {
	if template == "" && c.list == r.root {
		return r.defaults.Get(key).String(), nil
	}
	return c.scope.Text(template)
}

func (r *runner) workingDirectory(c *call) (string, error) {
	name, err := r.setting(c, c.WorkingDirectory, "working-directory")
	if name == "" || err != nil {
		return r.Workspace, err
	}
	dir := absolute(r.Workspace, name)
	if info, err := os.Stat(dir); err != nil || !info.IsDir() {
		return "", fmt.Errorf("%s is not a directory; check out the repository or create it in an earlier step", dir)
	}
	return dir, nil
}

func absolute(dir, path string) string {
	if filepath.IsAbs(path) {
		return filepath.Clean(path)
	}
	return filepath.Join(dir, path)
}

// findShell returns the path and the arguments of a step's shell.
func (r *runner) findShell(c *call, dir, searchPath string) (path string, sh shell, err error) {
	command, err := r.setting(c, c.Shell, "shell")
	if err != nil {
		return "", sh, err
	}
	if command == "" && c.list == r.root {
		command = r.defaults.Get("shell").String()
	}
	words := splitWords(command)
	if len(words) == 0 {
		if path = r.Host.LookPath("bash", searchPath); path != "" {
			return path, shells["sh"], nil
		}
		words = []string{"sh"}
	}
	name := words[0]
	if sh = shells[strings.ToLower(name)]; len(words) > 1 {
		sh.args = words[1:]
	}
	if !slices.ContainsFunc(sh.args, func(arg string) bool { return strings.Contains(arg, scriptPlaceholder) }) {
		return "", sh, fmt.Errorf("%q is not bash, sh, python or pwsh; for another shell, write its command with {0} for "+
			"the script, such as \"perl {0}\"", command)
	}
	// With an option such as -c, the path is not the script's source.
	sh.readsFromMemory = sh.readsFromMemory && !slices.ContainsFunc(sh.args, isCommandOption)
	if strings.Contains(name, "/") {
		name = absolute(dir, name)
	}
	if path = r.Host.LookPath(name, searchPath); path == "" {
		return "", sh, fmt.Errorf("%s has no %s in its PATH; install it in an earlier step, or use another image", r.Where, name)
	}
	return path, sh, nil
}

func isCommandOption(arg string) bool {
	return strings.HasPrefix(arg, "-") && !strings.HasPrefix(arg, "--") && strings.ContainsAny(arg, "cs")
}

// splitWords splits a shell's command as GitHub does on every system: only double quotes group words, and a backslash
// escapes only a double quote.
func splitWords(command string) (words []string) {
	var word strings.Builder
	quoted, started := false, false
	for i := 0; i < len(command); i++ {
		switch c := command[i]; {
		case strings.HasPrefix(command[i:], `\"`):
			word.WriteByte('"')
			started = true
			i++
		case c == '"':
			quoted, started = !quoted, true
		case quoted || !strings.ContainsRune(" \t\r\n", rune(c)):
			word.WriteByte(c)
			started = true
		case started:
			words, started = append(words, word.String()), false
			word.Reset()
		}
	}
	if started {
		words = append(words, word.String())
	}
	return words
}

// memoryDir is a directory whose files are not on a disk.
const memoryDir = "/dev/shm"

// writeScript writes a script for a program that needs a named file. A script with a secret stays in memory.
func (r *runner) writeScript(code, extension string) (path string, err error) {
	dir, mode, advice := r.job.Temp, os.FileMode(0o644), "" // a shell such as "su user -c" runs as another user
	if r.Mask.String(code) != code {
		dir, mode, advice = memoryDir, 0o600, `; it contains a secret, so pass that with "env" instead`
	}
	file, err := os.CreateTemp(dir, "script-*"+extension)
	if err == nil {
		_, err = file.WriteString(code)
		if err = errors.Join(err, file.Chmod(mode), file.Close()); err != nil {
			_ = os.Remove(file.Name())
		}
	}
	if err != nil {
		return "", fmt.Errorf("write the step's script: %w%s", err, advice)
	}
	return file.Name(), nil
}
