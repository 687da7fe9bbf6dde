// Command supervisor replaces the narwhal binary in the tests of package executor. It implements only the hidden
// "supervise" command, and accepts "version".
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"
	"syscall"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/engine"
	"github.com/codepr/narwhal/internal/job/sudo"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/workflow/runnerprofile"
	"github.com/codepr/narwhal/supervise"
)

func main() {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM) // as in the real binary
	args := os.Args[1:]
	switch {
	case len(args) == 1 && args[0] == "version":
	case len(args) == 2 && args[0] == "supervise":
		os.Exit(supervise.Main(ctx, args[1], os.Environ()))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--guard":
		exitWith(executor.Guard(ctx, os.Stdin))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--warm":
		os.Exit(supervise.Await(ctx, args[2], os.Environ()))
	case len(args) == 5 && args[0] == "supervise" && args[1] == "--warm" && args[2] == "--runner-profile":
		runnerprofile.Preset(os.Getenv("HOME"), args[3])
		os.Exit(supervise.Await(ctx, args[4], os.Environ()))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--idle":
		<-ctx.Done()
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--chown":
		os.Exit(supervise.ChownHelper(args[2], os.Stdin, os.Stdout))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--install":
		os.Exit(supervise.Preinstall(ctx, args[2], os.Environ(), os.Stdin, os.Stdout))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--empty":
		exitWith(supervise.EmptyDir(args[2]))
	case len(args) == 4 && args[0] == "supervise" && args[1] == "--satellite":
		os.Exit(supervise.StepContainer(ctx, args[2], args[3], os.Environ()))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--docker-proxy":
		exitWith(dockerproxy.Main(ctx, args[2]))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--engine":
		exitWith(engine.Sidecar(ctx, os.Stdin, os.Stdout))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--engine-daemon":
		exitWith(engine.Daemon(ctx, os.Stdin, os.Stdout))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--mounter":
		exitWith(views.Serve(ctx, args[2], os.Stdin, os.Stdout))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--unpack-tree":
		exitWith(views.Unpack(ctx, os.Stdin, os.Stdout))
	case len(args) == 5 && args[0] == "supervise" && args[1] == "--builder":
		os.Exit(supervise.BuilderContainer(ctx, args[3], args[4], os.Environ(), os.Stdin))
	case len(args) == 5 && args[0] == "supervise" && args[1] == "--isolated":
		os.Exit(supervise.IsolatedContainer(ctx, args[3], args[4], os.Environ(), os.Stdin))
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--service":
		fmt.Fprintln(os.Stderr, supervise.StartService(args[2], os.Environ(), os.Stdin))
		os.Exit(1)
	case len(args) == 3 && args[0] == "supervise" && args[1] == "--service-check":
		fmt.Fprintln(os.Stderr, supervise.CheckService(args[2], os.Environ()))
		os.Exit(1)
	case len(args) >= 3 && args[0] == "supervise" && args[1] == "--sudo":
		os.Exit(sudo.Main(args[3:], os.Environ()))
	case len(args) >= 3 && args[0] == "supervise" && args[1] == "--sudo-server":
		if err := sudo.Serve(args[3:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	case len(args) == 2 && args[0] == "dial": // a client of a Unix socket, which waits for the end of the connection
		signal.Reset()
		conn, err := net.Dial("unix", args[1])
		exitWith(err)
		_, err = io.Copy(io.Discard, conn)
		exitWith(err)
	default:
		fmt.Fprintln(os.Stderr, "usage: supervisor supervise [--warm | --chown | --satellite NAME] DIR")
		os.Exit(2)
	}
}

func exitWith(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}
