package worker

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestGitCredentials(t *testing.T) {
	path := filepath.Join(t.TempDir(), "git")
	write := func(text string, mode os.FileMode, age time.Duration) {
		t.Helper()
		at := time.Now().Add(-age)
		for _, err := range []error{os.WriteFile(path, []byte(text), mode), os.Chmod(path, mode), os.Chtimes(path, at, at)} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	write("# ours\nhttps://bot:to%2Fken@Git.example.com\n\nhttp://ci:plain@127.0.0.1:8080/\n", 0o600, time.Hour)
	c, err := openGitCredentials(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"https://git.example.com/acme/api.git":                "bot to/ken",
		"http://127.0.0.1:8080/acme/api.git":                  "ci plain",
		"http://git.example.com/acme/api.git":                 "", // not encrypted
		"https://git.example.com:8443/acme/api.git":           "",
		"https://git.example.com.evil.example/acme/api":       "",
		"https://evil.example/https://git.example.com/x":      "",
		"ssh://git@git.example.com/acme/api.git":              "",
		"git@git.example.com:acme/api.git":                    "",
		"https://evil.example/acme/api.git?x=git.example.com": "",
	} {
		user, secret, ok := c.find(url)
		if got := strings.TrimSpace(user + " " + secret); got != want || ok != (want != "") {
			t.Errorf("find(%q) = %q, want %q", url, got, want)
		}
	}
	write("https://bot:newer@git.example.com\n", 0o600, time.Minute)
	if _, secret, _ := c.find("https://git.example.com/a"); secret != "newer" {
		t.Errorf("token after the file changed = %q, want newer", secret)
	}
	write("oops", 0o600, 0)
	if _, secret, _ := c.find("https://git.example.com/a"); secret != "newer" {
		t.Errorf("token after the file became invalid = %q, want newer", secret)
	}

	for _, bad := range []struct{ text, want string }{
		{"\nhttps://git.example.com", "line 2"}, {"https://hunter2@h", "token"},
		{"https://u:@h", "token"}, {"https://:hunter2@h", "user"},
		{"https://u:hunter2@h/acme", "whole host"}, {"ssh://u:hunter2@h", "line 1"},
		{"u:hunter2@h", "line 1"}, {"https://u:hunter2%zz@h", "line 1"},
		{"https://u:hunter2@h\nhttps://v:hunter2@H", "line 2"},
	} {
		write(bad.text, 0o600, 0)
		if err := CheckGitCredentials(path); err == nil || !strings.Contains(err.Error(), bad.want) ||
			strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: got %v, want an error with %q and without the token", bad.text, err, bad.want)
		}
	}
	write("https://u:hunter2@h", 0o644, 0)
	if err := CheckGitCredentials(path); err == nil || !strings.Contains(err.Error(), "chmod 600") {
		t.Errorf("world-readable file: got %v, want advice to run chmod 600", err)
	}
}

func TestGitCredentialsForGroups(t *testing.T) {
	path := filepath.Join(t.TempDir(), "git")
	text := "https://host:a@h\nhttps://group:b@h/Acme/**\nhttps://subgroup:c@h/acme/ops/**\nhttps://only:d@other/acme/**\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := openGitCredentials(path, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for url, want := range map[string]string{
		"https://h/acme/api.git": "group", "https://h/acme/backend/api.git": "group",
		"https://h/acme/ops/eu/api.git": "subgroup", "https://h/acme-labs/api.git": "host",
		"https://other/acme/api.git": "only", "https://other/acme/../else/api.git": "",
	} {
		if user, _, _ := c.find(url); user != want {
			t.Errorf("%s: user %q, want %q", url, user, want)
		}
	}
}

func TestGitCredentialsInWindowsEncodings(t *testing.T) {
	const line = "https://u:token@h \r\n"
	for _, text := range []string{"\ufeff" + line, "\xff\xfe" + strings.Join(strings.Split(line, ""), "\x00") + "\x00"} {
		path := filepath.Join(t.TempDir(), "git")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := openGitCredentials(path, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		if user, token, _ := c.find("https://h/acme/api.git"); user != "u" || token != "token" {
			t.Errorf("%q: got %q and %q", text, user, token)
		}
	}
}
