//go:build linux

package main

import (
	"os"
	"path/filepath"
	"testing"
)

func TestCreateJobHome(t *testing.T) {
	t.Chdir(t.TempDir())
	path, err := createJobHome("a/home", "process")
	if _, statErr := os.Stat(path); err != nil || statErr != nil || !filepath.IsAbs(path) {
		t.Errorf("got %q, %v, %v", path, err, statErr)
	}

	for dir, executor := range map[string]string{"a": "docker", os.DevNull: "process"} {
		if _, err := createJobHome(dir, executor); err == nil {
			t.Errorf("%s was accepted for %s", dir, executor)
		}
	}
}
