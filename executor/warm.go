package executor

// This file creates the containers of the warm pool, and tells the pool which ones the jobs need.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/executor/internal/warmpool"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/toolcache"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// slotSource is the checkout's directory within the attempt's directory. A warm container requires that location.
const slotSource = "src"

// slotNames lists the entries of a slot's directory that are mounted.
var slotNames = []string{slotSource, supervise.SpecFile, supervise.LogFile, supervise.JournalFile,
	supervise.InDir, supervise.OutDir, supervise.SocketsDir, slotMirrors}

// warmKeyOf returns the job's key. ok is false if the job cannot use a warm container: for example, sidecars need a
// network and a cgroup that belong to the attempt.
func warmKeyOf(t Task) (key warmpool.Key, ok bool) {
	if t.Work.Spec == nil || hasSidecars(t) || t.Workspace != filepath.Join(t.Dir, slotSource) {
		return key, false
	}
	if t.Work.CABundle != "" { // it is installed before the container starts
		return key, false
	}
	spec := t.Work.Spec
	if spec.Container != nil && spec.Container.User != "" || spec.Host != nil { // these cannot be changed after creation
		return key, false
	}
	key = warmpool.KeyOf(spec)
	key.Engine = hasPrivateEngine(t)
	if _, err := os.Stat(t.ObjectsDir); err == nil {
		key.Objects = t.ObjectsDir
	}
	return key, true
}

// forAnyRepository returns the key of the warm containers that serve the job and those of other repositories. It
// returns key itself if the job needs a mount of its own objects.
func (d *Docker) forAnyRepository(key warmpool.Key, t Task) warmpool.Key {
	if key.Mirrors = d.mirrorsDir(t.ObjectsDir); key.Mirrors != "" {
		key.Objects = ""
	}
	return key
}

// Prepare claims a suitable warm container for the attempt, if one is free. It must be called before the attempt's
// directory exists; a successful claim creates the directory. Calling Prepare is optional. The caller must call
// release after Start returns, or when it decides not to call Start.
func (d *Docker) Prepare(t Task) (release func()) {
	key, ok := warmKeyOf(t)
	if !ok {
		return func() {}
	}
	key.Image = d.expectedImage(t)
	return d.warm.Claim(t.Ref, t.Dir, key, d.forAnyRepository(key, t))
}

// Prewarm starts creating warm containers for the images that this node used before it was restarted. It must be
// called before the first Start. Close stops it.
func (d *Docker) Prewarm(ctx context.Context) { d.warm.Resume(ctx) }

// Stock enables or disables idle containers. The caller disables them while the host is short of resources. Unclaimed
// warm containers and namespaces are then removed, and no new ones are created. Neither are package images, and no
// images are pulled for later jobs.
func (d *Docker) Stock(enabled bool) {
	d.store.SetLowSpace(!enabled)
	d.warm.SetEnabled(enabled)
	d.namespaces.SetEnabled(enabled)
}

// recordWarmUse records that the attempt's image is in use.
func (d *Docker) recordWarmUse(ctx context.Context, t Task, images map[string]imageInfo) {
	key, ok := warmKeyOf(t)
	if !ok || len(images[key.Image].volumes) > 0 { // volumes must be labeled with an attempt
		return
	}
	key.Image = cmp.Or(images[key.Image].withPackages, key.Image)
	job := &pipeline.Job{Image: key.Image, Resources: t.Work.Spec.Resources, CPUBurst: t.Work.Spec.CPUBurst}
	if key.Workflow {
		job.Workflow = &jobspec.Spec{AsRunner: key.AsRunner}
	}
	if key.Container {
		job.Container = new(pipeline.Container)
	}
	key = d.forAnyRepository(key, t)
	d.warm.RecordUse(ctx, warmpool.Use{Key: key, Job: job, Ref: t.Ref, FromFork: t.Work.FromFork()})
}

// warmContainers implements warmpool.Containers.
type warmContainers struct{ d *Docker }

