package registry

import (
	"errors"
	"fmt"
	"strings"

	docker "github.com/distribution/reference"
)

// Mirror is a registry that is asked for an image before the image's own.
type Mirror struct {
	Registry string `json:"registry"` // the mirrored one
	Location string `json:"location"` // HOST or HOST/PATH
}

// ParseMirror parses [REGISTRY=]HOST[/PATH]. The default registry is Docker Hub.
func ParseMirror(text string) (Mirror, error) {
	registry, location, named := strings.Cut(text, "=")
	if !named {
		registry, location = "docker.io", text
	}
	location = strings.TrimSuffix(strings.TrimPrefix(location, "https://"), "/")
	if strings.Contains(text, "@") { // the other errors would quote the password
		return Mirror{}, errors.New("a mirror must not contain credentials; add them with `narwhal registry set`")
	}
	if rest, plain := strings.CutPrefix(location, "http://"); plain {
		host, _, _ := strings.Cut(rest, "/")
		return Mirror{}, fmt.Errorf("%q: omit http://, and add --insecure-registry %s", text, host)
	}
	host, _, _ := strings.Cut(location, "/")
	if _, err := docker.ParseNamed(location + "/a/b"); err != nil || !IsHost(host) || !IsHost(registry) {
		return Mirror{}, fmt.Errorf("%q: want a mirror of Docker Hub, such as mirror.example:5000, "+
			"or of another registry, such as ghcr.io=mirror.example/ghcr", text)
	}
	if IsLoopback(host) {
		return Mirror{}, fmt.Errorf("%s would be the builder's own container; use another address of the host", host)
	}
	return Mirror{Registry: registry, Location: location}, nil
}

// Host returns the host of the mirror itself.
func (m Mirror) Host() string {
	host, _, _ := strings.Cut(m.Location, "/")
	return host
}
