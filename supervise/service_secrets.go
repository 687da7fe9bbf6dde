package supervise

// This file starts a service whose environment has secrets. The engine stores the variables of a container on disk, so
// narwhal starts as the service's first process, reads them from standard input, and executes the service.

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"
)

// checkFile holds the Program of a service's readiness check. It is on a tmpfs in the service's container.
const checkFile = "check.json"

// Program is a command line, and the variables that it gets in addition to those of its container.
type Program struct {
	Argv []string `json:"argv"`
	Env  []string `json:"env"` // KEY=VALUE
}

// ServiceStart is the JSON value that the node sends to StartService.
type ServiceStart struct {
	Program
	Check []string `json:"check,omitempty"` // the command line of the readiness check, if any
}

// StartService replaces this process with the service that it reads from in. If the service has a readiness check,
// StartService stores it in dir for CheckService. It returns only if it fails.
func StartService(dir string, environ []string, in io.Reader) error {
	var start ServiceStart
	if err := decodeSecretInput(in, &start); err != nil {
		return err
	}
	if len(start.Check) > 0 {
		data, err := json.Marshal(Program{Argv: start.Check, Env: start.Env})
		if err == nil {
			err = os.WriteFile(filepath.Join(dir, checkFile), data, 0o400)
		}
		if err != nil {
			return fmt.Errorf("store the ready command: %w", err)
		}
	}
	return start.exec(environ)
}

// CheckService replaces this process with the readiness check that StartService stored in dir. It returns only if it
// fails.
func CheckService(dir string, environ []string) error {
	file, err := os.Open(filepath.Join(dir, checkFile))
	if err != nil {
		return fmt.Errorf("the service has not started: %w", err)
	}
	defer func() { _ = file.Close() }() // opened read-only
	var check Program
	if err := decodeSecretInput(file, &check); err != nil {
		return err
	}
	return check.exec(environ)
}

// exec replaces this process with the program, whose standard input is /dev/null.
func (p Program) exec(environ []string) error {
	if len(p.Argv) == 0 {
		return errors.New(`the image has no entrypoint and no command; set the service's "command"`)
	}
	env := mergeEnv(environ, p.Env)
	path := lookPath(p.Argv[0], env)
	if path == "" {
		return fmt.Errorf("%s is not an executable file in the image", p.Argv[0])
	}
	null, err := unix.Open(os.DevNull, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		err = unix.Dup3(null, 0, 0)
	}
	if err == nil {
		err = syscall.Exec(path, p.Argv, env)
	}
	return fmt.Errorf("start %s: %w", p.Argv[0], err)
}