// Create implements warmpool.Containers.
func (c warmContainers) Create(ctx context.Context, s *warmpool.Slot, job *pipeline.Job) error {
	d := c.d
	t := Task{
		Work: link.Work{Spec: job, Engine: s.Key.Engine}, Cluster: d.cfg.Cluster, Node: d.cfg.Node,
		Dir: s.Dir(), Workspace: filepath.Join(s.Dir(), slotSource), ObjectsDir: s.Key.Objects,
	}
	hold := d.store.Hold()
	defer hold.Release()
	found, err := d.store.Inspect(ctx, s.Key.Image, hold)
	if err != nil {
		return err
	}
	if s.Files, err = createSlotDir(t); err != nil {
		return fmt.Errorf("create slot directory: %w", err)
	}
	engine, err := d.engine(ctx)
	if err != nil {
		return err
	}
	info, err := d.describeImage(ctx, found)
	if err != nil {
		return err
	}
	images := map[string]imageInfo{s.Key.Image: info}
	setup := &attemptSetup{t: t, engine: engine, images: images}
	created, err := d.chooseNetwork(ctx, setup, "")
	defer created()
	if err != nil {
		return err
	}
	s.Fingerprint, s.Limits, s.Namespace = d.fingerprint(setup), d.hostConfig(setup).Resources, setup.namespace
	if s.Container, err = d.create(ctx, setup, d.warmSpec(t, s)); err != nil {
		return err
	}
	if err := s.WriteRecord(); err != nil {
		return err
	}
	if _, err := d.api.ContainerStart(ctx, s.Container, client.ContainerStartOptions{}); err != nil {
		return fmt.Errorf("start container: %w", err)
	}
	s.PID = d.initPID(ctx, s.Container)
	return supervise.WaitListening(ctx, filepath.Join(t.Dir, supervise.SocketsDir, supervise.WarmSocket))
}

// Remove implements warmpool.Containers.
func (c warmContainers) Remove(ctx context.Context, s *warmpool.Slot) error {
	return c.d.removeAndWait(ctx, cmp.Or(s.Container, c.d.warmName(s.ID)))
}

// createSlotDir creates a slot's directory and returns the file info of its mount sources.
func createSlotDir(t Task) (map[string]fs.FileInfo, error) {
	if err := os.MkdirAll(filepath.Dir(t.Dir), 0o700); err != nil {
		return nil, err
	}
	// The container's user must be able to read the slot's directory. Its parent has mode 0700, which keeps out the
	// host's other users.
	if err := errors.Join(os.Mkdir(t.Dir, 0o755), os.Mkdir(t.Workspace, 0o755), t.createMountSources()); err != nil {
		return nil, err
	}
	spec := filepath.Join(t.Dir, supervise.SpecFile)
	if err := errors.Join(os.WriteFile(spec, nil, 0o644), t.mkdir(slotMirrors, 0o755)); err != nil {
		return nil, err
	}
	return statMountSources(t)
}

// statMountSources returns the file info of a warm container's mount sources, by path.
func statMountSources(t Task) (map[string]fs.FileInfo, error) {
	files := make(map[string]fs.FileInfo)
	for _, name := range slotNames {
		info, err := os.Lstat(filepath.Join(t.Dir, name))
		if err != nil {
			return nil, err
		}
		files[name] = info
	}
	if t.ObjectsDir != "" {
		info, err := os.Stat(t.ObjectsDir)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil {
			files[t.ObjectsDir] = info
		}
	}
	return files, nil
}

// warmSpec returns a job container whose supervisor waits for the begin request.
func (d *Docker) warmSpec(t Task, s *warmpool.Slot) containerSpec {
	spec := d.jobSpec(t)
	spec.role, spec.name = label.RoleWarm, s.ID
	if s.Key.Mirrors != "" {
		spec.mounts = append(spec.mounts, readOnlyBind(filepath.Join(t.Dir, slotMirrors), s.Key.Mirrors))
	}
	spec.config.Entrypoint = d.superviseCommand(waitFlag, containerJobDir)
	if replacesRunner(t.Work.Spec) && !s.Key.AsRunner {
		spec.config.Entrypoint = d.superviseCommand(waitFlag, "--runner-profile", toolcache.StandardDir, containerJobDir)
	}
	return spec
}

// fingerprint encodes the container settings that must be equal for a job to use a warm container. It omits the
// directory, which is renamed; the limits, which can be updated; and the secrets, which are sent later.
func (d *Docker) fingerprint(s *attemptSetup) string {
	t := s.t
	t.Secrets = nil
	spec, host := d.jobSpec(t), d.hostConfig(s)
	host.Resources, host.ShmSize = container.Resources{}, 0 // a warm container's /dev/shm is large enough for any job
	for _, m := range spec.mounts {
		m.Source = strings.TrimPrefix(m.Source, t.Dir+string(filepath.Separator))
		host.Mounts = append(host.Mounts, m)
	}
	host.Mounts = append(host.Mounts, engineVolumeMounts(s)...)
	image := s.images[spec.image]
	data, err := json.Marshal([]any{spec.config, host, cmp.Or(image.withPackages, image.id), t.Cluster, t.Node})
	if err != nil {
		return "" // unreachable: the values are plain data
	}
	return string(data)
}

func (d *Docker) warmName(id string) string {
	return fmt.Sprintf("narwhal-%s-%s-%s", d.cfg.Node, label.RoleWarm, id)
}
