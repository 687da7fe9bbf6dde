// Package sudo is the sudo command of a job's container. A container cannot gain privileges, so it needs no
// set-user-ID program: a caller that is not root sends its arguments and its standard files to a server, which the
// supervisor has started as root.
//
// Invariant: the server has only the rights of root in the job's container, and only one user can connect to it.
//
// Start reading at Main.
package sudo

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"

	passwd "github.com/moby/sys/user"
)

// The variables that describe the caller in a command that the server has started.
const (
	callerVariable = "NARWHAL_SUDO_CALLER" // UID:GID
	umaskVariable  = "NARWHAL_SUDO_UMASK"  // in octal
)

// Main runs sudo with the given arguments and variables, and returns its exit code. It may replace this process instead.
func Main(args, env []string) int {
	code, err := run(args, env)
	if err != nil {
		fmt.Fprintln(os.Stderr, "sudo:", err)
		return 1
	}
	return code
}

func run(args, env []string) (int, error) {
	o, err := parseOptions(args)
	switch {
	case err != nil:
		return 0, err
	case o.version:
		fmt.Println("narwhal's sudo")
		return 0, nil
	case os.Geteuid() != 0:
		return callServer(args, env)
	case o.onlyChecks():
		return 0, nil
	}
	return 0, o.execute(env)
}

// execute runs the command as the target user. This process must be root.
func (o *options) execute(env []string) error {
	callerID := "0"
	for _, entry := range env {
		if id, ok := strings.CutPrefix(entry, callerVariable+"="); ok {
			callerID = id
		}
		var umask int
		if _, err := fmt.Sscanf(entry, umaskVariable+"=%o", &umask); err == nil {
			syscall.Umask(umask | 0o022) // like a real sudo
		}
	}
	caller, err := lookup(callerID, "")
	if err != nil {
		return err
	}
	target, err := lookup(o.user, o.group)
	if err != nil {
		return err
	}
	env = o.environment(env, caller, target)

	dir := o.dir
	if o.login {
		dir = cmp.Or(dir, target.Home)
	}
	if dir != "" {
		if err := os.Chdir(dir); err != nil && o.dir != "" { // many system users have no home directory
			return err
		}
	}
	if err := target.become(); err != nil {
		return fmt.Errorf("switch to user %s: %w", target.name, err)
	}

	// The shell searches the new PATH, and runs a script that has no #! line.
	argv := append([]string{"/bin/sh", "-c", `exec "$@"`, "sudo"}, o.argv(target.shell)...)
	if o.background {
		_, err := syscall.ForkExec(argv[0], argv, &syscall.ProcAttr{Env: env, Files: []uintptr{0, 1, 2}})
		return err
	}
	return syscall.Exec(argv[0], argv, env)
}

// environment returns the command's variables. Unlike a real sudo, it keeps those that do not describe the user,
// because the job's tools, proxies and certificates depend on them.
func (o *options) environment(env []string, caller, target account) []string {
	env = slices.Clone(env)
	unset := func(name string) {
		env = slices.DeleteFunc(env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
	}
	set := func(name, value string) {
		unset(name)
		env = append(env, name+"="+value)
	}

	unset(callerVariable)
	unset(umaskVariable)
	set("USER", target.name)
	set("LOGNAME", target.name)
	set("SUDO_USER", caller.name)
	set("SUDO_UID", strconv.Itoa(caller.Uid))
	set("SUDO_GID", strconv.Itoa(caller.Gid))

	keepsHome := slices.Contains(o.preserved, allVariables) || slices.Contains(o.preserved, "HOME")
	if caller.Uid != target.Uid && (o.setHome || o.login || !keepsHome) {
		set("HOME", target.Home)
		unset("XDG_CONFIG_HOME")
	}

	for _, assignment := range o.assignments {
		name, value, _ := strings.Cut(assignment, "=")
		set(name, value)
	}
	return env
}

// account is a user of the container.
type account struct {
	*passwd.ExecUser
	name, shell string
}

// lookup finds a user, and optionally another group. Each is a name, or a number after "#".
func lookup(user, group string) (account, error) {
	spec := strings.TrimPrefix(user, "#")
	if group != "" {
		spec += ":" + strings.TrimPrefix(group, "#")
	}
	found, err := passwd.GetExecUserPath(spec, &passwd.ExecUser{Home: "/"}, "/etc/passwd", "/etc/group")
	if err != nil {
		return account{}, err
	}

	entry, _ := passwd.LookupUid(found.Uid) // a number needs no entry
	if found.Uid == 0 {
		entry.Name = "root"
	}
	return account{found, cmp.Or(entry.Name, strconv.Itoa(found.Uid)), cmp.Or(entry.Shell, "/bin/sh")}, nil
}

// become permanently changes the user and the groups of this process.
func (a account) become() error {
	if a.Uid == 0 && a.Gid == os.Getegid() {
		return nil // it keeps the groups that the engine has added
	}
	if err := errors.Join(syscall.Setgroups(append([]int{a.Gid}, a.Sgids...)), syscall.Setgid(a.Gid)); err != nil {
		return err
	}
	return syscall.Setuid(a.Uid)
}
