package views

// This file runs a job in namespaces of its own, with the directories that a container has.

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

const (
	home   = "/home/user"
	jobIn  = "/narwhal/job/in"
	jobOut = "/narwhal/job/out"
)

// jobSpec describes what a job does: Before, the restores, and then each script of After.
type jobSpec struct {
	Dir         string
	UID         int
	Unpacks     bool // it asks for no view
	Client      bool
	HasCheckout bool
	Archives    []string // names
	Paths       []string
	Setup       string // root runs it in the new root file system
	Before      string
	Between     string // it runs after each restore but the last
	After       []string
}

type jobResult struct {
	Refusals []string // one for each archive that was unpacked although the job asked for a view
	// Files has the state after the restores, and after each script.
	Files []map[string]string
}

func (n *node) run(spec jobSpec, archives ...string) jobResult {
	n.t.Helper()
	return n.runIn(n.newJob(), spec, archives...)
}

// runIn runs a job in its directory, and then deletes that.
func (n *node) runIn(job Job, spec jobSpec, archives ...string) (result jobResult) {
	n.t.Helper()
	spec.Dir = job.Dir
	for _, path := range archives {
		spec.Archives = append(spec.Archives, filepath.Base(n.stage(job, path)))
	}

	var stdout, stderr bytes.Buffer
	cmd := exec.Command(n.cfg.UnpackCommand[0], "job")
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID | syscall.CLONE_NEWNET, Unshareflags: syscall.CLONE_NEWNS}
	input, err := cmd.StdinPipe()
	must(n.t, errors.Join(err, cmd.Start()))
	n.pids.Store(job.Ref, cmd.Process.Pid)

	ctx, cancel := context.WithCancel(n.t.Context())
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { n.serve(ctx, job) })

	if err := errors.Join(json.NewEncoder(input).Encode(spec), cmd.Wait()); err != nil {
		n.t.Fatalf("%v: %s", err, &stderr)
	}
	must(n.t, json.Unmarshal(stdout.Bytes(), &result))
	if !n.keepJobs {
		must(n.t, os.RemoveAll(job.Dir))
	}
	return result
}

// enterRoot changes to a new root file system that shares the host's programs.
func enterRoot(spec jobSpec) error {
	_, err := shell(spec.Dir, 0, fmt.Sprintf(`
		mkdir root; mount -t tmpfs -o mode=755 none root; cd root
		mkdir -p dev proc usr old narwhal/src narwhal/job .%[1]s; mkdir -m 1777 tmp; chown %[2]d:%[2]d ../src .%[1]s
		for dir in bin lib lib64; do ln -s usr/$dir; done
		for dir in dev usr; do mount --rbind /$dir $dir; done
		mount -t proc none proc; mount --bind ../src narwhal/src; mount --bind .. narwhal/job
		%[3]s`, home, spec.UID, spec.Setup))
	if err != nil {
		return err
	}

	root := filepath.Join(spec.Dir, "root")
	return errors.Join(syscall.PivotRoot(root, filepath.Join(root, "old")), os.Chdir("/"), syscall.Unmount("/old", syscall.MNT_DETACH),
		syscall.Setgroups(nil), syscall.Setgid(spec.UID), syscall.Setuid(spec.UID))
}

func runJob(in io.Reader, out io.Writer) error {
	var spec jobSpec
	if err := json.NewDecoder(in).Decode(&spec); err != nil {
		return err
	}
	if err := enterRoot(spec); err != nil {
		return err
	}
	syscall.Umask(0o022)

	var offer *Offer
	if !spec.Unpacks {
		offer = &Offer{Checkout: spec.HasCheckout}
	}
	restorer, err := NewRestorer(context.Background(), &channel.Client{In: jobIn, Out: jobOut}, offer)
	if err != nil {
		return err
	}
	if _, err := shell(Workspace, spec.UID, spec.Before); err != nil {
		return err
	}

	var result jobResult
	for i, name := range spec.Archives {
		if i > 0 {
			if _, err := shell(Workspace, spec.UID, spec.Between); err != nil {
				return err
			}
		}

		refusal, err := restore(restorer, spec, name)
		if err != nil {
			return err
		}
		if refusal != nil {
			result.Refusals = append(result.Refusals, refusal.Error())
		}
	}

	for _, script := range append([]string{""}, spec.After...) {
		if _, err := shell(Workspace, spec.UID, script); err != nil {
			return err
		}
		files, err := describe(Workspace, home)
		if err != nil {
			return err
		}
		result.Files = append(result.Files, files)
	}
	return json.NewEncoder(out).Encode(result)
}

// restore does what the supervisor and the cache client do.
func restore(r *Restorer, spec jobSpec, name string) (refusal, err error) {
	ctx, places := context.Background(), archive.Places{Root: Workspace, Home: home}
	content, err := os.ReadFile(filepath.Join(jobIn, name))
	if err != nil {
		return nil, err
	}

	if !spec.Client {
		if !spec.Unpacks {
			if _, refusal = r.Unpack(ctx, name, places, spec.Paths); refusal == nil {
				return nil, nil
			}
		}
		_, err = archive.Unpack(ctx, bytes.NewReader(content), archive.UnpackOptions{Places: places, Paths: spec.Paths, OutsideLinks: true})
		return refusal, err
	}

	content = content[len(archive.CacheMarker):]
	if !spec.Unpacks {
		var empty []byte
		if empty, _, refusal = r.Extract(ctx, name, Workspace); refusal == nil {
			content = empty
		}
	}
	download := filepath.Join(jobOut, "download")
	if err = os.WriteFile(download, content, 0o644); err == nil {
		_, err = shell("/", spec.UID, "tar -xzf "+download+" -P -C "+Workspace)
	}
	return refusal, err
}

// describe returns everything that a job can rely on about the files in the directories. Times of the job itself differ
// between runs, so they are all "now". A hard link shows as the first path of its file.
func describe(dirs ...string) (map[string]string, error) {
	files := make(map[string]string)
	for _, dir := range dirs {
		first := make(map[[2]uint64]string)
		err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
			info, errStat := os.Lstat(path)
			if err = errors.Join(err, errStat); err != nil {
				return err
			}
			stat := info.Sys().(*syscall.Stat_t)

			modified := info.ModTime().UTC().Format(time.RFC3339Nano)
			if time.Since(info.ModTime()).Abs() < time.Hour {
				modified = "now"
			}
			files[path] = fmt.Sprintf("%s %d:%d %s", info.Mode(), stat.Uid, stat.Gid, modified)

			if target, err := os.Readlink(path); err == nil {
				files[path] += " -> " + target
			}
			if !info.Mode().IsRegular() {
				return nil
			}

			id := [2]uint64{stat.Dev, stat.Ino}
			if first[id] == "" {
				first[id] = path
			}
			content, err := os.ReadFile(path)
			files[path] += fmt.Sprintf(" %.4x, %d links, first %s", sha256.Sum256(content), stat.Nlink, first[id])
			return err
		})
		if err != nil {
			return nil, err
		}
	}
	return files, nil
}
