package imagebuild

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// registriesConf resolves short names as Docker does, lists the mirrors, and redirects the registries that need
// credentials or plain HTTP to the proxy at the address local. See containers-registries.conf(5).
func (c *Config) registriesConf(local string) string {
	proxied := c.proxiedHosts()
	endpoint := func(location string) string {
		host, _, _ := strings.Cut(location, "/")
		if !slices.Contains(proxied, host) {
			return fmt.Sprintf("location = %q\n", location)
		}
		return fmt.Sprintf("location = %q\ninsecure = true\n", local+"/"+proxyPath+"/"+pathOfHost(host)+location[len(host):])
	}
	mirrors := make(map[string]string) // their tables, by registry
	for _, host := range proxied {
		mirrors[host] = ""
	}
	for _, m := range c.Mirrors {
		mirrors[m.Registry] += "[[registry.mirror]]\n" + endpoint(m.Location)
	}
	var conf strings.Builder
	fmt.Fprintf(&conf, "unqualified-search-registries = [\"docker.io\"]\n[[registry]]\nlocation = %q\ninsecure = true\n", local)
	for _, host := range slices.Sorted(maps.Keys(mirrors)) {
		fmt.Fprintf(&conf, "[[registry]]\nprefix = %q\n%s%s", host, endpoint(host), mirrors[host])
	}
	return conf.String()
}
