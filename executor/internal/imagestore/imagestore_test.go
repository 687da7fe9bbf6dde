package imagestore

import (
	"encoding/base64"
	"testing"
)

// TestCandidateHasName checks that the engine's shortened names match, and other tags do not. Evict must not remove
// an image that someone else has tagged.
func TestCandidateHasName(t *testing.T) {
	c := candidate{imageRecord: imageRecord{Names: []string{"docker.io/library/python:3.13-slim", "alpine"}}}
	for tag, want := range map[string]bool{
		"python:3.13-slim": true, "alpine:latest": true,
		"python:3.13": false, "python:latest": false, "example.org/alpine:latest": false,
	} {
		if got := c.hasName(tag); got != want {
			t.Errorf("hasName(%s) = %t", tag, got)
		}
	}
}

func TestRegistryOf(t *testing.T) {
	for name, want := range map[string]string{
		"alpine": "docker.io", "acme/api": "docker.io", "acme/api:1.0": "docker.io", "localhost/x": "localhost",
		"registry.example:5000/x": "registry.example:5000", "registry.example/x@sha256:00": "registry.example", "127.0.0.1:5000/a/b:c": "127.0.0.1:5000",
	} {
		if got := RegistryOf(name); got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}

func TestImageStoreAccess(t *testing.T) {
	dir := t.TempDir()
	open := func() *records {
		s, err := openRecords(dir)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s, anonymous, right, wrong := open(), credentialHash{}, Credentials{"u", "p"}.hash("r"), Credentials{"u", "q"}.hash("r")
	if !s.allows("public", anonymous) {
		t.Error("an image without a record must be public")
	}
	if err := s.add("secret", imageRecord{Names: []string{"r/x"}, Pulled: true, Private: true}, right); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		s    *records
		p    credentialHash
		want bool
	}{
		"no credentials": {s, anonymous, false}, "wrong credentials": {s, wrong, false}, "right credentials": {s, right, true},
		"no credentials after a restart": {open(), anonymous, false}, "right credentials after a restart, not yet verified": {open(), right, false},
	} {
		if got := c.s.allows("secret", c.p); got != c.want {
			t.Errorf("%s: allows = %t", name, got)
		}
	}
	if err := s.add("secret", imageRecord{Names: []string{"r/x"}}, anonymous); err != nil { // the registry served it without credentials
		t.Fatal(err)
	}
	if !s.allows("secret", anonymous) {
		t.Error("an image that was pulled without credentials must be public")
	}
}

func TestIdentityTokenIsSentAsSuch(t *testing.T) {
	header, err := base64.URLEncoding.DecodeString(authHeader(Credentials{IdentityTokenUser, "secret"}, "r.test"))
	if want := `{"serveraddress":"r.test","identitytoken":"secret"}`; err != nil || string(header) != want {
		t.Errorf("got %s, %v", header, err)
	}
}
