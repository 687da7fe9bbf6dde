package registry

import (
	"strings"
	"testing"
)

func TestParseMirror(t *testing.T) {
	for text, want := range map[string]Mirror{
		"mirror.example:5000":         {"docker.io", "mirror.example:5000"},
		"https://mirror.example/":     {"docker.io", "mirror.example"},
		"ghcr.io=mirror.example/ghcr": {"ghcr.io", "mirror.example/ghcr"},
	} {
		if got, err := ParseMirror(text); err != nil || got != want {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
	for text, want := range map[string]string{
		"": "want a mirror", "mirror": "want a mirror", "=mirror.example": "want a mirror", "ghcr.io=": "want a mirror",
		"ghcr.io/acme=mirror.example": "want a mirror", "mirror.example/a\"\n": "want a mirror",
		"http://mirror.example:5000/x": "--insecure-registry mirror.example:5000", "localhost:5000": "own container",
		"https://ci:hunter2@mirror.example": "narwhal registry set",
	} {
		if _, err := ParseMirror(text); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}
