package woodpecker

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// volume is a named volume of a Drone pipeline.
type volume struct {
	at     draft.Pos
	host   draft.Text // empty for a temporary volume
	mounts []mount    // of a temporary volume
}

type mount struct {
	container *draft.Container
	service   *draft.Service // nil for a step
	target    draft.Text
}

func (w *workflow) declareVolumes(n *source.Node) {
	w.volumes = map[string]*volume{}
	for _, item := range n.List() {
		f := w.Fields(item)
		host := w.Fields(f.Take("host"))
		w.volumes[w.String(f.Take("name"))] = &volume{at: item.Pos, host: w.text(host.Take("path"))}
		f.Take("temp")
		host.Close()
		f.Close()
	}
}

// mount converts the volumes of a step or a service.
func (w *workflow) mount(c *draft.Container, service *draft.Service, n *source.Node) {
	for _, item := range n.Flat() {
		if !item.Is(source.Map) {
			host, target, _ := strings.Cut(string(w.text(item)), ":")
			w.mountHost(c, item.Pos, draft.Text(host), draft.Text(strings.TrimSuffix(target, ":rw")))
			continue
		}
		f := w.Fields(item)
		name, target := w.String(f.Take("name")), w.text(f.Take("path"))
		f.Close()
		switch v := w.volumes[name]; {
		case v == nil:
			w.Note(item.Pos, "the volume "+draft.Quote(name)+" is left out: it is not declared, so Drone ignores it")
		case v.host != "":
			w.mountHost(c, item.Pos, v.host, target)
		default:
			v.mounts = append(v.mounts, mount{c, service, target})
		}
	}
}

func (w *workflow) mountHost(c *draft.Container, at draft.Pos, host, target draft.Text) {
	isSocket := func(t draft.Text) bool {
		name := strings.TrimSuffix(t.String(), ":ro")
		return name == "/var/run/docker.sock" || name == "/run/docker.sock"
	}
	switch {
	case isSocket(host) && isSocket(target):
		c.Docker = true
	case !path.IsAbs(host.String()) || !path.IsAbs(target.String()):
		w.Problem(at, "the volume "+draft.Quote(host.String())+
			" does not map an absolute path of the host to one in the container",
			`use "cache" to keep files between builds`)
	default:
		c.Volumes = append(c.Volumes, host+":"+target)
	}
}

// shareVolumes handles temporary volumes, which narwhal does not have.
func (w *workflow) shareVolumes() {
	for _, name := range slices.Sorted(maps.Keys(w.volumes)) {
		v := w.volumes[name]
		if len(v.mounts) == 0 {
			continue
		}
		first := v.mounts[0] // services come first
		apart := func(m mount) bool {
			a, b := m.container, first.container
			return m.service != nil || m.target != first.target || a.Image != b.Image ||
				a.Docker != b.Docker || a.Privileged != b.Privileged || !slices.Equal(a.Volumes, b.Volumes)
		}
		switch {
		case first.service != nil && draft.IsDockerEngine(first.service.Image) &&
			path.Clean(first.target.String()) == "/var/run":
			for _, m := range v.mounts[1:] {
				m.container.Env.Set("DOCKER_HOST", first.service.ServeDocker())
			}
			w.Note(v.at, "the steps reach the Docker service over TCP; it cannot mount files of the workspace")
		case len(v.mounts) == 1 || !slices.ContainsFunc(v.mounts, apart):
			w.Note(v.at, "the temporary volume "+draft.Quote(name)+" is left out: its steps share one container")
		default:
			w.Problem(v.at, "the temporary volume "+draft.Quote(name)+" is shared between different containers",
				"keep the shared files in the workspace")
		}
	}
}
