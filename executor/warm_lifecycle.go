package executor

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

const (
	createSlotTimeout = time.Minute
	dropSlotsTimeout  = 10 * time.Second
)

func newSlotID() string { return strings.ToLower(rand.Text()[:16]) }

// recordWarmUse records that the attempt's image is in use, and starts the pool's loop if necessary.
func (d *Docker) recordWarmUse(ctx context.Context, t Task, images map[string]imageInfo) {
	key, ok := warmKeyOf(t)
	w := d.warm
	w.mu.Lock()
	defer w.mu.Unlock()
	if !ok || w.perKey == 0 || w.closed || len(images[key.image].volumes) > 0 { // volumes must be labeled with an attempt
		return
	}
	key.image = cmp.Or(images[key.image].withPackages, key.image)
	spec := &pipeline.Job{Image: key.image, Resources: t.Work.Spec.Resources, CPUBurst: t.Work.Spec.CPUBurst}
	template := Task{
		Work:    link.Work{Spec: spec},
		Cluster: t.Cluster, Node: t.Node, ObjectsDir: key.objects,
	}
	w.recordUse(key, t, template, time.Now())
	d.startWarmPool(ctx)
}

// startWarmPool starts the pool's loop, or wakes it up. The caller holds warmPool.mu.
func (d *Docker) startWarmPool(ctx context.Context) {
	w := d.warm
	if w.stop == nil && !w.closed {
		ctx, w.stop = context.WithCancel(context.WithoutCancel(ctx))
		w.loop.Go(func() { d.runWarmPool(ctx) })
	}
	w.wake()
}

// close stops the pool's loop, which then removes all slots that are not taken.
func (w *warmPool) close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.closed = true
	if w.stop != nil {
		w.stop()
	}
}

// closeAndWait closes the pool and waits for its loop to finish.
func (w *warmPool) closeAndWait() {
	w.close()
	w.loop.Wait()
}

// runWarmPool is the pool's loop. It creates and removes slots, one at a time.
func (d *Docker) runWarmPool(ctx context.Context) {
	defer d.dropUnusedSlots(d.cleanupContext(ctx))
	defer d.saveWarmHistory()
	for ctx.Err() == nil {
		drop, add, use, wait := d.warm.next(time.Now())
		switch {
		case drop != nil:
			if err := d.dropSlot(ctx, drop); err != nil && ctx.Err() == nil {
				d.log.Warn("cannot remove warm container; retrying", "slot", drop.id, "error", err)
				backoff.Sleep(ctx, maxRetryDelay)
			}
		case add != nil:
			d.addSlot(ctx, add, use)
		default:
			d.saveWarmHistory()
			timer := time.NewTimer(wait)
			select {
			case <-ctx.Done():
			case <-d.warm.wakeup:
			case <-timer.C:
			}
			timer.Stop()
		}
	}
}

// addSlot creates a slot's container. If that fails, it discards the slot, and the pool does not retry until a job
// uses the image again.
func (d *Docker) addSlot(ctx context.Context, s *slot, use warmUse) {
	start := time.Now()
	createCtx, cancel := context.WithTimeout(ctx, createSlotTimeout)
	err := d.createSlot(createCtx, s, use.task)
	cancel()
	w := d.warm
	w.mu.Lock()
	defer w.mu.Unlock()
	if err == nil {
		s.state = slotFree
		d.log.Debug("created warm container", "image", s.key.image, "slot", s.id, "took", time.Since(start))
		return
	}
	s.state = slotDiscarded
	if ctx.Err() == nil { // a shutdown must not erase the key from the history
		delete(w.uses, s.key)
		w.unsaved = true
		d.log.Warn("cannot create warm container", "image", s.key.image, "error", err)
	}
}

