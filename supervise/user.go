package supervise

import (
	"fmt"
	"os"
	"syscall"

	passwd "github.com/moby/sys/user"

	"github.com/codepr/narwhal/fsm"
)

// becomeJobUser gives the checkout to the job's user and switches this process to that user, as
// far as the task asks for it. It resolves Task.User by the engine's rules.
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
	if !r.task.KeepHome && lookupEnv(r.task.Env, "HOME") == "" { // the engine has set root's
		r.host.env = mergeEnv(r.host.env, []string{"HOME=" + account.Home})
	}
	return exitResult{status: fsm.Passed}
}

// switchUser changes the identity of all threads for good. Leaving root clears the capabilities.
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
