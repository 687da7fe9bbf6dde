package woodpecker

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

func (w *workflow) service(n *source.Node) {
	f := w.Fields(n)
	f.Take("detach")
	name := w.containerName(n, f)
	w.services = append(w.services, name)
	s := draft.Service{Name: draft.HostName(name), Container: w.container(n, f)}
	if s.Name != strings.ToLower(name) && w.doc.Count(name) > n.Count(name) {
		w.Problem(n.At(), "the service's name "+draft.Quote(name)+" is not a valid host name",
			"connect to "+draft.Quote(s.Name)+" instead")
	}
	for _, v := range w.environment(w.doc.Get("environment")) {
		if _, overridden := s.Env.Get(v.Name); !overridden {
			s.Env.Put(v)
		}
	}
	s.Entrypoint, s.Args = w.texts(f.Take("entrypoint")), w.texts(f.Take("command"))
	if commands := f.Take("commands"); commands != nil {
		w.serviceCommands(&s, commands)
	}
	if draft.IsDockerEngine(s.Image) {
		s.ServeDocker()
	}
	w.mount(&s.Container, &s, f.Take("volumes"))
	f.Ignore("services start before the first step, in every build", "when", "depends_on", "failure", "group")
	f.Close()
	w.job.Services = append(w.job.Services, s)
}

// serviceCommands converts the commands of a service. narwhal's services have no workspace, so each command must be
// one that is known not to need it.
func (w *workflow) serviceCommands(s *draft.Service, n *source.Node) {
	script := draft.Text("set -e")
	for _, command := range w.texts(n) {
		if script += "\n" + command; mayUseWorkspace(command.String()) {
			w.Problem(n.At(), "the commands may need the workspace, which narwhal's services do not have",
				`if they do not, set "entrypoint"; otherwise start them with & in a step and connect to localhost`)
			return
		}
	}
	s.Entrypoint, s.Args = []draft.Text{"/bin/sh", "-c"}, []draft.Text{script}
	w.Note(n.At(), "the commands of the service "+draft.Quote(s.Name)+" run without the workspace")
}

// mayUseWorkspace reports whether a command is anything but a call of a common server without relative paths.
func mayUseWorkspace(command string) bool {
	words := strings.Fields(strings.TrimPrefix(command, "exec "))
	servers := strings.Fields(`docker-entrypoint.sh etcd mariadbd memcached minio mkdir
		mongod mysqld nats-server postgres rabbitmq-server redis-server sleep valkey-server`)
	isFile := func(word string) bool {
		word = word[strings.IndexByte(word, '=')+1:]
		return strings.HasPrefix(word, draft.Workspace) || !path.IsAbs(word) && !strings.Contains(word, "://") &&
			(strings.Contains(word, "/") || slices.Contains([]string{".conf", ".cnf", ".yml", ".yaml"}, path.Ext(word)))
	}
	return len(words) == 0 || strings.ContainsAny(strings.TrimSpace(command), "\n;&|<`$") ||
		!slices.Contains(servers, path.Base(words[0])) || slices.ContainsFunc(words, isFile)
}
