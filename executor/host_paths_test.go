package executor

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/engineclient"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// hostTree is a temporary directory that stands for the host's file system.
type hostTree string

// newHostTree creates a tree with the given symbolic links, by name, and the targets that start with "../".
func newHostTree(t *testing.T, links map[string]string) hostTree {
	root, err := filepath.EvalSymlinks(t.TempDir())
	for name, target := range links {
		name = filepath.Join(root, name)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o755), os.Symlink(target, name))
		if strings.HasPrefix(target, "../") {
			err = errors.Join(err, os.MkdirAll(filepath.Join(filepath.Dir(name), target), 0o755))
		}
	}
	if err != nil {
		t.Fatal(err)
	}
	return hostTree(root)
}

// access returns volumes for entries of the form PATH[:ro].
func (root hostTree) access(entries ...string) *pipeline.HostAccess {
	h := new(pipeline.HostAccess)
	for _, entry := range entries {
		p, _ := pipeline.ParsePermission("volumes=" + string(root) + "/" + entry)
		h.Volumes = append(h.Volumes, pipeline.Volume{Source: p.Path, Target: "/mnt/" + entry, ReadOnly: p.ReadOnly})
	}
	return h
}

// node returns an executor that allows entries of the form PATH[:ro]. It never connects to its engine.
func (root hostTree) node(t *testing.T, entries ...string) *Docker {
	var allow pipeline.Allowlist
	for _, entry := range entries {
		allow = append(allow, "volumes="+string(root)+"/"+entry)
	}
	api, err := client.New(client.WithHost("unix://" + string(root) + "/run/engine.sock"))
	if err != nil {
		t.Fatal(err)
	}
	return &Docker{api: &engineclient.Conn{Client: api}, cfg: DockerConfig{Allow: &allow, Binary: string(root) + "/opt/bin/narwhal"}}
}

// resolve returns the sources of the job's volumes, or the cause with which d refuses them.
func (root hostTree) resolve(d *Docker, job pipeline.Job) (map[string]string, fsm.Cause) {
	s := &attemptSetup{t: Task{Work: link.Work{Spec: &job}}, engine: Engine{dataRoot: string(root) + "/opt/docker"}}
	_, err := d.resolveHostPaths(s)
	if refused, ok := errors.AsType[*hostAccessError](err); ok {
		return nil, refused.cause
	}
	return s.hostPaths, ""
}

func TestAllowedHostPaths(t *testing.T) {
	root := newHostTree(t, map[string]string{
		"cache/nested": "../private", "cache/inner": "../secret", "indirect": "cache/inner", // a job has written cache
		"moved": "disk", "other/link": "../disk", "data/current": "../sets", "cache/loop": "loop",
	})
	d := root.node(t, "cache", "cache/nested:ro", "indirect", "moved", "data:ro", "data/current:ro", "opt")
	for entry, want := range map[string]fsm.Cause{
		"cache/new": "", "moved/a": "", "data/current:ro": "", "cache/loop": fsm.CauseEngine,
		"cache/nested:ro": fsm.CauseDenied, "indirect": fsm.CauseDenied,
		"opt/bin:ro": "", "opt/bin": fsm.CauseDenied, "opt/bin/narwhal": fsm.CauseDenied,
		"opt:ro": fsm.CauseDenied, "opt/docker/containers:ro": fsm.CauseDenied, "opt/docker/volumes": fsm.CauseDenied,
		"opt/docker/volumes/named/_data": "",
	} {
		if _, got := root.resolve(d, pipeline.Job{Host: root.access(entry)}); got != want {
			t.Errorf("%s: cause %q, want %q", entry, got, want)
		}
	}
}

func TestContainerCannotReplaceVolumeOfLaterContainer(t *testing.T) {
	root := newHostTree(t, nil)
	d := root.node(t, "cache")
	parent, child := root.access("cache"), root.access("cache/sub")
	for name, c := range map[string]struct {
		job   *pipeline.HostAccess
		steps []pipeline.Step
		want  fsm.Cause
	}{
		"job and step":     {parent, []pipeline.Step{{Host: child}}, fsm.CauseConfig},
		"two steps":        {nil, []pipeline.Step{{Host: child}, {Host: parent}}, fsm.CauseConfig},
		"inherited":        {root.access("cache", "cache/sub"), []pipeline.Step{{Image: "other"}}, fsm.CauseConfig},
		"one container":    {root.access("cache", "cache/sub"), []pipeline.Step{{}}, ""},
		"same path":        {parent, []pipeline.Step{{Image: "other"}}, ""},
		"read-only parent": {root.access("cache:ro"), []pipeline.Step{{Host: child}}, ""},
		"already mounted":  {child, []pipeline.Step{{Host: parent}}, ""},
		"skipped":          {parent, []pipeline.Step{{Host: child, Skip: "when"}}, ""},
	} {
		if _, got := root.resolve(d, pipeline.Job{Host: c.job, Steps: c.steps}); got != c.want {
			t.Errorf("%s: cause %q, want %q", name, got, c.want)
		}
	}
}

// Another job changes a link between the checks of a writable and a read-only volume with the same source.
func TestChangingLinkDoesNotMakeReadOnlyPathWritable(t *testing.T) {
	root := newHostTree(t, map[string]string{"cache/link": "../data"})
	d, name := root.node(t, "cache", "data:ro"), string(root)+"/cache/link"
	var done atomic.Bool
	var changing sync.WaitGroup
	defer changing.Wait()
	defer done.Store(true)
	changing.Go(func() {
		for i := 0; !done.Load(); i++ {
			_ = os.Symlink([]string{".", "../data"}[i%2], name+".new")
			_ = os.Rename(name+".new", name)
		}
	})
	for range 2000 {
		paths, _ := root.resolve(d, pipeline.Job{Host: root.access("cache/link", "cache/link:ro")})
		if paths[name] == string(root)+"/data" {
			t.Fatalf("%s would be mounted for writing", paths[name])
		}
	}
}
