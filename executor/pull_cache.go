package executor

// This file describes a job's registries to the builder, and to the proxy through which a private engine pulls.

import (
	"cmp"
	"os"

	"github.com/codepr/narwhal/internal/job/pullcache"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// pullConfig returns the configuration of the job's pullcache.Proxy, and the directory of the cache, which the caller
// mounts and sets as config.Dir. It is empty if the executor has none.
func (d *Docker) pullConfig(t Task) (config pullcache.Config, hostDir string, err error) {
	config.Access = d.registryAccess(t)
	config.Upstream = registry.ProxyOf(func(name string) string {
		if t.Work.Spec.Workflow != nil { // a workflow's variables are not in the environment
			return cmp.Or(t.Env[name], t.Work.Spec.Env[name])
		}
		return cmp.Or(t.Env[name], t.Work.Spec.Env[name], t.Work.Variables[name])
	})
	if d.cfg.Dir == "" {
		return config, "", nil
	}

	hostDir, err = pullcache.In(d.cfg.Dir).Create()
	return config, hostDir, err
}

func (d *Docker) registryAccess(t Task) registry.Access {
	node := d.builderConfig()
	extraRoots, _ := os.ReadFile(node.RootsFile) // usually not set
	mirrors, _ := node.mirrors()                 // Validate reports the error
	access := registry.Access{
		Logins: make(map[string]registry.Login), SignIn: d.cfg.SignIn,
		Insecure: node.InsecureRegistries, Mirrors: mirrors, PullNever: d.cfg.PullPolicy == PullNever,
		Roots: tlstrust.Join(tlstrust.SystemRoots(), extraRoots, []byte(t.Work.CABundle)),
	}

	for _, service := range t.Work.Spec.Services {
		access.Services = append(access.Services, service.Name)
	}
	for host, c := range t.Registries {
		if c.Username == IdentityTokenUser {
			access.Logins[host] = registry.Login{IdentityToken: c.Password}
		} else {
			access.Logins[host] = registry.Login{Username: c.Username, Password: c.Password}
		}
	}
	return access
}
