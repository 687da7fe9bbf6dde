package gitlab

import (
	"cmp"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// container reads an image: its name, or a map. The caller closes the returned fields.
func (j *job) container(n *source.Node) (draft.Container, *source.Fields) {
	if !n.Is(source.Map) {
		return draft.Container{Image: j.text(n)}, j.Fields(nil)
	}
	f := j.Fields(n)
	c := draft.Container{Image: j.text(f.Take("name")), Entrypoint: draft.Lits(j.Strings(f.Take("entrypoint")))}
	if policies := j.Strings(f.Take("pull_policy")); policies != nil {
		c.Pull = policies[0]
	}
	docker := j.Fields(f.Take("docker"))
	c.User = j.text(docker.Take("user"))
	docker.Close()
	return c, f
}

func (j *job) image(n *source.Node) {
	c, f := j.container(n)
	f.Close()
	if !slices.ContainsFunc(c.Entrypoint, func(t draft.Text) bool { return t != "" }) {
		c.Entrypoint = nil // narwhal never runs the entrypoint of a job's image
	}
	j.out.Container = c
}

func (j *job) services(n *source.Node) {
	inherited := slices.DeleteFunc(slices.Clone(j.out.Env), func(v draft.Variable) bool { return isPredefined(v.Name) })
	for _, item := range n.Flat() {
		c, f := j.container(item)
		s := draft.Service{Container: c, Args: draft.Lits(j.Strings(f.Take("command")))}
		s.Name = j.serviceName(item, s.Image, j.String(f.Take("alias")))
		isEngine := draft.IsDockerEngine(s.Image)
		for _, v := range inherited { // GitLab gives the job's variables to its services
			forEngine := strings.HasPrefix(v.Name, "DOCKER_") || strings.HasSuffix(strings.ToUpper(v.Name), "_PROXY")
			if !isEngine || forEngine {
				s.Env.Put(v)
			}
		}
		for _, v := range j.Entries(f.Take("variables")) {
			s.Env.Set(v.Key, j.text(v))
		}
		f.Close()
		repository, _ := draft.SplitImage(s.Image)
		switch s.ReadyPort = usualPort(path.Base(repository)); {
		case isEngine:
			j.useDockerService(s.ServeDocker())
		case s.ReadyPort == 0 || s.Args != nil:
			s.ReadyPort = 0
			j.Note(item.Pos, "the steps do not wait for the service "+draft.Quote(s.Name)+
				`; add its port under "ready"`)
		default:
			s.ReadyTimeout = 2 * time.Minute
		}
		if j.exports != nil && !isEngine {
			j.Note(item.Pos, "services do not get the variables that a command exports")
		}
		j.out.Services = append(j.out.Services, s)
	}
}

func (j *job) useDockerService(host draft.Text) {
	j.out.Env.Set("DOCKER_HOST", host)
	j.out.Env.Set("DOCKER_TLS_CERTDIR", "")
	j.out.Env.Delete("DOCKER_TLS_VERIFY")
	j.out.Env.Delete("DOCKER_CERT_PATH")
	j.Note(j.out.Pos, "jobs reach the Docker service without TLS, and it cannot mount files of the workspace")
}

func usualPort(image string) int {
	return map[string]int{
		"postgres": 5432, "postgis": 5432, "mysql": 3306, "mariadb": 3306, "redis": 6379, "valkey": 6379,
		"mongo": 27017, "rabbitmq": 5672, "memcached": 11211, "elasticsearch": 9200,
		"standalone-chrome": 4444, "standalone-firefox": 4444,
	}[image]
}

// serviceName chooses one of the host names that GitLab gives a service: its aliases, and two that come from its image.
func (j *job) serviceName(n *source.Node, image draft.Text, aliases string) string {
	repository, _, _ := strings.Cut(image.String(), "@")
	if i := strings.LastIndexByte(repository, ':'); i > strings.LastIndexByte(repository, '/') {
		repository = repository[:i]
	}
	names := strings.FieldsFunc(aliases, func(c rune) bool { return c == ',' || c == ' ' })
	names = append(names, strings.ReplaceAll(repository, "/", "-"), strings.ReplaceAll(repository, "/", "__"))
	unused := func(name string) bool { return !j.connectsTo(name) }
	used := slices.DeleteFunc(slices.Compact(slices.Clone(names)), unused)
	name := cmp.Or(slices.Concat(used, names)...)
	switch host := draft.HostName(name); {
	case draft.IsDockerEngine(image) && aliases == "":
		return "docker"
	case len(used) > 1 || host != strings.ToLower(name) && (len(used) > 0 || aliases != ""):
		j.Problem(n.Pos, "a service of narwhal has one name, of letters, digits and -, but the job uses "+
			draft.Quote(strings.Join(append(used, name)[:max(len(used), 1)], ", ")), "connect to "+draft.Quote(host))
	case len(slices.Compact(names)) > 1:
		j.Note(n.Pos, "the service "+draft.Quote(image.String())+" has only the host name "+draft.Quote(host))
	}
	return draft.HostName(name)
}

// connectsTo reports whether the job appears to use a host name.
func (j *job) connectsTo(host string) bool {
	for _, v := range j.scope.variables {
		if v.Value == host && (strings.Contains(v.Key, "HOST") || strings.Contains(v.Key, "SERVER")) {
			return true
		}
	}
	places := slices.Concat(j.scope.variables, []*source.Node{j.node.Get("before_script"), j.node.Get("script")})
	return slices.ContainsFunc(places, func(n *source.Node) bool {
		return slices.ContainsFunc([]string{"@", "//", "-h ", "host=", "host "}, func(before string) bool {
			return slices.ContainsFunc([]string{":", "/", " ", ";"}, func(after string) bool {
				return n.Mentions(before + host + after)
			})
		})
	})
}
