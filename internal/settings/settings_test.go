package settings

import (
	"encoding/pem"
	"maps"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestManualNamesEverySetting(t *testing.T) {
	manual, err := os.ReadFile("../../docs/settings.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range Catalog() {
		_, row, ok := strings.Cut(string(manual), "\n| `"+d.Name+"` |")
		row, _, _ = strings.Cut(row, "\n")
		if !ok || d.Default != "" && !strings.Contains(row, "| `"+d.Default+"` |") {
			t.Errorf("docs/settings.md has no row for %s with the default %q", d.Name, d.Default)
		}
		if parsed, err := d.Parse(d.Default); d.Default != "" && (err != nil || parsed != d.Default) {
			t.Errorf("the default of %s is stored as %q, error %v", d.Name, parsed, err)
		}
	}
}

func TestParseValues(t *testing.T) {
	server := httptest.NewTLSServer(nil)
	server.Close()
	cert := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}))
	const invalid = "\x00"
	for _, c := range []struct{ name, value, want string }{
		{WebhookSecret, " long enough\n", "long enough"},
		{WebhookSecret, "hunter2", invalid},
		{BackupPassphrase, "correct h\u00f6rse", "correct h\u00f6rse"},
		{BackupPassphrase, "correct h\xf6rse", invalid},   // Latin-1, from a form
		{BackupPassphrase, "correct h\ufffdrse", invalid}, // the same, after encoding as JSON
		{GitHubHosts, "a.example:3000, b.example/git\n[::1]:80", "a.example:3000,b.example/git,[::1]:80"},
		{GitHubHosts, "https://a.example", invalid},
		{GitLabHosts, "a.example/", invalid},
		{GiteaHosts, " , ", invalid},
		{Protocols, "https ssh", "https,ssh"},
		{Protocols, "https,ext", invalid},
		{"bots", "renovate[bot], a=KEY a=localhost:5000 a=id-token b=*", "renovate[bot],a=KEY,a=localhost:5000,a=id-token,b=*"},
		{"bots", "dependabot=KEY", invalid},
		{"bots", "a=", invalid},
		{"bots", "a=NPM_*", invalid},
		{"bots", "a=github_token", invalid},
		{"bots", "none", invalid},
		{BuildForks, "TRUE", "true"},
		{PublicRead, "acme/*", invalid},
		{DefaultImage, "debian 12", invalid},
		{DefaultCPU, "500m", "500m"},
		{DefaultCPU, "0", invalid},
		{DefaultMemory, "2GB", invalid},
		{DefaultMemory, "1Ki", invalid},
		{QueueLimit, "0", invalid},
		{KeepBuildsFor, "90d", "90d"},
		{CABundle, "\ufeff# Company\r\n" + strings.ReplaceAll(cert+cert, "\n", "\r\n"), cert + cert},
		{Capabilities, "docker:protected, image-build", "docker:protected,image-build"},
		{AllowTriggers, "acme/api:any-ref, acme/*", "acme/api:any-ref,acme/*"},
		{AllowTriggers, "acme/api:main", invalid},
		{Capabilities, "none", "none"},
		{Capabilities, "none,docker", invalid},
		{Capabilities, "docker,docker:protected", invalid},
		{Capabilities, "docker:main", invalid},
		{Capabilities, "volumes=/srv", invalid},
		{Capabilities, "all", invalid},
		{CABundle, "not PEM", invalid},
		{CABundle, cert + cert[:100], invalid},
		{CABundle, cert + "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n", invalid},
		{CABundle, "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n", invalid},
		{"var.NOTE", " two\nlines ", " two\nlines "},
		{"var.EMPTY", "", ""},
		{"var.NUL", "a\x00b", invalid},
		{"var.LARGE", strings.Repeat("x", MaxValue+1), invalid},
		{"var.", "x", invalid},
		{"var.A-B", "x", invalid},
		{"var.CI", "x", invalid},
		{"var.NARWHAL_URL", "x", invalid},
		{"var.INPUT_X", "x", invalid},
	} {
		d, _ := Lookup(c.name)
		got, err := d.Parse(c.value)
		if (err != nil) != (c.want == invalid) || err == nil && got != c.want {
			t.Errorf("%s %.40q: got %.40q, error %v", c.name, c.value, got, err)
		}
		if d.Secret && err != nil && strings.Contains(err.Error(), c.value) {
			t.Errorf("the error for %s contains the secret: %v", c.name, err)
		}
	}
}

func TestFindSuggestsNames(t *testing.T) {
	for name, want := range map[string]string{
		"default_image": "mean default-image?", "github-hosts": "mean github-host?", "GOPROXY": "mean var.GOPROXY?",
		"color": "valid settings: webhook-secret",
	} {
		if _, err := Find(name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("Find(%q): error %v, want %q", name, err, want)
		}
	}
}

func policyOf(list ...*fsm.Setting) *Policy { return NewPolicy(slices.Values(list), nil) }

func TestNearestScopeWins(t *testing.T) {
	s, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}})
	for scope, names := range map[string]string{"": "ABC", "acme/**": "AB", "acme/api": "A", "acme/api2": "C"} {
		before, change := s, &fsm.ChangeSettings{Repo: scope}
		for _, name := range names {
			change.Set = append(change.Set, fsm.SettingValue{Name: VariablePrefix + string(name), Value: scope})
		}
		if s, _ = fsm.Apply(s, s.Index()+1, 1, []fsm.Command{{ChangeSettings: change}}); s.SameSettings(before) {
			t.Errorf("SameSettings after a change to %q", scope)
		}
	}
	want := map[string]string{"A": "acme/api", "B": "acme/**", "C": ""}
	if got := s.Variables("acme/api"); !maps.Equal(got, want) {
		t.Errorf("variables %v, want %v", got, want)
	}
	if image, ok := For(s, "acme/api").Text(DefaultImage); ok {
		t.Errorf("an unset setting overrides the flag with %q", image)
	}
	if next, _ := fsm.Apply(s, s.Index()+1, 1, nil); !next.SameSettings(s) {
		t.Error("an empty entry changed the settings")
	}
}

func TestWebhookSecretIgnoresCase(t *testing.T) {
	p := policyOf(&fsm.Setting{Name: WebhookSecret}, &fsm.Setting{Repo: "acme/**", Name: WebhookSecret},
		&fsm.Setting{Repo: "acme/API", Name: WebhookSecret})
	for repo, want := range map[string]string{"Acme/api": "acme/API", "ACME/sub/web": "acme/**", "other/api": "", "": ""} {
		if s, ok := p.WebhookSecret(repo); ok != (want != "") || ok && s.Repo != want {
			t.Errorf("secret of %q: %+v, want that of %q", repo, s, want)
		}
	}
}
