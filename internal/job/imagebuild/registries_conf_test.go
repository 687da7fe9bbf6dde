package imagebuild

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/job/registry"
)

func TestRegistriesConf(t *testing.T) {
	cfg := &Config{Access: registry.Access{
		Logins: map[string]registry.Login{"docker.io": {}, "private.example:5000": {}},
		Mirrors: []registry.Mirror{
			{Registry: "docker.io", Location: "public.example"},
			{Registry: "ghcr.io", Location: "public.example/ghcr"},
			{Registry: "docker.io", Location: "private.example:5000/hub"},
		},
	}}
	const want = `prefix = "docker.io"
location = "local:1/pull/docker.io"
insecure = true
[[registry.mirror]]
location = "public.example"
[[registry.mirror]]
location = "local:1/pull/private.example_5000/hub"
insecure = true
[[registry]]
prefix = "ghcr.io"
location = "ghcr.io"
[[registry.mirror]]
location = "public.example/ghcr"
[[registry]]
`
	if got := cfg.registriesConf("local:1"); !strings.Contains(got, want) {
		t.Errorf("got\n%s\nwant it to contain\n%s", got, want)
	}
}
