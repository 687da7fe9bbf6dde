//go:build linux

package main

import (
	"net"
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/buildcache/cacheserver"
	"github.com/codepr/narwhal/internal/job/buildcache/goprog"
	"github.com/codepr/narwhal/internal/job/dockerproxy"
	"github.com/codepr/narwhal/internal/job/engine"
	"github.com/codepr/narwhal/internal/job/sudo"
	"github.com/codepr/narwhal/internal/job/views"
	"github.com/codepr/narwhal/internal/workflow/runnerprofile"
	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/supervise"
)

// superviseCommand is the hidden command that runs as the first process in a job's containers, or as the parent of
// the steps under the process executor. Only narwhal itself invokes it.
func superviseCommand() *cobra.Command {
	var (
		satellite string
		tool      string
		toolCache string
		warm      bool
		guard     bool
		builder   bool
		shell     bool
		chown     bool
		empty     bool
		proxy     bool
		install   bool
		goCache   bool

		isolated, service, serviceCheck, idle bool
		sudoClient, sudoServer                bool
		engineSidecar, engineDaemon           bool
		mounter, unpackTree                   bool
	)
	cmd := &cobra.Command{
		Use:    "supervise DIR",
		Hidden: true,
		Args: func(cmd *cobra.Command, args []string) error {
			if sudoClient || sudoServer {
				return nil
			}
			return cobra.ExactArgs(1)(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			// In a dynamically linked binary, the C library's resolver would load plugins from the job's image.
			net.DefaultResolver.PreferGo = true
			switch {
			case sudoClient:
				return exit.Error{Code: sudo.Main(args, os.Environ())}
			case sudoServer:
				return sudo.Serve(args)
			case service:
				return supervise.StartService(args[0], os.Environ(), os.Stdin)
			case serviceCheck:
				return supervise.CheckService(args[0], os.Environ())
			case goCache:
				return goprog.Serve(cmd.Context(), goprog.Config{
					Dir: args[0], URL: os.Getenv(cacheserver.URLVariable), Token: os.Getenv(cacheserver.TokenVariable),
				}, os.Stdin, os.Stdout)
			case tool != "":
				return runnertools.Request(cmd.Context(), args[0], tool, os.Stdout)
			case proxy:
				return dockerproxy.Main(cmd.Context(), args[0])
			case engineSidecar:
				return engine.Sidecar(cmd.Context(), os.Stdin, os.Stdout)
			case engineDaemon:
				return engine.Daemon(cmd.Context(), os.Stdin, os.Stdout)
			case mounter:
				return views.Serve(cmd.Context(), args[0], os.Stdin, os.Stdout)
			case unpackTree:
				return views.Unpack(cmd.Context(), os.Stdin, os.Stdout)
			case idle:
				<-cmd.Context().Done()
				return nil
			}
			if !guard && !shell && !chown && !empty && !install && satellite == "" {
				if code, kept := supervise.Linger(cmd.Context(), args[0]); kept {
					return exit.Error{Code: code}
				}
			}
			var code int
			switch {
			case guard:
				return executor.Guard(cmd.Context(), os.Stdin)
			case builder:
				code = supervise.BuilderContainer(cmd.Context(), satellite, args[0], os.Environ(), os.Stdin)
			case isolated:
				code = supervise.IsolatedContainer(cmd.Context(), satellite, args[0], os.Environ(), os.Stdin)
			case satellite != "":
				code = supervise.StepContainer(cmd.Context(), satellite, args[0], os.Environ())
			case empty:
				return supervise.EmptyDir(args[0])
			case install:
				code = supervise.Preinstall(cmd.Context(), args[0], os.Environ(), os.Stdin, os.Stdout)
			case chown:
				code = supervise.ChownHelper(args[0], os.Stdin, os.Stdout)
			case shell:
				code = supervise.ShellMain(cmd.Context(), args[0], os.Environ())
			case warm:
				if toolCache != "" {
					runnerprofile.Preset(os.Getenv("HOME"), toolCache)
				}
				code = supervise.Await(cmd.Context(), args[0], os.Environ())
			default:
				code = supervise.Main(cmd.Context(), args[0], os.Environ())
			}
			if code != 0 {
				return exit.Error{Code: code}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&satellite, "satellite", "",
		"run as the step container with this `name`, and execute the steps that the job's supervisor sends")
	cmd.Flags().BoolVar(&builder, "builder", false, "with --satellite, run only the image build described on standard input")
	cmd.Flags().BoolVar(&guard, "guard", false,
		"kill the job described on standard input when the input closes or the node's lease expires")
	cmd.Flags().BoolVar(&warm, "warm", false,
		"run as a pre-warmed container: wait for the start signal, then read the secrets")
	cmd.Flags().StringVar(&toolCache, "runner-profile", "",
		"with --warm, first apply the settings of GitHub's runners, with the tool cache in this `directory`")
	cmd.Flags().BoolVar(&shell, "shell", false,
		"serve a shell session on standard input and output; an empty DIR uses the current environment")
	cmd.Flags().BoolVar(&chown, "chown", false, "change the owner of the files in DIR, as requested on standard input")
	cmd.Flags().BoolVar(&empty, "empty", false, "delete the contents of DIR")
	cmd.Flags().BoolVar(&install, "install", false, "install the packages listed on standard input, for a cached image")
	cmd.Flags().StringVar(&tool, "tool", "", "have the supervisor whose sockets are in DIR install this `command`, and print its path")
	cmd.Flags().BoolVar(&proxy, "docker-proxy", false, "serve a job's Docker socket in DIR")
	cmd.Flags().BoolVar(&goCache, "go-cache", false, "serve a go command as its GOCACHEPROG, with the files in DIR")
	cmd.Flags().BoolVar(&isolated, "isolated", false, "with --satellite, run only the step described on standard input")
	cmd.Flags().BoolVar(&service, "service", false, "execute the service described on standard input")
	cmd.Flags().BoolVar(&serviceCheck, "service-check", false, "execute the readiness check that --service stored in DIR")
	cmd.Flags().BoolVar(&engineSidecar, "engine", false, "run the private Docker engine described on standard input")
	cmd.Flags().BoolVar(&engineDaemon, "engine-daemon", false, "run dockerd in the namespaces that --engine has created")
	cmd.Flags().BoolVar(&mounter, "mounter", false, "mount views for the node whose data is in DIR, as requested on standard input")
	cmd.Flags().BoolVar(&unpackTree, "unpack-tree", false, "unpack the archive described on standard input, for --mounter")
	cmd.Flags().BoolVar(&idle, "idle", false, "wait for a signal, to hold the container's network namespace")
	cmd.Flags().BoolVar(&sudoClient, "sudo", false, "run as a job's sudo, with the arguments in place of DIR")
	cmd.Flags().BoolVar(&sudoServer, "sudo-server", false, "serve a job's sudo, with its command line in place of DIR")
	return cmd
}
