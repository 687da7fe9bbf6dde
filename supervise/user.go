package supervise

import (
	"fmt"
	"os"
	"syscall"

	passwd "github.com/moby/sys/user"

	"github.com/codepr/narwhal/fsm"
)

// becomeJobUser makes the job's user the owner of the checkout if Task.Chown is set, and switches this process to
// Task.User if that is set. It resolves Task.User by the same rules as the engine.
func (r *run) becomeJobUser() exitResult {
	account := &passwd.ExecUser{Uid: os.Geteuid(), Gid: os.Getegid()}
	if r.task.User != "" {
		var err error
		account, err = passwd.GetExecUserPath(r.task.User, &passwd.ExecUser{Home: "/"}, "/etc/passwd", "/etc/group")
		if err != nil {
			return configError("%s has USER %s: %v; add the user to the image, or use a number",
				r.task.where(), r.task.User, err)
		}
	}
	if r.task.Chown {
		if err := r.initOwnership(user{UID: account.Uid, GID: account.Gid}); err != nil {
			return internalError("%v", err)
		}
	}
	if r.task.User == "" {
		return exitResult{status: fsm.Passed}
	}
	if err := switchUser(account); err != nil {
		return internalError("switch to user %s: %v", r.task.User, err)
	}
	if !r.task.KeepHome && lookupEnv(r.task.Env, "HOME") == "" { // the engine has set HOME to root's home directory
		r.host.env = mergeEnv(r.host.env, []string{"HOME=" + account.Home})
	}
	return exitResult{status: fsm.Passed}
}

// switchUser permanently changes the user and groups of all threads. The kernel clears the capabilities when the
// process stops being root.
func switchUser(account *passwd.ExecUser) error {
	if err := syscall.Setgroups(append([]int{account.Gid}, account.Sgids...)); err != nil {
		return fmt.Errorf("set groups: %w", err)
	}
	if err := syscall.Setgid(account.Gid); err != nil {
		return fmt.Errorf("set group ID %d: %w", account.Gid, err)
	}
	if err := syscall.Setuid(account.Uid); err != nil {
		return fmt.Errorf("set user ID %d: %w", account.Uid, err)
	}
	return setNonDumpable() // the kernel resets the dumpable flag when the user changes
}
