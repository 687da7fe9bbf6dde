package runnerprofile

// This file sets up the user of a job with Spec.AsRunner.

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	passwd "github.com/moby/sys/user"
)

// User is the name of the user on GitHub's machine, and firstID is its UID.
const (
	User    = "runner"
	firstID = 1001
)

// npmGlobalDir has the packages of "npm install -g". Debian's npm does not create it.
const npmGlobalDir = "/usr/local/lib/node_modules"

// writableDirs has the system directories to which the user can write on GitHub's machine.
var writableDirs = []string{"/opt", localBin, npmGlobalDir, "/usr/share"}

// AddUser adds User to the container unless the image has it, and returns its UID. Call it before Apply.
func AddUser() (uid int, err error) {
	if found, err := passwd.LookupUser(User); err == nil {
		return found.Uid, nil
	}

	users, errUsers := passwd.ParsePasswdFile("/etc/passwd")
	groups, errGroups := passwd.ParseGroupFile("/etc/group")
	for _, err := range []error{errUsers, errGroups} {
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return 0, err
		}
	}

	id := firstID
	for slices.ContainsFunc(users, func(u passwd.User) bool { return u.Uid == id }) ||
		slices.ContainsFunc(groups, func(g passwd.Group) bool { return g.Gid == id && g.Name != User }) {
		id++
	}

	gid := id
	if i := slices.IndexFunc(groups, func(g passwd.Group) bool { return g.Name == User }); i >= 0 {
		gid = groups[i].Gid
	} else if err := appendLine("/etc/group", fmt.Sprintf("%s:x:%d:", User, gid)); err != nil {
		return 0, err
	}

	shell := "/bin/sh"
	if exists("/bin/bash") {
		shell = "/bin/bash"
	}
	// With "*" for the password, su and sshd need no entry in /etc/shadow.
	return id, appendLine("/etc/passwd", fmt.Sprintf("%s:*:%d:%d::%s:%s", User, id, gid, Home, shell))
}

// equipUser gives User its directories and sudo.
func equipUser(spec *Spec) error {
	user, err := passwd.LookupUser(User)
	if err != nil {
		return err
	}

	// The image's own sudo cannot become root, because the container cannot gain privileges. A step can install one.
	for _, dir := range []string{localBin, "/usr/bin"} {
		sudo := filepath.Join(dir, "sudo")
		_ = os.Remove(sudo) // most images have none
		err = errors.Join(err, link(spec.Sudo, sudo))
	}

	// Images install tools there, and "narwhal run" as root mounts the repository's objects there.
	if exists("/root") {
		err = errors.Join(err, os.Chmod("/root", 0o755))
	}

	err = errors.Join(err, os.MkdirAll(npmGlobalDir, 0o755))

	// Only directories change their owner. For a file, the engine would copy its content.
	tools, _ := filepath.Glob(filepath.Join(spec.ToolCache, "*")) // the pattern is valid
	dirs := slices.Concat(writableDirs, tools, []string{spec.ToolCache, Home, filepath.Join(Home, workDir)})
	for _, dir := range homeDirs {
		dirs = append(dirs, filepath.Join(Home, dir))
	}
	for _, dir := range dirs {
		if exists(dir) {
			err = errors.Join(err, os.Lchown(dir, user.Uid, user.Gid))
		}
	}
	return err
}
