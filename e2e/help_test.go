package e2e

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// cli runs narwhal with PATH, a temporary HOME and the given KEY=VALUE pairs as its whole environment.
func cli(t *testing.T, env []string, args ...string) (stdout, stderr string, code int) {
	t.Helper()
	cmd := exec.CommandContext(deadline(t, waitTimeout), binary, args...)
	cmd.Env = append([]string{"PATH=" + os.Getenv("PATH"), "HOME=" + t.TempDir()}, env...)
	var outBuf, errBuf bytes.Buffer
	cmd.Stdout, cmd.Stderr = &outBuf, &errBuf
	err := cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		t.Fatalf("narwhal %s: %v", strings.Join(args, " "), err)
	}
	return outBuf.String(), errBuf.String(), cmd.ProcessState.ExitCode()
}

// option is a flag as --help shows it.
type option struct {
	short string
	value string // the type of its value; empty for a boolean flag
	def   string // its default, if it has one
}

var (
	helpFlag    = regexp.MustCompile(`^\s+(?:-(\w), |)--([\w-]+)(?: (\S+)|)\s{2,}(.*)$`)
	helpDefault = regexp.MustCompile(`\(default ([^:].*)\)$`)
	helpCommand = regexp.MustCompile(`^  ([a-z][a-z-]*) +\S`)
)

// options returns a command's flags by name, except --help.
func options(t *testing.T, command ...string) map[string]option {
	t.Helper()
	out := helpText(t, command...)
	found := make(map[string]option)
	for line := range strings.Lines(out) {
		m := helpFlag.FindStringSubmatch(strings.TrimRight(line, "\n"))
		if m == nil || m[2] == "help" {
			continue
		}
		o := option{short: m[1], value: m[3]}
		if d := helpDefault.FindStringSubmatch(m[4]); d != nil {
			o.def = strings.Trim(d[1], `"[]`)
		}
		found[m[2]] = o
	}
	return found
}

// commands returns the commands that --help lists, and their subcommands, such as "secret set".
func commands(t *testing.T) []string {
	t.Helper()
	found := subcommands(t)
	for i := 0; i < len(found); i++ { // found grows
		if name := found[i]; name != "completion" && name != "help" {
			for _, sub := range subcommands(t, strings.Fields(name)...) {
				found = append(found, name+" "+sub)
			}
		}
	}
	for _, want := range []string{"node", "push", "secret set", "build tests"} {
		if !slices.Contains(found, want) {
			t.Fatalf("cannot parse --help: %q is not among %q", want, found)
		}
	}
	return found
}

func subcommands(t *testing.T, command ...string) (found []string) {
	t.Helper()
	out := helpText(t, command...)
	for section := range strings.SplitSeq(out, "\n\n") {
		title, list, _ := strings.Cut(section, "\n")
		if !strings.HasSuffix(strings.ToLower(title), " commands:") {
			continue
		}
		for line := range strings.Lines(list) {
			if m := helpCommand.FindStringSubmatch(line); m != nil {
				found = append(found, m[1])
			}
		}
	}
	return found
}

func document(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(filepath.Join("..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// TestReferenceMatchesHelp checks docs/cli.md against the help of the built binary: it has every command and flag.
func TestReferenceMatchesHelp(t *testing.T) {
	reference := document(t, "docs/cli.md")
	_, shared, _ := strings.Cut(reference, "\n## Shared flags\n")
	shared, _, _ = strings.Cut(shared, "\n## ")
	for _, command := range commands(t) {
		if command == "help" {
			continue
		}
		_, section, ok := strings.Cut(reference, "# narwhal "+command+"\n")
		if !ok {
			t.Errorf("docs/cli.md has no section for narwhal %s", command)
			continue
		}
		section, _, _ = strings.Cut(section, "# narwhal ")
		for name := range options(t, strings.Fields(command)...) {
			if !strings.Contains(section+shared, "--"+name+"`") {
				t.Errorf("docs/cli.md does not list narwhal %s --%s", command, name)
			}
		}
	}
}

// TestConnectionFlagsAreShared checks that all commands that call a node have the same connection flags and defaults.
func TestConnectionFlagsAreShared(t *testing.T) {
	want := options(t, "status")
	for _, command := range commands(t) {
		got := options(t, strings.Fields(command)...)
		if _, callsNode := got["addr"]; !callsNode {
			continue
		}
		for _, name := range []string{"addr", "color", "data-dir", "token", "token-file"} {
			if o, ok := got[name]; !ok || o != want[name] {
				t.Errorf("narwhal %s --%s = %+v (present: %v), want %+v", command, name, o, ok, want[name])
			}
		}
	}
}

// TestInvalidVariables sets each flag to an invalid value through its environment variable.
func TestInvalidVariables(t *testing.T) {
	for _, command := range []string{"node", "agent", "recover"} {
		for name, o := range options(t, command) {
			if o.value != "" && o.value != "duration" {
				continue // parsing accepts any text
			}
			variable := "NARWHAL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
			_, stderr, code := cli(t, []string{variable + "=wrong"}, command)
			if code != 2 || !strings.Contains(stderr, variable) {
				t.Errorf("%s=wrong narwhal %s: exit status %d, %s", variable, command, code, stderr)
			}
		}
	}
}

// helpTexts caches the output of --help by command, because the manual has hundreds of command lines.
var helpTexts sync.Map

func helpText(t *testing.T, command ...string) string {
	t.Helper()
	name := strings.Join(command, " ")
	if out, ok := helpTexts.Load(name); ok {
		return out.(string)
	}
	out, _, code := cli(t, nil, append(slices.Clone(command), "--help")...)
	if code != 0 {
		t.Fatalf("narwhal %s --help: exit status %d", name, code)
	}
	helpTexts.Store(name, out)
	return out
}
