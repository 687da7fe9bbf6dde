package dockerinputs

import (
	"errors"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// Credentials is a login to one registry.
type Credentials struct {
	Registry string // a result of Host
	Username string
	Password string
	Scope    string
	ECR      string
}

// ecrHost matches the registries for which the action exchanges the keys of AWS for a password.
var ecrHost = lazyregexp.New(`^(\d{12}\.dkr[.-]ecr|public\.ecr\.aws$|ecr-public\.aws\.com$)`)

// ParseLogins reads the inputs of Login. A user name or a password may be empty.
func ParseLogins(with expr.Value) ([]Credentials, error) {
	in := inputs{with}
	all := []Credentials{{in.text("registry"), in.text("username"), in.text("password"), in.text("scope"), in.text("ecr")}}
	if list := in.text("registry-auth"); list != "" {
		if all[0] != (Credentials{}) {
			return nil, errors.New(`the input "registry-auth" excludes registry, username, password, scope and ecr`)
		}
		if yaml.Unmarshal([]byte(list), &all) != nil { // the error could quote a password
			return nil, errors.New(`the input "registry-auth" must be a YAML list of registry, username and password`)
		}
	}
	for i := range all {
		c := &all[i]
		c.Registry = Host(c.Registry)
		switch ecr := strings.ToLower(c.ECR); {
		case c.Scope != "":
			return nil, EngineError{Input: "scope"}
		case ecr == "true", ecr != "false" && ecrHost.MatchString(c.Registry):
			return nil, EngineError{"registry", "Amazon ECR"}
		}
	}
	return all, nil
}

// Host returns the host of a registry's address, which may be a URL or have a path. Docker Hub is "docker.io".
func Host(address string) string {
	host, _, _ := strings.Cut(strings.TrimPrefix(strings.TrimPrefix(address, "https://"), "http://"), "/")
	switch host {
	case "", "index.docker.io", "registry-1.docker.io":
		return "docker.io"
	}
	return host
}
