package engine

// This file starts Daemon in its namespaces.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/job/engine/enginesocket"
)

// The host's user and group IDs that engines use. They are above the usual ranges of accounts and of /etc/subuid.
const (
	idsPerEngine = 1 << 18
	idRanges     = 2048
	firstID      = 0x7000_0000 - idRanges*idsPerEngine
	sidecarID    = firstID - 1
)

// exitTimeout limits how long the sidecar waits for the processes of a stopped engine.
const exitTimeout = 20 * time.Second

// daemonProcess is the sidecar's view of Daemon.
type daemonProcess struct {
	cmd    *exec.Cmd
	input  io.WriteCloser // Daemon exits when it is closed
	status *json.Decoder
}

// startDaemon starts Daemon, which then waits for its configuration.
func startDaemon(cfg Config) (*daemonProcess, error) {
	root, err := chooseRoot()
	if err != nil {
		return nil, err
	}
	if err := prepareDirs(root); err != nil {
		return nil, err
	}

	d := &daemonProcess{cmd: exec.Command(cfg.Command[0], cfg.Command[1:]...)}
	d.cmd.Stderr = os.Stderr
	d.cmd.SysProcAttr = inUserNamespace(root)
	d.cmd.SysProcAttr.Cloneflags |= unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWPID | unix.CLONE_NEWIPC | unix.CLONE_NEWUTS

	input, errInput := d.cmd.StdinPipe()
	output, errOutput := d.cmd.StdoutPipe()
	if err := errors.Join(errInput, errOutput); err != nil {
		return nil, err
	}
	d.input = input
	d.status = json.NewDecoder(output)

	// Daemon inherits the mounts of this thread. The thread stays locked, so it ends with the goroutine.
	var starting sync.WaitGroup
	starting.Go(func() {
		runtime.LockOSThread()
		if err = mountForDaemon(cfg, root); err == nil {
			err = explainStart(d.cmd.Start())
		}
	})
	starting.Wait()
	return d, err
}

// chooseRoot returns the host's ID for the engine's root. The kernel gives a new namespace the lowest number that no other
// has, so concurrent engines get different ranges.
func chooseRoot() (int, error) {
	var namespace unix.Stat_t
	if err := unix.Stat("/proc/self/ns/pid", &namespace); err != nil {
		return 0, fmt.Errorf("choose the engine's user IDs: %w", err)
	}
	return firstID + int(namespace.Ino%idRanges)*idsPerEngine, nil
}

func inUserNamespace(root int) *syscall.SysProcAttr {
	ids := []syscall.SysProcIDMap{{ContainerID: 0, HostID: root, Size: idsPerEngine}}
	return &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWUSER, UidMappings: ids, GidMappings: ids, GidMappingsEnableSetgroups: true,
		Credential: &syscall.Credential{Uid: 0, Gid: 0},
	}
}

func explainStart(err error) error {
	if errors.Is(err, unix.ENOSPC) {
		return errors.New("the host allows no further namespace; raise user.max_user_namespaces with sysctl")
	}
	if err != nil {
		return fmt.Errorf("create a user namespace: %w", err)
	}
	return nil
}

// prepareDirs gives the engine's root the directories that it writes to.
func prepareDirs(root int) error {
	options := fmt.Sprintf("mode=755,size=1m,uid=%d,gid=%d", root, root)
	err := errors.Join(
		os.Chown(DataDir, root, root),
		os.MkdirAll("/run", 0o755),
		os.MkdirAll(daemonDir, 0o755),
		unix.Mount("tmpfs", daemonDir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, options),
	)
	if err != nil {
		return fmt.Errorf("prepare the engine's directories: %w", err)
	}
	return nil
}

// mountForDaemon moves the calling thread to a mount namespace that has the job's directories, and lacks PrivateDir. The
// kernel does not let a user namespace undo the mounts that it has inherited.
func mountForDaemon(cfg Config, root int) error {
	if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("create a mount namespace: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}

	mapping, err := openMapping(cfg.Command, root)
	if err != nil {
		return err
	}
	defer func() { _ = mapping.Close() }()
	for _, share := range cfg.Shared {
		if err := share.mount(mapping); err != nil {
			return fmt.Errorf("share %s with the engine: %w; that needs Linux 5.12, and narwhal's and Docker's data "+
				"on a file system with ID-mapped mounts, such as ext4, XFS or Btrfs", share.Target, err)
		}
	}

	if err := unix.Unmount(cgroupDir, unix.MNT_DETACH); err != nil { // Daemon mounts only the job's
		return fmt.Errorf("hide the host's cgroups: %w", err)
	}
	if err := unix.Mount("tmpfs", PrivateDir, "tmpfs", unix.MS_RDONLY, "mode=0"); err != nil {
		return fmt.Errorf("hide %s: %w", PrivateDir, err)
	}
	return nil
}

// openMapping returns a user namespace with the engine's IDs. Only a process can create one, and Daemon's own does not
// exist yet.
func openMapping(command []string, root int) (*os.File, error) {
	cmd := exec.Command(command[0], command[1:]...)
	cmd.SysProcAttr = inUserNamespace(root)
	if _, err := cmd.StdinPipe(); err != nil { // it waits for input
		return nil, err
	}
	if err := explainStart(cmd.Start()); err != nil {
		return nil, err
	}
	defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()

	return os.Open(fmt.Sprintf("/proc/%d/ns/user", cmd.Process.Pid))
}

// mount mounts the directory so that its files have the same owners at the engine as in the job.
func (s Share) mount(mapping *os.File) error {
	tree, err := unix.OpenTree(unix.AT_FDCWD, s.Source, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(tree) }()

	attr := &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_IDMAP | unix.MOUNT_ATTR_NODEV, Userns_fd: uint64(mapping.Fd())}
	if err := unix.MountSetattr(tree, "", unix.AT_EMPTY_PATH, attr); err != nil {
		return err
	}

	if err := os.MkdirAll(s.Target, 0o755); err != nil {
		return err
	}
	return unix.MoveMount(tree, "", unix.AT_FDCWD, s.Target, unix.MOVE_MOUNT_F_EMPTY_PATH)
}

func (d *daemonProcess) pid() int { return d.cmd.Process.Pid }

// joinCgroups moves the process, which has no children yet, into the cgroups of the given files cgroup.procs.
func (d *daemonProcess) joinCgroups(files []string) error {
	for _, file := range files {
		if err := os.WriteFile(file, []byte(strconv.Itoa(d.pid())), 0); err != nil {
			return err
		}
	}
	return nil
}

// run starts dockerd, and returns when it responds.
func (d *daemonProcess) run(cfg daemonConfig) error {
	if err := json.NewEncoder(d.input).Encode(cfg); err != nil {
		return fmt.Errorf("configure the engine: %w", err)
	}
	return d.readStatus()
}

// stop makes Daemon exit, which kills the engine's other processes. If that takes too long, this process exits instead.
func (d *daemonProcess) stop() {
	_ = d.input.Close()
	time.AfterFunc(exitTimeout, func() { os.Exit(1) })
}

// wait returns the reason why the engine has stopped, when all of its processes have ended.
func (d *daemonProcess) wait() error {
	err := d.readStatus()
	d.stop()
	_ = d.cmd.Wait() // the status has the reason
	return err
}

func (d *daemonProcess) readStatus() error {
	err := enginesocket.ReadStatus(d.status)
	if errors.Is(err, io.EOF) {
		return errors.New("its first process was killed")
	}
	return err
}
