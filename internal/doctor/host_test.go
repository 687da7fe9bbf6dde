package doctor

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/runner"
)

func TestAppArmorProfile(t *testing.T) {
	const own = imagebuild.AppArmorProfile
	want(t, appArmorFindings(imagebuild.Setup{}), "apparmor")
	for _, c := range []struct {
		profile string
		loaded  []string
		want    string
	}{
		{own, []string{"docker-default", own}, "ok"},
		{"", []string{"docker-default"}, "failure: image builds fail, because the AppArmor profile " + own},
		{"custom", []string{"docker-default", own}, "failure: image builds fail, because the AppArmor profile custom"},
		{"unconfined", []string{"docker-default"}, "ok"},
		{"", nil, "failure: image builds fail under the engine's"},
		{own, nil, "ok"},
	} {
		want(t, appArmorFindings(imagebuild.Setup{AppArmor: true, Profile: c.profile, LoadedProfiles: c.loaded}), "apparmor", c.want)
	}
}

func TestBuilderVersion(t *testing.T) {
	for wanted, setup := range map[string]imagebuild.Setup{
		"ok: b is not on the node":    {},
		"ok: b has buildah 1.28.2":    {Present: true, VersionOutput: "buildah version 1.28.2 (image-spec 1.1.0)\n"},
		"failure: b is not supported": {Present: true, VersionOutput: "buildah version 1.19.6\n"},
		"warning: cannot read":        {Present: true, VersionErr: errors.New("timeout")},
	} {
		setup.Image = "b"
		want(t, []api.Finding{versionFinding(setup)}, "builder", wanted)
	}
}

// TestImageDisk uses a fake engine whose directory is a file system with 1 MiB and three inodes.
func TestImageDisk(t *testing.T) {
	needs.Root(t)
	root := t.TempDir()
	if err := syscall.Mount("narwhal-test", root, "tmpfs", 0, "size=1m,nr_inodes=3"); err != nil {
		t.Fatalf("mount tmpfs (needs permission to mount): %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(root, 0); err != nil {
			t.Error(err)
		}
	})
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"OSType": "linux", "DockerRootDir": %q}`, root)
	}))
	defer engine.Close()
	host := Host{
		DataDir: t.TempDir(), Executor: "docker", DockerHost: "tcp://" + engine.Listener.Addr().String(),
		DiskHigh: runner.Watermark{Free: 100 << 10},
	}
	for _, step := range []struct {
		file string
		size int
		want string
	}{
		{"a", 1 << 20, "failure: " + root + " is 100% full"},
		{"a", 0, "ok: " + root},
		{"b", 0, "failure: " + root + " has only 0 of 3 inodes free"},
	} {
		if err := os.WriteFile(filepath.Join(root, step.file), make([]byte, step.size), 0o600); err != nil {
			t.Fatal(err)
		}
		want(t, host.Check(t.Context()), "images", step.want)
	}

	host.DataDir = root
	findings := host.Check(t.Context())
	want(t, findings, "images")
	want(t, findings, "disk", "failure: "+root+" has only 0 of 3 inodes free")
	if !host.DiskFull(t.Context()) {
		t.Error("a disk without free inodes is not full")
	}
}

func TestBuilderIsCheckedOnlyIfAllowed(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if filepath.Base(r.URL.Path) != "info" && filepath.Base(r.URL.Path) != "_ping" {
			w.WriteHeader(http.StatusNotFound)
		}
		if filepath.Base(filepath.Dir(r.URL.Path)) == "images" && r.Method == http.MethodPost {
			t.Error("a check pulled an image")
		}
		fmt.Fprint(w, `{"OSType": "linux"}`)
	}))
	defer engine.Close()
	host := Host{DataDir: t.TempDir(), Executor: "docker", DockerHost: "tcp://" + engine.Listener.Addr().String()}
	want(t, host.Check(t.Context()), "builder")
	host.Builder = &executor.BuilderConfig{}
	want(t, host.Check(t.Context()), "builder", "ok: "+imagebuild.DefaultImage+" is not on the node")
}

func TestPrivateEngineIsAProblemOnlyIfAllowed(t *testing.T) {
	broken := errors.New("no namespace; raise the limit")
	for _, c := range []struct {
		allowed, timedOut bool
		err               error
		want              string
	}{
		{true, false, nil, "ok: jobs can"},
		{false, false, nil, "ok: this host can"},
		{true, false, broken, "failure: jobs cannot start a Docker engine of their own: no namespace"},
		{false, false, broken, "ok: the capability engine is not allowed, and would not work: no namespace"},
		{true, true, broken, "warning"},
		{false, true, broken, "ok"},
	} {
		want(t, []api.Finding{privateEngineFinding(c.allowed, c.err, c.timedOut)}, "private-engine", c.want)
	}
}

func TestUnpackedCachesAreReported(t *testing.T) {
	host := Host{CheckViews: func(context.Context) error { return errors.New("this host has Podman") }}
	findings := host.checkViews(t.Context())
	if len(findings) != 1 || !strings.Contains(fmt.Sprint(findings[0]), "this host has Podman") {
		t.Errorf("the findings are %v, want one with the reason", findings)
	}
}
