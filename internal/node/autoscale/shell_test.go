package autoscale

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"
)

const secretToken = "NWW1-pin-verysecret"

// runCreate runs a script as the command create. It returns the log.
func runCreate(t *testing.T, p Pool, script string) (log string, err error) {
	t.Helper()
	var buffer bytes.Buffer
	s := shell{clusterID: clusterID, url: "http://n1:9797", dir: t.TempDir(), log: slog.New(slog.NewTextHandler(&buffer, nil))}
	s.nodeURLs = nodeURLs
	p.Create = script
	_, err = s.run(t.Context(), task{op: opCreate, pool: &p, machine: "m1", token: secretToken})
	if left, _ := os.ReadDir(s.dir); len(left) > 0 {
		t.Errorf("the files of the machine remain: %v", left)
	}
	return buffer.String(), err
}

func TestCreateGetsTheTokenOnlyInFiles(t *testing.T) {
	out := t.TempDir()
	t.Setenv("OUT", out)
	t.Setenv("NARWHAL_TOKEN", "the join token")
	p := testPool("ci", func(p *Pool) {
		p.Ephemeral, p.Allow, p.Setup = true, []string{"volumes=/my data"}, "echo 'a: b' # c\n  false"
	})
	_, err := runCreate(t, p, `env >$OUT/env; cp -p "$NARWHAL_TOKEN_FILE" "$NARWHAL_CLOUD_INIT_FILE" $OUT`)
	if err != nil {
		t.Fatal(err)
	}
	read := func(name string) string {
		data, _ := os.ReadFile(filepath.Join(out, name))
		if info, err := os.Stat(filepath.Join(out, name)); err != nil || name != "env" && info.Mode() != 0o600 {
			t.Fatalf("%s: %v, %v", name, info, err)
		}
		return string(data)
	}
	if env := read("env"); strings.Contains(env, secretToken) || strings.Contains(env, "join token") ||
		!strings.Contains(env, "NARWHAL_MACHINE=m1\n") || read("token") != secretToken+"\n" {
		t.Error("the environment has a secret or lacks the machine, or the token file is wrong")
	}
	var config cloudConfig
	if text := read("cloud-init.yml"); yaml.Unmarshal([]byte(text), &config) != nil || !strings.HasPrefix(text, "#cloud-config\n") {
		t.Fatalf("invalid cloud-init file:\n%s", text)
	}
	if config.WriteFiles[0] != (cloudFile{tokenPath, "0600", secretToken + "\n"}) || !strings.HasPrefix(config.RunCmd[0][4], p.Setup+"\n") {
		t.Errorf("got %+v", config)
	}
	printArguments := strings.Replace(config.WriteFiles[1].Content, "exec narwhal", "printf '%s|'", 1)
	got, err := exec.CommandContext(t.Context(), "sh", "-c", printArguments).Output()
	want := "worker|--join|http://n1:9797,http://n2:9797|--token-file|/etc/narwhal-worker-token|--executor|docker|--cpu|2000m|" +
		"--memory|4294967296|--ephemeral|--allow|volumes=/my data|"
	if string(got) != want {
		t.Errorf("the worker's arguments are %s (%v), want %s", got, err, want)
	}
}

func TestErrorsOfCommands(t *testing.T) {
	for script, want := range map[string]string{
		"echo details >&2; echo quota exceeded >&2; echo >&2; exit 3": "create: exit status 3: quota exceeded",
		"false; true": "create: exit status 1",
		`echo "invalid: $(cat "$NARWHAL_TOKEN_FILE")" >&2; false`:                     "create: exit status 1: invalid: ***",
		`cat "$NARWHAL_TOKEN_FILE" >&2; printf '%4083s\n' . | tr ' ' '\n' >&2; false`: "create: exit status 1: .",
	} {
		log, err := runCreate(t, testPool("ci", nil), script)
		if err == nil || err.Error() != want || strings.Contains(log, "secret") {
			t.Errorf("%s: got %v, want %s; the log is %s", script, err, want, log)
		}
	}
}

func TestTruncatedListIsAnError(t *testing.T) {
	p := testPool("ci", func(p *Pool) { p.List = "head -c 5000000 /dev/zero" })
	s := shell{clusterID: clusterID, log: slog.New(slog.DiscardHandler)}
	if output, err := s.run(t.Context(), task{op: opList, pool: &p}); err == nil {
		t.Errorf("got %d bytes and no error", len(output))
	}
}

// hangingScript returns a script whose child process never ends by itself. started returns when that process runs, and
// ended when it has been killed.
func hangingScript(t *testing.T) (script string, started, ended func()) {
	path := filepath.Join(t.TempDir(), "fifo")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	var fifo *os.File
	started = func() {
		var err error
		if fifo, err = os.Open(path); err != nil {
			t.Fatal(err)
		}
	}
	ended = func() {
		defer fifo.Close()
		_ = fifo.SetReadDeadline(time.Now().Add(time.Minute)) // without it, the test's own timeout applies
		if _, err := io.ReadAll(fifo); err != nil {
			t.Errorf("the child process is still running: %v", err)
		}
	}
	return "sleep 600 >" + path + " & wait", started, ended
}

func TestTimeoutOfACommand(t *testing.T) {
	_, err := runCreate(t, testPool("ci", func(p *Pool) { p.CommandTimeout = 10 * time.Millisecond }), "sleep 600")
	if err == nil || err.Error() != "create: timed out after 10ms" {
		t.Errorf("got %v", err)
	}
}

func TestEndOfLeadershipKillsTheProcessGroup(t *testing.T) {
	script, started, ended := hangingScript(t)
	cfg := newCluster(t).config(testPool("ci", func(p *Pool) { p.Min, p.Create = 1, script }))
	cfg.Dir = filepath.Join(t.TempDir(), "machines")
	ctx, resign := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- Run(ctx, cfg) }()
	started()
	resign()
	if err := <-done; err != nil {
		t.Error(err)
	}
	ended()
	if _, err := os.Stat(cfg.Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the token's directory remains: %v", err)
	}
}
