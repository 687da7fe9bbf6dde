package pipeline

import (
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"testing"
)

func TestParseAllowlist(t *testing.T) {
	got, err := ParseAllowlist([]string{"volumes=/srv//cache/:rw", " docker", "docker", "volumes=/data:ro", "devices=/dev/dri/"})
	if want := (Allowlist{"devices=/dev/dri", "docker", "volumes=/data:ro", "volumes=/srv/cache"}); !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}

	// An earlier release ignores docker=shared, and a token stores its entries as they were written.
	if got, _ := ParseAllowlist([]string{"docker=shared"}); !slices.Equal(got, Allowlist{"docker", "docker=shared"}) {
		t.Errorf("docker=shared became %q", got)
	}
	if missing := (Allowlist{"docker=shared"}).Missing(&Job{Host: &HostAccess{Docker: true}}); missing != nil {
		t.Errorf("docker=shared lacks %q", missing)
	}

	for _, value := range []string{
		"engine=shared", "", "all", "dokcer", "docker=true", "volumes", "volumes=", "volumes=cache", "volumes=/a/../b", "volumes=/a:/b",
		"devices", "devices=/etc", "devices=/dev/kvm:ro",
	} {
		if _, err := ParseAllowlist([]string{value}); err == nil {
			t.Errorf("%q was accepted", value)
		}
	}
}

func TestCapabilities(t *testing.T) {
	for file, want := range map[string][]Capability{
		"{user: a, workdir: b, entrypoint: c, pull: never, docker: false, steps: [{command: x}]}":   nil,
		"{gpus: 1, services: [{name: a, image: a, privileged: true}], steps: [{build: {}}]}":        {CapImageBuild, CapPrivileged, CapGPUs},
		"steps: [{command: x, devices: [/dev/kvm]}, {command: x, docker: true, when: {branch: b}}]": {CapDevices},
	} {
		p, err := plan("", []byte(file), Options{})
		if err != nil || !slices.Equal(p.Jobs[0].Capabilities(), want) {
			t.Errorf("%s: got %v, error %v", file, p, err)
		}
	}
}

// checkHostPath checks that an accepted permission or volume survives formatting, and has clean, absolute paths.
func checkHostPath(t *testing.T, text string) {
	if p, err := ParsePermission("volumes=" + text); err == nil {
		if again, err := ParsePermission(p.String()); err != nil || again != p || !p.Covers(p) {
			t.Errorf("%q: %+v became %+v, %v", text, p, again, err)
		}
	}
	v, err := parseVolume(text)
	if err != nil {
		return
	}
	clean := path.IsAbs(v.Source) && path.Clean(v.Source) == v.Source && path.Clean(v.Target) == v.Target
	if again, err := parseVolume(v.String()); err != nil || again != v || !clean || strings.HasPrefix(v.Target+"/", "/narwhal/") {
		t.Errorf("%q: %+v became %+v, %v", text, v, again, err)
	}
	job := &Job{Host: &HostAccess{Volumes: []Volume{v}}}
	if missing := Allowlist(nil).Missing(job); len(missing) != 1 || len(missing.Missing(job)) > 0 {
		t.Errorf("%q: the suggested entries %q do not allow it", text, missing)
	}
}

func FuzzHostPath(f *testing.F) {
	f.Add("/srv/cache:/cache:ro")
	f.Add("/srv/cache/:ro")
	f.Fuzz(checkHostPath)
}

func TestHostPathProperties(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	parts := []string{"/", "/a", "/narwhal", ":/", ":/b", ":ro", ":rw", ".", "..", " ", "="}
	for range 5000 {
		var b strings.Builder
		for range 1 + random.IntN(6) {
			b.WriteString(parts[random.IntN(len(parts))])
		}
		checkHostPath(t, b.String())
	}
}

// A pointer to an empty struct must not be omitted: a step without Host would have the job's access.
func TestEmptyStepSettingsSurviveEncoding(t *testing.T) {
	p, err := plan("", []byte("{docker: true, steps: [{command: x, docker: false}, {image: p, settings: {}}]}"), Options{})
	if err != nil {
		t.Fatal(err)
	}
	packed, err := p.Pack()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := Unpack(packed); err != nil || got.String() != p.String() {
		t.Errorf("got %v, error %v\nwant %v", got, err, p)
	}
}
