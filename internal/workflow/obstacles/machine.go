package obstacles

// This file finds the steps that need more of a machine than a container has.

import (
	"cmp"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
)

// commandStart also matches the options and variables after sudo and env.
const commandStart = workflow.CommandStart + wrappers

const wrappers = `(?:(?:-[A-Za-z]+|--preserve-env\S*|env|"?\w+=\S*) +)*`

// unhandled matches the rest of a line that does not handle the failure of its command.
const unhandled = `(?:[^|\n]|\|[^|\n])*$`

var (
	serviceCommand = lazyregexp.New(commandStart + `(?:(systemctl|timedatectl|hostnamectl|snap|service +(?:apache2|docker|mysql|nginx|postgresql))|` +
		`(/etc/init\.d/(?:mysql|postgresql)))\b` + unhandled)
	kernelCommand = lazyregexp.New(commandStart + `(?:(modprobe|insmod|swapon|swapoff) |(sysctl) [^=\n]*=|tee +(?:-a +)?(/proc/sys|/sys)/)` +
		unhandled)
	// rootCommand matches the commands that need a capability which root lacks in a job.
	rootCommand = lazyregexp.New(commandStart + `(?:(mount|losetup|ip6?tables|nft|ufw|tc|tcpdump|setcap|ip +netns|lxc) |` +
		`(ip +(?:link|addr|route) +add|podman +(?:build|run)|buildah +(?:bud|build|run))\b)` + unhandled)
	// rootTests matches the tests that a workflow runs as root, which it usually does for such a capability.
	rootTests = lazyregexp.New(workflow.CommandStart + `(sudo) +` + wrappers +
		`((?:go|cargo|npm|mix|dotnet|meson) +test|make +(?:test|check)|pytest|ctest|tox|bats)\b`)
	// emulatorCommand includes the rule for udev with which workflows get access to KVM.
	emulatorCommand   = lazyregexp.New(`(?m)^[^#\n]*?(?:(/dev/kvm)|KERNEL=="(kvm)"|\b(vagrant up|multipass launch|virt-install)\b|\s(-enable-kvm)\b)`)
	privilegedCommand = lazyregexp.New(commandStart +
		`(?:(docker +(?:container +)?(?:run|create))\b[^;&|\n]* (--privileged)(?:=true)?(?:\s|$)` +
		`|(kind create cluster|k3d cluster create|minikube start))`)
	// containerCommand matches the commands that name the job's container, and those that do not work for a service.
	containerCommand = lazyregexp.New(`(?m)^[^#\n]*?\b(?:` +
		`(docker +(?:cp|kill|restart|start|stop))\b[^;&|\n]*\bjob\.(?:container|services[.\[]\S+)|` +
		`(docker +(?:exec|logs|inspect))\b[^;&|\n]*\bjob\.container)\.id\b` + unhandled)

	emulatorAction = lazyregexp.New(`^(vmactions/.*-vm|cross-platform-actions/action|reactivecircus/android-emulator-runner)$`)
	clusterAction  = lazyregexp.New(`^(helm/kind-action|engineerd/setup-kind|medyagh/setup-minikube|absaoss/k3d-action)$`)
)

// groups returns the groups of a match that are not empty, as words.
func groups(match []string) string {
	if match == nil {
		return ""
	}
	return strings.Join(strings.Fields(strings.Join(match[1:], " ")), " ")
}

func findSystemService(s step) (name, problem string) {
	const noSystemd = "needs systemd, which a job's container lacks; "
	match := serviceCommand.FindStringSubmatch(s.script)
	switch name = groups(match); {
	case name == "":
		return "", ""
	case name == "snap":
		return name, noSystemd + "use apt or a setup action"
	case strings.Contains(match[0], "docker"):
		return name, "cannot control a job's Docker engine; " + skipAdvice
	case name == "timedatectl", name == "hostnamectl":
		return name, noSystemd + "set a variable such as TZ instead, or " + skipAdvice
	case name == "systemctl":
		return name, noSystemd + `run the server under "services", or start it in the background`
	case strings.Contains(s.textBefore(match[0]), "install"): // its package has a script that needs no systemd
		return "", ""
	}
	return name, `starts a server that only GitHub's runners have; run it under "services"`
}

const skipAdvice = "give the step the condition runner.environment == 'github-hosted'"

func findRootPrivilege(s step) (name, problem string) {
	const advice = `leave the job to the forge, or give it a "container" with the option --privileged`
	if s.job.Privileged {
		return "", ""
	}

	if name = groups(rootCommand.FindStringSubmatch(s.script)); name != "" {
		return name, "needs a privilege that root lacks in a job; " + advice
	}
	return groups(rootTests.FindStringSubmatch(s.script)),
		"runs tests as root, which in a job cannot open raw sockets, mount file systems or change the network; " +
			"if they do that, " + advice
}

func findKernelChange(s step) (name, problem string) {
	if s.job.Privileged {
		return "", ""
	}

	return groups(kernelCommand.FindStringSubmatch(s.script)),
		"changes the kernel, which a job cannot do; make the change on the nodes, and " + skipAdvice
}

func findVirtualMachine(s step) (name, problem string) {
	if s.job.Privileged {
		return "", ""
	}

	name = cmp.Or(emulatorAction.FindString(s.action), groups(emulatorCommand.FindStringSubmatch(s.script)))
	return name, `needs virtual machines, and a job has no access to KVM; leave the job to the forge with the rule ` +
		`"job=WORKFLOW/ID skip" in the setting runs-on, or give it a "container" with the option --device /dev/kvm`
}

func findPrivilegedContainer(s step) (name, problem string) {
	if s.job.HostEngine {
		return "", ""
	}

	name = cmp.Or(clusterAction.FindString(s.action), groups(privilegedCommand.FindStringSubmatch(s.script)))
	return name, "needs a privileged container, which a job's private engine cannot start; grant the capability docker " +
		"instead of engine, which gives root access to the host, or leave the job to the forge"
}

func findServiceContainer(s step) (name, problem string) {
	if s.job.HostEngine {
		return "", ""
	}

	return groups(containerCommand.FindStringSubmatch(s.script)),
		"names a container that is not in the job's private engine; connect to the service's port, or start it with `docker run`"
}
