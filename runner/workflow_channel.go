package runner

// This file is the node's side of package channel. The job can write any request, so the scopes and the artifacts come
// from the assignment. Messages for the job's log contain no key, because the node does not know the masks that the
// steps have added.

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// requestPollInterval is for supervisors that cannot write to a channel.Wakeup, such as those of earlier releases.
const requestPollInterval = 25 * time.Millisecond

// channelServer handles the requests of one attempt.
type channelServer struct {
	*archiveTransfer
	task  executor.Task
	logf  logFunc
	saved int // caches

	verified map[string]string // the paths of archives with artifacts, by digest

	packs     int   // saved packs and indexes
	packError error // from the first of them that was not stored
}

// usesChannel reports whether a job has actions or lists tools for the build cache. Both use the build cache's packs.
func usesChannel(t executor.Task) bool {
	return t.Work.Spec.RunsActions() || len(t.Work.Spec.BuildCache) > 0
}

// serveChannel handles a job's requests until ctx is done. The caller calls finish when the job has
// ended. It returns once the job's caches are stored.
func (at *archiveTransfer) serveChannel(ctx context.Context, t executor.Task, logf logFunc) (finish func()) {
	transfer := *at
	// The engine labels files only when it starts a container, and a hard link does not inherit its directory's label.
	if _, err := os.Stat("/sys/fs/selinux/enforce"); err == nil {
		transfer.hardLink = false
	}
	s := &channelServer{archiveTransfer: &transfer, task: t, logf: logf}
	running, jobEnded := context.WithCancel(ctx)
	var serving sync.WaitGroup
	serving.Go(func() { s.run(ctx, running) })
	return func() {
		jobEnded()
		serving.Wait()
	}
}

func (s *channelServer) inDir() string { return filepath.Join(s.task.Dir, executor.InDir) }

// run handles the requests in order. Once running is done, it saves the remaining caches and returns.
func (s *channelServer) run(ctx, running context.Context) {
	wakeup := channel.OpenWakeup(s.inDir(), channel.RequestWakeup)
	defer wakeup.Close()

	for n := 1; n <= channel.MaxRequests && ctx.Err() == nil; {
		if _, err := os.Lstat(filepath.Join(s.inDir(), channel.ResponseFile(n))); err == nil {
			n++ // an earlier run of narwhal has responded
			continue
		}
		ended := running.Err() != nil // before the read, so that the last request is not missed
		request, err := readOutputJSON[channel.Request](s.task, channel.RequestFile(n), channel.MaxRequestSize)
		if errors.Is(err, fs.ErrNotExist) || lacksDescriptors(err) {
			if ended {
				return
			}
			wakeup.Wait(running, requestPollInterval)
			continue
		}
		var response channel.Response
		if err == nil {
			response, err = s.handle(ctx, running, n, request)
		}
		if ctx.Err() != nil {
			return // if narwhal is restarting, the next process handles the request
		}
		s.respond(running, n, response, err)
		n++
	}
}

// readOutputJSON decodes a file in the job's output directory.
func readOutputJSON[T any](t executor.Task, name string, limit int64) (value T, err error) {
	f, err := openOutput(t, name, limit)
	if err != nil {
		return value, err
	}
	defer f.Close()
	err = json.NewDecoder(io.LimitReader(f, limit)).Decode(&value)
	return value, err
}

func (s *channelServer) respond(running context.Context, n int, response channel.Response, err error) {
	if err != nil {
		response = channel.Response{Error: err.Error()}
	}

	err = channel.WriteJSON(s.inDir(), channel.ResponseFile(n), response)
	for lacksDescriptors(err) && backoff.Sleep(running, requestPollInterval) { // the job would wait forever
		err = channel.WriteJSON(s.inDir(), channel.ResponseFile(n), response)
	}
	if err != nil {
		s.logf("cannot respond to a request for a cache or an artifact: %v", err)
	}
	removeOutput(s.task, channel.UploadFile(n))
}

func (s *channelServer) handle(ctx, running context.Context, n int, r channel.Request) (channel.Response, error) {
	if !r.Op.Writes() && running.Err() != nil {
		return channel.Response{}, errors.New("the job has ended")
	}
	if r.Layers && !s.task.Work.Spec.StepRuntime().DockerUse().Builder { // a fork could otherwise read private base images
		return channel.Response{}, errors.New("the job has no builder")
	}
	defer s.beat(running)()
	switch r.Op {
	case channel.FetchArtifact:
		return s.fetchArtifact(running, r.Artifact)
	case channel.CallAPI:
		return s.callAPI(running, r.API)
	case channel.FetchRoots:
		return s.stageRoots()
	case channel.RestoreCache:
		return s.restoreCache(running, r)
	case channel.OpenTree, channel.MountView:
		return s.handleView(running, r)
	case channel.CheckCache:
		return s.checkCache(running, r)
	case channel.SaveCache:
		err := s.saveCache(ctx, r, channel.UploadFile(n))
		if err != nil && ctx.Err() == nil && s.saved <= channel.MaxCaches+1 {
			s.warnf(s.task, s.logf, "cannot save a cache: %v", err) // the supervisor does not wait for the response
		}
		return channel.Response{}, err
	}
	return s.handleBuildCache(ctx, running, n, r)
}

// beat writes the heartbeat until stop is called.
func (s *channelServer) beat(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var beating sync.WaitGroup
	beating.Go(func() {
		for ok := true; ok; ok = backoff.Sleep(ctx, time.Second) {
			_ = channel.WriteJSON(s.inDir(), channel.HeartbeatFile, true) // without it, caches miss
		}
	})
	return func() {
		cancel()
		beating.Wait()
	}
}

// isStaged reports whether an earlier request has placed a blob in the input directory, and returns its name there.
func (s *channelServer) isStaged(b fsm.Blob) (file string, staged bool) {
	file = "blob-" + filepath.Base(b.Digest)
	info, err := os.Lstat(filepath.Join(s.inDir(), file))
	return file, err == nil && info.Size() == b.Size
}

// removeOutput deletes a file in the job's output directory. If that fails, it is deleted with the directory.
func removeOutput(t executor.Task, name string) {
	if root, err := os.OpenRoot(t.Dir); err == nil {
		_ = errors.Join(root.Remove(filepath.Join(executor.OutDir, name)), root.Close())
	}
}