func (d *Docker) createSlot(ctx context.Context, s *slot, t Task) error {
	t.Dir, t.Workspace = s.dir, filepath.Join(s.dir, slotSource)
	hold := d.store.Hold()
	defer hold.Release()
	found, err := d.store.Inspect(ctx, s.key.image, hold)
	if err != nil {
		return err
	}
	if s.files, err = createSlotDir(t); err != nil {
		return fmt.Errorf("create slot directory: %w", err)
	}
	engine, err := d.engine(ctx)
	if err != nil {
		return err
	}
	networkName, err := d.nets.EnsureShared(ctx)
	if err != nil {
		return err
	}
	setup := &attemptSetup{t: t, engine: engine, images: map[string]imageInfo{s.key.image: newImageInfo(found)}, network: networkName}
	s.fingerprint, s.limits = d.fingerprint(setup), d.hostConfig(setup).Resources
	if s.container, err = d.create(ctx, setup, d.warmSpec(t, s.id)); err != nil {
		return err
	}
	data, err := json.Marshal(slotRecord{Slot: s.id, Container: s.container})
	if err != nil {
		return err
	}
	if err := os.WriteFile(filepath.Join(s.dir, slotFile), data, 0o600); err != nil {
		return err
	}
	if err := d.api.ContainerStart(ctx, s.container, container.StartOptions{}); err != nil {
		return fmt.Errorf("start container: %w", err)
	}
	s.pid = d.initPID(ctx, s.container)
	return supervise.WaitListening(ctx, filepath.Join(s.dir, supervise.SocketsDir, supervise.WarmSocket))
}

// slotRecord is the content of slotFile.
type slotRecord struct {
	Slot      string `json:"slot"`
	Container string `json:"container"`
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
	if err := os.WriteFile(filepath.Join(t.Dir, supervise.SpecFile), nil, 0o644); err != nil {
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
func (d *Docker) warmSpec(t Task, id string) containerSpec {
	spec := d.jobSpec(t)
	spec.role, spec.name = label.RoleWarm, id
	spec.config.Entrypoint = d.superviseCommand(waitFlag, containerJobDir)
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

// dropSlot removes a slot's container. It also removes the slot's directory, unless an attempt has claimed the slot
// and now owns the directory.
func (d *Docker) dropSlot(ctx context.Context, s *slot) error {
	name := s.container
	if name == "" {
		name = d.warmName(s.id)
	}
	if err := d.removeAndWait(ctx, name); err != nil {
		return err
	}
	if s.dir == filepath.Join(d.warm.dir, s.id) {
		if err := os.RemoveAll(s.dir); err != nil {
			return err
		}
	} else if err := removeSlotFiles(s.dir); err != nil {
		return err
	}
	d.warm.forget(s.id)
	return nil
}

// removeSlotFiles removes the slot's marker file and socket from an attempt's directory. It does not touch a
// directory that never was a slot, because the attempt's own container may be listening on the same socket path.
func removeSlotFiles(dir string) error {
	file := filepath.Join(dir, slotFile)
	if _, err := os.Lstat(file); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	// Ignore errors: the job may have put something else at this path.
	_ = os.Remove(filepath.Join(dir, supervise.SocketsDir, supervise.WarmSocket))
	if err := os.Remove(file); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// dropUnusedSlots removes the slots when the pool closes. Taken slots belong to jobs and stay.
func (d *Docker) dropUnusedSlots(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, dropSlotsTimeout)
	defer cancel()
	w := d.warm
	w.mu.Lock()
	var list []*slot
	for _, s := range w.slots {
		if s.state != slotTaken {
			s.state = slotDiscarded
			list = append(list, s)
		}
	}
	w.mu.Unlock()
	var drops sync.WaitGroup // a busy engine takes seconds to remove each container
	for _, s := range list {
		drops.Go(func() {
			if err := d.dropSlot(ctx, s); err != nil {
				d.log.Warn("cannot remove warm container; leaving it to the next start", "slot", s.id, "error", err)
			}
		})
	}
	drops.Wait()
	_ = os.Remove(w.dir) // fails if a slot remains
}
