package nativedocker

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/steps"
)

var helperFiles = map[string]string{
	"docker-credential-echo":   `[ "$1" = get ] && printf '{"Username": "%s", "Secret": "hunter2"}' "$(cat)"; echo a notice >&2`,
	"docker-credential-token":  `echo '{"Username": "<token>", "Secret": "hunter2"}'`,
	"docker-credential-empty":  `echo credentials not found in native keychain; exit 1`,
	"docker-credential-broken": `echo hunter2; exit 1`,
	"docker-credential-text":   `echo hunter2`,
	"Dockerfile":               "FROM base.test/os",
}

// push performs build-push-action with a configuration of Docker. It returns the builder's logins, and the masked log.
func push(t *testing.T, config, tag string) (logins map[string]registry.Login, log string, masked []string) {
	dir, temp := t.TempDir(), t.TempDir()
	files := maps.Clone(helperFiles)
	files["config.json"] = config
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755); err != nil {
			t.Fatal(err)
		}
	}

	var output strings.Builder
	step := &steps.NativeStep{
		Uses: "docker/build-push-action@v6", Outputs: make(map[string]string),
		Inputs: expr.Strings(map[string]string{"context": ".", "push": "true", "tags": tag}),
		GitHub: expr.Strings(map[string]string{"workspace": dir}),
		Env:    []string{"DOCKER_CONFIG=" + dir, "PATH=" + dir + ":" + os.Getenv("PATH")},
		Printf: func(format string, args ...any) { fmt.Fprintf(&output, format+"\n", args...) },
		Build: func(ctx context.Context, p steps.Process) (imagebuild.Result, error) {
			if p.Build != nil {
				logins = p.Build.Logins
				return imagebuild.Result{}, nil
			}

			cmd := exec.CommandContext(ctx, p.Argv[0], p.Argv[1:]...)
			cmd.Env = p.Env
			cmd.Stdout = &output
			cmd.Stderr = &output
			return imagebuild.Result{}, cmd.Run()
		},
	}

	r := &Runner{
		Job:  &steps.Job{Temp: temp, Docker: steps.Docker{Builder: "builder", Shared: []string{dir}}},
		Mask: func(value string) { masked = append(masked, value) },
	}
	if _, err := r.Run(t.Context(), step); err != nil {
		t.Fatal(err)
	}
	if left, _ := os.ReadDir(temp); len(left) > 0 {
		t.Errorf("%s is left", left[0].Name())
	}
	return logins, output.String(), masked
}

func TestCredentialHelpers(t *testing.T) {
	type logins = map[string]registry.Login
	echo := func(address string) registry.Login { return registry.Login{Username: address, Password: "hunter2"} }

	for _, c := range []struct {
		config, tag string
		want        logins
		warning     string
	}{
		{
			config: `{"credHelpers": {"r.test": "echo", "base.test": "token", "unused.test": "broken"}}`, tag: "r.test/app",
			want: logins{"r.test": echo("r.test"), "base.test": {IdentityToken: "hunter2"}},
		},
		{config: `{"credsStore": "echo"}`, tag: "acme/app", want: logins{"docker.io": echo("https://index.docker.io/v1/")}},
		{
			config: `{"credsStore": "echo", "auths": {"base.test": {}}, "credHelpers": {"r.test": "empty"}}`, tag: "r.test/app",
			want: logins{"base.test": echo("base.test")},
		},
		{
			config: `{"credHelpers": {"r.test": "broken"}, "auths": {"r.test": {"auth": "YTpi"}}}`, tag: "r.test/app",
			want: logins{"r.test": {Username: "a", Password: "b"}},
		},
		{config: `{"credHelpers": {"r.test": "broken"}}`, tag: "r.test/app", warning: "docker-credential-broken"},
		{config: `{"credHelpers": {"r.test": "text"}}`, tag: "r.test/app", warning: "docker-credential-text"},
		{config: `{"credHelpers": {"r.test": "missing"}}`, tag: "r.test/app", warning: "docker-credential-missing"},
	} {
		got, log, masked := push(t, c.config, c.tag)
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got the logins %v, want %v", c.config, got, c.want)
		}
		if strings.Contains(log, "warning: "+c.warning) != (c.warning != "") || strings.Contains(log, "hunter2") {
			t.Errorf("%s: the log is %q", c.config, log)
		}
		if strings.Contains(fmt.Sprint(got), "hunter2") && !slices.Contains(masked, "hunter2") {
			t.Errorf("%s: only %q are masked", c.config, masked)
		}
	}
}
