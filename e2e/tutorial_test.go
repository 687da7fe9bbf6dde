package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/testing/acmetest"
)

// TestTutorial follows docs/tutorial.md, and the first run in the README, with Docker. Each yaml block becomes
// narwhal.yml, and each yml block a workflow. Each command of a console block must print the lines below it.
func TestTutorial(t *testing.T) {
	t.Parallel()
	for page, minCommands := range map[string]int{"docs/tutorial.md": 15, "README.md": 1} {
		sh := newTutorialShell(t)
		if page == "README.md" { // it assumes a checkout
			sh.run("git init -q hello", "")
			sh.run("cd hello", "")
		}
		commands := 0
		for _, block := range fence.FindAllStringSubmatch(document(t, page), -1) {
			text := strings.ReplaceAll(block[2], "alpine", busyboxImage)
			switch block[1] {
			case "yaml":
				must(t, os.WriteFile(filepath.Join(sh.dir, "narwhal.yml"), []byte(text), 0o644))
			case "yml":
				must(t, os.WriteFile(filepath.Join(sh.dir, ".github/workflows/ci.yml"), []byte(text), 0o644))
			case "console":
				for _, step := range strings.Split("\n"+text, "\n$ ")[1:] {
					command, output, _ := strings.Cut(step, "\n")
					sh.run(command, output)
					commands++
				}
			}
		}
		if commands < minCommands {
			t.Errorf("found %d commands in %s, want at least %d", commands, page, minCommands)
		}
	}
}

// tutorialShell is a new user's terminal.
type tutorialShell struct {
	t         *testing.T
	home, dir string
	env       []string
}

func newTutorialShell(t *testing.T) *tutorialShell {
	const host = "127.0.38.1" // no outgoing connection takes the free ports of this address
	home, address := t.TempDir(), acmetest.FreeAddr(t, host)
	config := "[user]\nname = dev\nemail = dev@example.org\n[init]\ndefaultBranch = main\n"
	must(t, os.WriteFile(filepath.Join(home, ".gitconfig"), []byte(config), 0o644))
	return &tutorialShell{t: t, home: home, dir: home, env: []string{
		"PATH=" + filepath.Dir(binary) + ":" + os.Getenv("PATH"), "HOME=" + home, "GIT_CONFIG_NOSYSTEM=1",
		"NARWHAL_NAME=ci-1", "NARWHAL_MDNS=false", "NARWHAL_LISTEN=" + address, "NARWHAL_ADDR=" + address,
		"NARWHAL_CLUSTER_LISTEN=" + acmetest.FreeAddr(t, host),
	}}
}

func (sh *tutorialShell) run(command, want string) {
	t := sh.t
	t.Helper()
	cmd := exec.CommandContext(deadline(t, 5*waitTimeout), "sh", "-c", "exec "+command)
	cmd.Dir, cmd.Env = sh.dir, sh.env
	switch name, argument, _ := strings.Cut(command, " "); {
	case name == "cd":
		sh.dir = filepath.Join(sh.dir, argument)
	case name == "export":
		sh.env = append(sh.env, strings.ReplaceAll(argument, "~", sh.home))
	case strings.HasPrefix(command, "narwhal node "):
		sh.startNode(command, want)
	default:
		got, err := cmd.CombinedOutput()
		if !matchesTutorial(got, want) || (err != nil) != strings.Contains(want, "narwhal: build 2 failed") {
			t.Fatalf("$ %s\n%s\nended with the error %v; the page shows:\n%s", command, got, err, want)
		}
	}
}

// startNode runs a node until the test ends, as a second terminal would.
func (sh *tutorialShell) startNode(command, want string) {
	t := sh.t
	t.Helper()
	log, err := os.Create(filepath.Join(sh.home, "node.log"))
	must(t, err)
	defer log.Close()
	cmd := exec.Command("sh", "-c", "exec "+command)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = sh.home, sh.env, log, log
	must(t, cmd.Start())
	t.Cleanup(func() {
		must(t, cmd.Process.Signal(syscall.SIGTERM))
		must(t, cmd.Wait())
	})
	await(t, "the node prints:\n"+want, func(context.Context) (bool, error) {
		got, err := os.ReadFile(log.Name())
		return matchesTutorial(got, want), err
	})
}

// variableText matches what differs between two runs: times, durations, IDs, addresses, the home directory, the
// sign-in code, the file descriptor of a step's script, and the padding of columns.
var variableText = regexp.MustCompile(`\d{4}-\d\d-\d\d \d\d:\d\d:\d\d|\b(\d+m)?[\d.]+ ?m?s\b|\b[0-9a-f]{8,}\b|` +
	`[\d.]+:\d{4,5}|/(home/dev|tmp/\S+/\d{3})\b|code=\w+|/proc/self/fd/\d+| +`)

// matchesTutorial reports whether a command's output is the one that a page shows. There, "…" stands for any lines.
func matchesTutorial(got []byte, want string) bool {
	pattern := "^"
	for line := range strings.Lines(strings.TrimSpace(want)) {
		if line = strings.TrimSpace(line); line == "…" {
			pattern += `(.*\n)*`
		} else {
			pattern += ` ?` + regexp.QuoteMeta(variableText.ReplaceAllString(line, " ")) + ` ?\n`
		}
	}
	return regexp.MustCompile(pattern + "$").Match(variableText.ReplaceAll(got, []byte(" ")))
}
